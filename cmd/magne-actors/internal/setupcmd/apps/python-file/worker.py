"""The tasks that magne-actors runs. The SDK is documented at the top of magne_worker.py."""

import time

from magne_worker import Discard, Worker

worker = Worker()


@worker.task
def hello(name: str) -> None:
    print(f"hello, {name}")  # output goes to the magne-actors log


@worker.task
def nap(seconds: float) -> None:
    if seconds < 0:
        raise Discard("seconds must not be negative")  # goes to the dead-letter queue without a retry
    time.sleep(seconds)


# Define your tasks above this line: worker.run() serves jobs until the worker stops.
if __name__ == "__main__":
    worker.run()
