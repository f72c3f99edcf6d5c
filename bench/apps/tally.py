"""Records each task's completion time in a shared file: see ../internal/tally."""

import mmap
import os
import time

with open(os.environ["BENCH_TALLY"], "r+b") as _file:
    _times = memoryview(mmap.mmap(_file.fileno(), 0)).cast("q")


def chore(index: int, seconds: float, _payload: object) -> None:
    """The task that every Python worker in the comparison runs."""
    if seconds:
        time.sleep(seconds)
    _times[index] = time.time_ns()
