"""The tasks that magne-actors runs. An application imports them and calls jobs.send(hello, "world")."""

import os
import time

from magne_actors import Discard, Jobs, Worker

jobs = Jobs(os.environ.get("AMQP_URL", "amqp://guest:guest@127.0.0.1:5672/"), queue="work")
worker = Worker(jobs=jobs)


@worker.task
def hello(name: str) -> None:
    print(f"hello, {name}")  # output goes to the magne-actors log


@worker.task
def nap(seconds: float) -> None:
    if seconds < 0:
        raise Discard("seconds must not be negative")  # goes to the dead-letter queue without a retry
    time.sleep(seconds)
