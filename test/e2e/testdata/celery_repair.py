"""A Celery application whose jobs fail until a file exists. As a program, it sends the jobs that SEND names."""

import os
import time

from celery import Celery, chord
from celery.exceptions import Ignore, Reject

os.environ["CELERY_BROKER_URL"] = os.environ["APP_BROKER"]
app = Celery("celery_repair", backend="file://" + os.path.dirname(os.environ["NOTES"]))
app.conf.task_default_queue = "default"


@app.task(name="charge")
def charge():
    if not os.path.exists(os.environ["NOTES"]):
        raise KeyError("no such account")


@app.task(name="nap")
def nap():
    while not os.path.exists(os.environ["NOTES"]):
        time.sleep(0.05)


@app.task(name="ignore", bind=True)
def ignore(self, state):
    self.update_state(state=state, meta={"exc_type": "ValueError", "exc_message": "bad input"})
    self.update_state("another-job", state="STARTED")
    raise Ignore()


@app.task(name="reject")
def reject():
    raise Reject("not for us")


@app.task(name="replace", bind=True)
def replace(self, countdown):
    self.replace(charge.si().set(countdown=countdown) | charge.si())


def failing():
    for id in "abcd":
        charge.apply_async(task_id=id)
    for id in "soon-1", "soon-2":
        charge.apply_async(task_id=id, countdown=280)


def running():
    charge.apply_async(task_id="a")
    for id in "nap-1", "nap-2":
        nap.apply_async(task_id=id)


def outcomes():
    for state in "FAILURE", "REVOKED", "SKIPPED":
        ignore.apply_async((state,), task_id=state)
    reject.apply_async(task_id="rejected")
    replace.apply_async((0,), task_id="replaced")
    replace.apply_async((3600,), task_id="replaced-later")
    chord([charge.si().set(task_id="member"), charge.si()], charge.si()).apply_async(task_id="body")
    charge.apply_async(task_id="later", countdown=3600)


def revoke():
    app.control.revoke(["SKIPPED", "never-sent", "later"])


if __name__ == "__main__":
    globals()[os.environ["SEND"]]()
