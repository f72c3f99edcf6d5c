"""A worker with one task for each kind of incident."""

import os
import signal
import sys
import time

from magne_actors import Retry, Worker, current

worker = Worker(concurrency=int(sys.argv[1])) if sys.argv[1:] else Worker()


@worker.task
def quick(*args):
    time.sleep(0.01)


@worker.task
def nap(seconds):
    end = time.monotonic() + seconds
    while time.monotonic() < end:  # a long sleep could delay the signal handler
        time.sleep(0.05)


@worker.task(timeout=0.1)
def block() -> None:
    time.sleep(3600)


@worker.task
def call_service(*args):
    raise ConnectionError("the billing service refuses connections")


@worker.task
def divide(divisor: int) -> float:
    return 1 / divisor


@worker.task
def later(*args):
    raise Retry("not yet", after=3600)


@worker.task
def export(seconds):
    for step in range(seconds * 5):
        current().progress(step * 20 / seconds)
        time.sleep(0.2)


@worker.task
def limited(lock):
    """Runs one at a time, and asks to run later while another holds the lock."""
    try:
        os.mkdir(lock)
    except FileExistsError:
        raise Retry("the rate limit is reached", after=0.3) from None
    time.sleep(0.3)
    os.rmdir(lock)


@worker.task
def debounced(*args):
    raise Retry("waiting for more changes", after=300)


@worker.task
def forward(queue: str) -> None:
    current().options(queue=queue).send("quick")


@worker.task
def die(*args):
    os.kill(os.getpid(), signal.SIGKILL)


worker.run()
