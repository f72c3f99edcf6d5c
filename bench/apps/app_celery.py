"""The application that Celery and magne-actors both run. As a program, it sends the jobs."""

import os

from celery import Celery

import tally

app = Celery("app_celery", broker=os.environ["BENCH_URL"])
app.conf.task_default_queue = os.environ["BENCH_QUEUE"]
app.conf.task_ignore_result = True
app.conf.task_acks_late = "ACKS_LATE" in os.environ
# Give the task its own backend, or Celery spends milliseconds creating one for each greenlet.
chore = app.task(tally.chore, name="chore", backend=app.backend)

if __name__ == "__main__":
    import feed

    app.conf.broker_transport_options = {"confirm_publish": True}  # wait for the disk, as all other senders do
    feed.serve(chore.delay)
