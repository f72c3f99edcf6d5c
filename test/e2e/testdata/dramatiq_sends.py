"""A Dramatiq application whose actors send. It names a broker only if OWN_BROKER is set."""

import os

import dramatiq
from dramatiq.brokers.rabbitmq import RabbitmqBroker

if "OWN_BROKER" in os.environ:
    dramatiq.set_broker(RabbitmqBroker(url=os.environ["OWN_BROKER"]))
attempts = []


@dramatiq.actor
def note(text: str) -> None:
    with open(os.environ["NOTES"], "a") as notes:
        print(text, file=notes)


@dramatiq.actor
def flaky() -> None:
    attempts.append(1)
    if len(attempts) == 1:
        raise dramatiq.Retry(delay=1)
    note("retry")


@dramatiq.actor
def start() -> None:
    flaky.send()
    note.send("delay")
    (note.message("first") | note.message_with_options(args=("second",), pipe_ignore=True)).run()
    print("the login is", os.environ["MAGNE_APP_BROKER_URL"])


def scheduler() -> None:
    note.send("fork")
