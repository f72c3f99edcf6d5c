"""The Dramatiq application. Dramatiq itself publishes retries and child jobs."""

import os
import threading
import time
from typing import Any

import dramatiq
from behavior import Run
from dramatiq.brokers.rabbitmq import RabbitmqBroker
from dramatiq.middleware import CurrentMessage, Retries

dramatiq.set_broker(RabbitmqBroker(url=os.environ["BROKER"], middleware=[Retries(), CurrentMessage()]))


def run_task(spec: Any, padding: str, previous: Any) -> None:
    message: Any = CurrentMessage.get_current_message()
    run = Run(spec, padding, previous, {}, message.options.get("retries", 0) + 1)
    if run.action == "ignore-cancel":
        threading.Event().wait()  # an interrupt does not reach a thread that is blocked in C code
    for seconds in run.sleeps():
        time.sleep(seconds)
    run.end()
    for child in spec.get("children", []):
        actor.send_with_options(args=(child, "x" * child.get("body", 0), None), delay=child.get("delay_ms"))


actor: Any = dramatiq.actor(
    run_task,
    actor_name="run",
    queue_name=os.environ["QUEUE"],
    max_retries=int(os.environ["MAX_ATTEMPTS"]) - 1,
    min_backoff=50,
    max_backoff=100,
)
