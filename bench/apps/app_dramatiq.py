"""The application that Dramatiq and magne-actors both run."""

import os

import dramatiq
from dramatiq.brokers.rabbitmq import RabbitmqBroker

import tally

dramatiq.set_broker(RabbitmqBroker(url=os.environ["BENCH_URL"]))
dramatiq.actor(tally.chore, queue_name=os.environ["BENCH_QUEUE"])
