import os

from magne_actors import Jobs, Worker, current

jobs = Jobs(queue="fast")
worker = Worker(concurrency=20, jobs=jobs)


@worker.task(queue="fast", unique="kwarg:product")
def reindex(*, product: int) -> str:
    return f"indexed {product} in {os.environ['MAGNE_POOL']}"


@worker.task(queue="slow", timeout="10m")
def resize(product: int) -> str:
    current().send(reindex, product=product)
    return f"resized {product} in {os.environ['MAGNE_POOL']}"


@worker.task
def sweep() -> str:
    return f"swept in {os.environ['MAGNE_POOL']}"


worker.schedule(sweep, every="15m")
