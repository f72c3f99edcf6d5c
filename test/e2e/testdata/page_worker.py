"""The tasks of TestPageJobs."""

import os
import time

from magne_actors import Retry, Worker, current, job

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
def recover():
    """Fails once, and then snoozes."""
    if current().attempt == 1:
        raise ValueError("no connection")
    raise Retry("not ready", after=3600)


@worker.task
def report():
    return "sent"


@worker.task
def order(note):
    t = current()
    t.step("charge", lambda: "payment-17")
    t.sleep("cooling-off", 0.01)
    t.wait_for(note, timeout=3600)
    t.gather("parcels", [job(report), job(poll)], timeout=3600)


worker.run()
