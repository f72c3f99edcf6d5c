"""The tasks of TestPageJobs."""

import os
import time

from magne_worker import Retry, Worker, current

worker = Worker(concurrency=4)


@worker.task
def reserve(sku, stock, note=""):
    """Fails until the file stock exists."""
    return ({sku: 3} if os.path.exists(stock) else {})[sku]


@worker.task
def export(gate):
    """Reports progress, and fails once the file gate exists."""
    current().progress(40, "page 4")
    while not os.path.exists(gate):
        time.sleep(0.02)
    raise ValueError("the gate is open")


@worker.task
def poll():
    raise Retry("not yet", after=3600)


@worker.task
def report():
    return "sent"


worker.run()
