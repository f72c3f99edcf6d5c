"""A Celery application whose jobs the tests look for in the job store. As a program, it sends them."""

import os
import sys
import time

from celery import Celery

app = Celery("celery_records", backend="file://" + os.path.dirname(os.environ["NOTES"]))
app.conf.accept_content = ["json", "pickle"]


@app.task(name="add")
def add(a, b):
    return a + b


@app.task(name="charge", bind=True, max_retries=2)
def charge(self, card):
    if not os.path.exists(os.environ["NOTES"]):
        raise self.retry(exc=KeyError("no such account"), countdown=0)


@app.task(name="nap")
def nap():
    while True:  # Python handles a signal that arrives just before a sleep only after that sleep
        time.sleep(0.05)


if __name__ == "__main__" and not os.path.exists(os.environ["NOTES"]):
    add.apply_async((2, 3), task_id="sum")
    add.apply_async(("pick", "led"), task_id="pickled", serializer="pickle")
    charge.apply_async(("4242-secret",), task_id="payment", argsrepr="(<card>,)")
    nap.apply_async(task_id="napping")
    for name in "later-1", "later-2":
        add.apply_async((0, 0), task_id=name, countdown=3600)
elif __name__ == "__main__":
    while add.AsyncResult("napping").state != "REVOKED" or "later-2" not in str(app.control.inspect().revoked()):
        time.sleep(0.05)
    sys.stdout.write("revoked\n")
