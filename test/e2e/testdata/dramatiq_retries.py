"""A Dramatiq application whose jobs fail once. The retry creates a file in the directory DONE."""

import os
from pathlib import Path

import dramatiq
from dramatiq.brokers.rabbitmq import RabbitmqBroker
from dramatiq.middleware import CurrentMessage

broker = RabbitmqBroker(url=os.environ["AMQP_URL"])
broker.add_middleware(CurrentMessage())
dramatiq.set_broker(broker)


@dramatiq.actor(min_backoff=100, max_backoff=200)
def retried(number: int) -> None:
    message = CurrentMessage.get_current_message()
    if message is not None and not message.options.get("retries"):
        raise ValueError("the first attempt fails")
    Path(os.environ["DONE"], str(number)).touch()


if __name__ == "__main__":
    for n in range(20):
        retried.send(n)
    for queue in "default.DQ", "default.XQ":  # the instance has to declare them
        broker.channel.queue_delete(queue)
