"""The tasks that magne-actors runs. An application imports them and calls jobs.send(hello, "world")."""

import time

from magne_actors import Discard, Jobs, Worker

jobs = Jobs(queue="work")  # sends to MAGNE_BROKER_URL, or else to the embedded broker
worker = Worker(jobs=jobs)


@worker.task
def hello(name: str) -> None:
    print(f"hello, {name}")  # output goes to the magne-actors log


@worker.task(retry=3)
def nap(seconds: float) -> None:
    if seconds < 0:
        raise Discard("seconds must not be negative")  # goes to the dead-letter queue without a retry
    time.sleep(seconds)
