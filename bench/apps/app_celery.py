"""The application that Celery and magne-actors both run."""

import os

from celery import Celery

import tally

app = Celery("app_celery", broker=os.environ["BENCH_URL"])
app.conf.task_default_queue = os.environ["BENCH_QUEUE"]
app.conf.task_ignore_result = True
app.conf.task_acks_late = "ACKS_LATE" in os.environ
# Give the task its own backend, or Celery spends milliseconds creating one for each greenlet.
app.task(tally.chore, name="chore", backend=app.backend)
