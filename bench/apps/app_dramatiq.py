"""The application that Dramatiq and magne-actors both run. As a program, it sends the jobs."""

import os

import dramatiq
from dramatiq.brokers.rabbitmq import RabbitmqBroker

import tally

# The sender waits for confirms, and so for the disk, as all other senders do.
dramatiq.set_broker(RabbitmqBroker(url=os.environ["BENCH_URL"], confirm_delivery=__name__ == "__main__"))
chore = dramatiq.actor(tally.chore, queue_name=os.environ["BENCH_QUEUE"])

if __name__ == "__main__":
    import feed

    feed.serve(chore.send)
