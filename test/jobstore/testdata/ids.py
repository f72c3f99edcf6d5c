"""The worker of the tests in ids_test.go. Its tasks fail while the file $CHARGES.fail exists."""

import os

from magne_actors import RetryPolicy, Worker, current

worker = Worker()


@worker.task
def charge(amount: int) -> int:
    if os.path.exists(os.environ["CHARGES"] + ".fail") and amount > 0:
        raise ValueError("the bank is closed")
    with open(os.environ["CHARGES"], "a") as f:
        f.write(f"{current().job_id} {amount}\n")
    return amount


@worker.task(durable=True)
def order(amount: int) -> int:
    t = current()
    t.step("reserve", lambda: None)
    return t.step("charge", lambda: charge(amount))


@worker.task(durable=True)
def persist(amount: int) -> int:
    policy = RetryPolicy(max_attempts=3, initial=3600, max=3600)
    return current().with_retry(policy).step("charge", lambda: charge(amount))


@worker.task(durable=True)
def rest(_: int) -> None:
    current().sleep("rest", 3600)


@worker.task(durable=True)
def ask(_: int) -> None:
    current().wait_for("answer", timeout=3600)


worker.run()
