"""The worker and the application with which make.sh fills a job store and an outbox."""

import sqlite3
import sys
import time
from typing import Dict

from magne_actors import RESULT, Jobs, job
from magne_worker import Worker, current

worker = Worker()


@worker.task
def double(n: int, note: str = "") -> Dict[str, object]:
    return {"n": 2 * n, "note": note}


@worker.task
def fail(value: object) -> None:
    raise ValueError(f"cannot use {value}")


@worker.task
def retry() -> None:
    raise OSError("try again")


@worker.task
def reindex(product: int) -> None:
    pass


@worker.task
def export() -> None:
    current().progress(40, "page 4 of 10")
    time.sleep(600)


def send(url: str) -> None:
    jobs = Jobs(url, queue="work")
    jobs.options(id="done").send("double", 2, note="Müller & \"Co\" 😀")
    jobs.options(id="failed").send("fail", 1)
    jobs.options(id="waiting").send("retry")
    jobs.options(id="running").send("export")
    jobs.options(id="cancelled").send("double", 1)
    jobs.options(id="expired", expires=1).send("double", 1)
    jobs.options(id="unique").send("reindex", 17)
    jobs.options(id="dropped", delay=6).send("reindex", 17)
    jobs.chain(job("double", 1).options(id="chain"), job("fail", RESULT)).send()
    jobs.chain(job("double", 1).options(id="delayed-chain"), job("double", 2).options(delay=300 * 86400)).send()


def insert(path: str) -> None:
    with sqlite3.connect(path) as connection:
        first = job("receipt", 17, to="Müller").options(id="receipt-17", priority=3, headers={"tenant": "a"})
        Jobs(queue="mail", priorities=5).within(connection).chain(first, job("archive", RESULT).options(delay=60)).send()


if len(sys.argv) > 1:
    {"send": send, "insert": insert}[sys.argv[1]](sys.argv[2])
else:
    worker.run()
