"""A worker whose tasks fail a given number of times, and record each run."""

import os
import signal
import sys
import time

from magne_actors import Retry, Worker, current

# Only the task slow may reach a short timeout of the pool, even on a busy machine.
LONG_TIMEOUT = 60

worker = Worker(concurrency=int(os.environ.get("CONCURRENCY", "1")))
record = os.open(os.environ["RECORD"], os.O_WRONLY | os.O_CREAT | os.O_APPEND)


class Limited(Exception):
    pass


def note(what, n):
    os.write(record, b"%s %d %d %d\n" % (what, n, current().attempt, os.getpid()))


@worker.task
def flaky(n, failures):
    """Fails before it succeeds."""
    note(b"begin", n)
    time.sleep(n % 5 / 1000)
    if current().attempt <= failures:
        note(b"failed", n)
        raise ConnectionError(f"not yet ({n})")
    note(b"done", n)


@worker.task
def poison():
    """Crashes its process."""
    note(b"begin", -1)
    print("about to touch what is not there")
    sys.stdout.flush()
    signal.raise_signal(signal.SIGSEGV)  # in this thread, so that it cannot answer first


@worker.task(timeout=LONG_TIMEOUT)
def late(n, times):
    """Asks to run later, the given number of times."""
    note(b"begin", n)
    with open(os.environ["RECORD"], "rb") as f:
        if sum(line.startswith(b"begin %d " % n) for line in f) <= times:
            raise Retry("not now", after=0.2)
    note(b"done", n)


@worker.task
def slow():
    while True:  # Python handles a signal that arrives just before a sleep only after that sleep
        time.sleep(0.05)


@worker.task(timeout=LONG_TIMEOUT)
def limited():
    raise Limited("429")


worker.run()
