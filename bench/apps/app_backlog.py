"""The tasks of `bench backlog`. Their limits are in the configuration that it writes."""

import os
import time

from magne_actors import RateLimited, Retry, Worker

worker = Worker(concurrency=int(os.environ["CONCURRENCY"]))
starts = os.open("starts", os.O_WRONLY | os.O_APPEND)
refusals = os.open("refusals", os.O_WRONLY | os.O_APPEND | os.O_CREAT)


@worker.task
def job(key: object, seconds: float) -> None:
    os.write(starts, b"!" if key == "other" else b".")  # the size of the file is the number of starts
    if seconds:
        time.sleep(seconds)


@worker.task
def other(number: int) -> None:
    with open(f"other-{number}", "wb"):
        pass


@worker.task
def ask(key: object, reaction: str, number: int) -> None:
    """Call an API that takes 50 ms. For a closed key, number is when the API opens, in Unix milliseconds."""
    if key == "open":
        other(number)
        return
    time.sleep(0.05)
    retry_after = number / 1000 - time.time()
    if retry_after > 0:
        os.write(refusals, b".")
        if reaction != "sleep":
            raise {"Retry": Retry, "RateLimited": RateLimited}[reaction]("429", after=retry_after)
        time.sleep(retry_after)
    os.write(starts, b".")


worker.run()
