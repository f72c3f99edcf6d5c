"""Sends the jobs of tasks.py with the option that the first argument names: see ../targets_options.go."""

import os
import sys
import uuid

from magne_actors import Jobs, Step, job

import feed
from tasks import chore

BATCH_SIZE = 200
option, workload, total = sys.argv[1], os.environ["BENCH_WORK"], int(os.environ["BENCH_N"])
jobs = Jobs(queue="work", record_queued=option.startswith("record-queued"))
has_id = option in ("record-queued-id", "unless-pending")
batch: list[Step] = []


def send(index: int, seconds: float, text: str) -> None:
    sender = jobs.options(id=str(uuid.uuid4()), unless_pending=option == "unless-pending") if has_id else jobs
    sender.send(chore, index, seconds, text)


def add_to_batch(index: int, seconds: float, text: str) -> None:
    """Sends the batch when it is full, and at the end of the warm-up and of the run."""
    step = job(chore, index, seconds, text)
    batch.append(step.options(id=str(uuid.uuid4())) if has_id else step)
    if len(batch) == BATCH_SIZE or index + 1 in (total // 10, total):
        jobs.send_many(batch)
        batch.clear()


operation = add_to_batch if workload == "batch-options" else send
feed.serve(operation, **{workload: operation})
