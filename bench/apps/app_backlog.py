"""The tasks of `bench backlog`. Their limits are in the configuration that it writes."""

import os
import time

from magne_worker import Worker

worker = Worker()
starts = os.open("starts", os.O_WRONLY | os.O_APPEND)


@worker.task
def job(key: int, seconds: float) -> None:
    os.write(starts, b".")  # the size of the file is the number of starts
    if seconds:
        time.sleep(seconds)


@worker.task
def other(number: int) -> None:
    with open(f"other-{number}", "wb"):
        pass


worker.run()
