"""Sends the batches of jobs that arrive on stdin: see childFeed in ../feed.go."""

import json
import multiprocessing
import os
import sys
import time
import traceback
from typing import Callable

Operation = Callable[[int, float, str], object]
_operations: dict[str, Operation] = {}


def _send_batch(line: str) -> str:
    batch = json.loads(line)
    operation = _operations[batch["Timed"] or "one-send"]
    milliseconds = []
    for index, seconds in enumerate(batch["Seconds"], batch["First"]):
        began = time.perf_counter()
        operation(index, seconds, batch["Text"])
        milliseconds.append(1000 * (time.perf_counter() - began))
    return json.dumps(milliseconds) if batch["Timed"] else "accepted"


def _reply(line: str) -> None:
    print(line, flush=True)


def _fail(error: BaseException) -> None:
    traceback.print_exception(type(error), error, error.__traceback__)
    for child in multiprocessing.active_children():
        child.kill()
    os._exit(1)


def serve(send: Operation, **others: Operation) -> None:
    """Sends one job at a time. `others` has the operations of the other timed workloads."""
    _operations.update({"one-send": send, **others})
    if os.environ["BENCH_WORK"] != "live":
        for line in sys.stdin:
            _reply(_send_batch(line))
        return
    # Huey is about as fast with two senders as with one. With four it is slower, because they
    # compete with its workers for SQLite's write lock. Set BENCH_SENDERS to check that.
    senders = int(os.environ.get("BENCH_SENDERS", "2"))
    with multiprocessing.get_context("fork").Pool(senders) as pool:
        for line in sys.stdin:
            pool.apply_async(_send_batch, [line], callback=_reply, error_callback=_fail)
