"""The worker with which make.sh fills a job store. With a broker's URL, it sends a request to the job store."""

import sys

import pika
from magne_worker import Worker, current

worker = Worker()


@worker.task
def invoice() -> None:
    raise ValueError(f"no address for Müller 😀 in attempt {current().attempt}")


@worker.task
def mail() -> str:
    return "sent"


if len(sys.argv) == 1:
    worker.run()
else:
    channel = pika.BlockingConnection(pika.URLParameters(sys.argv[1])).channel()
    channel.confirm_delivery()
    properties = pika.BasicProperties(content_type="application/json", message_id="request-1", delivery_mode=2)
    channel.basic_publish("", "magne.v1.jobs", '{"task": "magne.cancel", "args": ["reused"]}', properties)
