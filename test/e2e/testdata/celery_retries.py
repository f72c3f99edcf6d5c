"""A Celery application with quorum queues on a topic exchange. As a program, it sends 20 jobs to the queue first.

Each job is retried once, in the queue that RETRY_QUEUE names. The retry creates a file in the directory DONE.
"""

import os
from pathlib import Path
from typing import Any

from celery import Celery
from kombu import Exchange, Queue


def exchange_of(queue: str) -> Exchange:
    return Exchange(os.environ.get("EXCHANGE", queue), type=os.environ.get("KIND", "topic"))


app = Celery("celery_retries", broker=os.environ["AMQP_URL"])
app.conf.task_default_queue = "first"
app.conf.task_queues = [
    Queue(name, exchange_of(name), name, queue_arguments={"x-queue-type": "quorum"}) for name in ("first", "second")
]
app.conf.broker_native_delayed_delivery_queue_type = "classic"  # they are created much faster
app.conf.broker_transport_options = {"confirm_publish": True}


@app.task(name="retried", bind=True)
def retried(self: Any, number: int) -> None:
    if self.request.retries == 0:
        raise self.retry(countdown=1, queue=os.environ.get("RETRY_QUEUE", "first"))
    Path(os.environ["DONE"], str(number)).touch()


if __name__ == "__main__":
    for n in range(20):
        retried.delay(n)
