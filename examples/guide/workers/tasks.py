import time

from magne_actors import Jobs, Worker

worker = Worker(jobs=Jobs(queue="work"))


@worker.task(timeout=1, retry=1)
def slow() -> None:
    time.sleep(60)  # with concurrency=1, raises Cancelled after a second
