"""Tasks of magne-actors. The beginning of magne_worker.py is the manual."""

import time

from magne_worker import Discard, Worker

worker = Worker()


@worker.task
def hello(name: str) -> None:
    print(f"hello, {name}")  # a line of the log


@worker.task
def nap(seconds: float) -> None:
    if seconds < 0:
        raise Discard("less than no time")  # a dead letter: it would fail the next time, too
    time.sleep(seconds)


# Define your tasks above this line: worker.run() serves jobs until the worker stops.
if __name__ == "__main__":
    worker.run()
