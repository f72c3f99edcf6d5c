"""A Dramatiq application whose downstream service is down. Run as a script, it sends five tasks."""

import os

import dramatiq
from dramatiq.brokers.rabbitmq import RabbitmqBroker

dramatiq.set_broker(RabbitmqBroker(url=os.environ["AMQP_URL"], confirm_delivery=True))


@dramatiq.actor(min_backoff=3_600_000)
def charge():
    raise ConnectionError("the billing service refuses connections")


if __name__ == "__main__":
    for _ in range(5):
        charge.send()
