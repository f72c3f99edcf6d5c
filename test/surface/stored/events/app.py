"""The worker of make.sh. With a broker's URL as its argument, it publishes the events instead.

Its tasks fail, unless JOURNAL names a file. Then each event appends what its task has received to that file.
"""

import json
import os
import sys

from magne_worker import Discard, Worker, current

worker = Worker()
JOURNAL = os.environ.get("JOURNAL")


@worker.task
def on_event(event: dict[str, str]) -> None:
    task = current()
    if not JOURNAL:
        raise Discard("unknown customer") if event["order"] == "dead" else ValueError("billing is down")
    with open(JOURNAL, "a") as journal:
        journal.write(json.dumps({"event": event, "attempt": task.attempt, "headers": task.headers}) + "\n")


@worker.task
def invoice(customer: str) -> str:
    if not JOURNAL:
        raise ValueError(f"no address for {customer}")
    return f"invoice for {customer} in attempt {current().attempt}"


def publish(url: str) -> None:
    import pika

    with pika.BlockingConnection(pika.URLParameters(url)) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        for order in "retried", "dead":
            properties = pika.BasicProperties(
                message_id=f"message-{order}",
                type="OrderPaid",
                correlation_id="checkout-7",
                reply_to="shop.replies",
                content_type="application/json",
                app_id="shop",
                timestamp=1_000_000_000,
                delivery_mode=2,
                headers={"customer": "Müller 😀", "x-attempt": 9},
            )
            channel.basic_publish("shop", f"order.{order}", json.dumps({"order": order}), properties)


if len(sys.argv) > 1:
    publish(sys.argv[1])
else:
    worker.run()
