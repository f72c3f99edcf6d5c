import time

from magne_actors import Jobs, Worker

jobs = Jobs(queue="work")
worker = Worker(jobs=jobs)


@worker.task
def report(name):
    return f"{name}.csv"


@worker.task
def slow(name):
    """Takes longer than the 10 s for which Docker waits by default."""
    print(f"began {name}", flush=True)
    time.sleep(15)
