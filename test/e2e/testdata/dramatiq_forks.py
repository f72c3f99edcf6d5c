"""A Dramatiq application whose middleware has a fork function."""

import multiprocessing
import os
import pathlib
import time

import dramatiq
from dramatiq.brokers.rabbitmq import RabbitmqBroker


def serve():
    pathlib.Path(os.environ["NOTES"]).write_text(multiprocessing.current_process().name)
    while True:  # Python handles a signal that arrives just before a sleep only after that sleep
        time.sleep(0.05)


class Serving(dramatiq.Middleware):
    @property
    def forks(self):
        return [serve]


dramatiq.set_broker(RabbitmqBroker(url=os.environ["AMQP_URL"], middleware=[Serving()]))


@dramatiq.actor
def nothing():
    pass
