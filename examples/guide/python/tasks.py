import logging
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from datetime import date
from typing import Any

from magne_actors import Context, Jobs, Worker, current

jobs = Jobs(queue="exports")
worker = Worker(jobs=jobs)


@dataclass
class Export:
    account: str
    since: date


@worker.task(retry=5, timeout=60)
def export(request: Export) -> str:
    t = current()
    path = f"/files/{request.account}-{request.since.year}.csv"
    t.send(mail, request.account, path)  # sent if this task succeeds
    return path


@worker.task(rate_limit="5/s")
def mail(to: str, path: str) -> None:
    logging.info("mail to %s: %s is ready", to, path)


@worker.lifespan
def resources() -> Iterator[None]:
    print("open connections here")
    yield
    print("close them here")


@worker.around
def timed(task: Context, run: Callable[[], Any]) -> Any:
    started = time.monotonic()
    try:
        return run()
    finally:
        logging.info("%s took %.1f s", task.name, time.monotonic() - started)
