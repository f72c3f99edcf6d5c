"""Sends jobs in transactions of Django, and prints which arrive when: URL QUEUE."""

import json
import sys

import pika
from django.conf import settings
from django.db import transaction

from magne_actors import Jobs, job

url, queue = sys.argv[1:]
settings.configure(
    DATABASES={name: {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"} for name in ("default", "other")}
)
jobs = Jobs(url, queue=queue, timeout=60)
channel = pika.BlockingConnection(pika.URLParameters(url)).channel()
channel.queue_declare(queue)


def arrived() -> list[str]:
    tasks = []
    while properties := channel.basic_get(queue, auto_ack=True)[1]:
        tasks.append(properties.type)
    return tasks


with transaction.atomic():
    jobs.on_commit("kept")
    with transaction.atomic():
        jobs.on_commit("undone")
        transaction.set_rollback(True)
    jobs.chain(job("first"), job("second")).on_commit()
    before = arrived()
for task in "other_undone", "other_kept":
    with transaction.atomic(using="other"):
        jobs.options(using="other").on_commit(task)
        transaction.set_rollback(task == "other_undone", using="other")
after = arrived()
jobs.on_commit("at_once")
print(json.dumps({"before": before, "after": after, "without": arrived()}))
