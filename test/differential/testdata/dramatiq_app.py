"""The Dramatiq application of all sessions."""

import os

import dramatiq
from dramatiq import middleware
from dramatiq.brokers.rabbitmq import RabbitmqBroker
from notes import PREFIX, note, noted, wait_at


class Hooks(middleware.Middleware):
    def after_ack(self, broker, message):
        if message.actor_name.startswith("publishing"):
            note(f"ended {message.args[0]}")

    after_nack = after_ack


usual = middleware.AgeLimit, middleware.TimeLimit, middleware.ShutdownNotifications, middleware.Callbacks, middleware.Pipelines, middleware.Retries
broker = RabbitmqBroker(url=os.environ["BROKER"], middleware=[each() for each in (*usual, Hooks)])
dramatiq.set_broker(broker)


def actor(**options):
    return dramatiq.actor(**{"queue_name": PREFIX, "min_backoff": 10, "max_backoff": 20, **options})


@actor()
def say(text, *_):
    note(text)


@actor()
def called_back(message, result):
    note(f"followed {message['args'][0]}")


@actor()
def publishing(name, how, gate):
    """Wait at the gate, and then publish in the given way."""
    if how == "retry" and len(noted(f"began {name}")) == 2:
        return note(f"followed {name}")
    if how:
        say.send("connected")  # opens the connection
    note(f"began {name}")
    wait_at(gate)
    if how == "retry":
        raise ValueError("try again")
    if how == "child":
        say.send(f"followed {name}")


publishing_once = actor(actor_name="publishing_once", max_retries=0)(publishing.fn)
