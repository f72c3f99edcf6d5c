"""A Dramatiq application, with no code specific to magne-actors."""

import os

import dramatiq
from dramatiq.brokers.rabbitmq import RabbitmqBroker

dramatiq.set_broker(
    RabbitmqBroker(url=os.environ.get("AMQP_URL", "amqp://guest:guest@127.0.0.1:5672"), confirm_delivery=True)
)


@dramatiq.actor
def add(x: int, y: int) -> int:
    return x + y


@dramatiq.actor
def show(title: str, value: object) -> None:
    print(f"{title}: {value}")


@dramatiq.actor(max_retries=1, min_backoff=100)
def broken() -> None:
    raise ValueError("no such customer")


if __name__ == "__main__":
    (add.message(1, 2) | add.message(10) | show.message("pipeline")).run()
    show.send_with_options(args=("delayed", "by 300 ms"), delay=300)
    broken.send()
