"""A Dramatiq application whose jobs fail until a file exists. As a program, it sends the jobs that SEND names."""

import os
import time

import dramatiq
from dramatiq.brokers.rabbitmq import RabbitmqBroker

broker = RabbitmqBroker(url=os.environ["APP_BROKER"], confirm_delivery=True)
dramatiq.set_broker(broker)


@dramatiq.actor(max_retries=0)
def charge():
    if not os.path.exists(os.environ["NOTES"]):
        raise KeyError("no such account")


@dramatiq.actor
def nap():
    while not os.path.exists(os.environ["NOTES"]):
        time.sleep(0.05)


def send(actor, ids, delay=None):
    for id in ids:
        broker.enqueue(actor.message().copy(message_id=id), delay=delay)


def failing():
    send(charge, "abcd")
    send(charge, ["soon-1", "soon-2"], delay=280_000)


def running():
    send(charge, "a")
    send(nap, ["nap-1", "nap-2"])


if __name__ == "__main__":
    globals()[os.environ["SEND"]]()
