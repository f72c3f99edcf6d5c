"""The worker of the instance that make.sh backs up. CODE tells its results from those of a later run."""

import os

from magne_worker import Worker, current

worker = Worker()
CODE = os.environ.get("CODE", "old")


@worker.task
def mail(to: str) -> str:
    return f"{CODE} mail for {to}"


@worker.task
def invoice() -> str:
    if CODE == "old":
        raise ValueError("no address")
    return f"{CODE} invoice"


@worker.task
def order() -> str:
    payment = current().step("charge", lambda: f"{CODE} payment")
    return f"{payment}, {current().wait_for('approved', 300 * 86400)}"


worker.run()
