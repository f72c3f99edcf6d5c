from uuid import uuid4

from magne_actors import Jobs, Worker, current

jobs = Jobs(queue="work", record_queued=True)
worker = Worker(jobs=jobs)


@worker.task
def export(month: str) -> str:
    t = current()
    t.progress(40, "page 4 of 10")
    return f"{month}.csv"


@worker.task(unique="kwarg:product")
def reindex(*, product: int) -> str:
    return f"indexed {product}"


@worker.task
def scan(library: str) -> str:
    return f"scanned {library}"


@worker.task
def remind(text: str) -> str:
    return text


@worker.task
def charge(order: int) -> str:
    return f"receipt {uuid4()} for order {order}"  # differs in each run
