"""The application that Celery and magne-actors both run."""

import os

from celery import Celery

import tally

app = Celery("app_celery", broker=os.environ["BENCH_URL"])
app.conf.task_default_queue = os.environ["BENCH_QUEUE"]
app.conf.task_ignore_result = True
app.conf.task_acks_late = "ACKS_LATE" in os.environ
# Without a backend of the task's own, Celery makes one for each greenlet, which takes milliseconds.
app.task(tally.chore, name="chore", backend=app.backend)
