from magne_actors import Discard, Jobs, Retry, RetryPolicy, Worker, current

jobs = Jobs(queue="work")
worker = Worker(jobs=jobs)


class Declined(Exception):
    pass


def pay(order: int) -> str:
    raise Declined(f"the card for order {order} was declined")


def get(url: str, attempt: int) -> int:
    """Stands in for an HTTP client. The page /busy fails on the first attempt."""
    if url == "/busy":
        return 500 if attempt == 1 else 200
    return 404


@worker.task(retry=RetryPolicy(max_attempts=20, max="4h", discard_on=[Declined]))
def charge(order: int) -> str:
    return pay(order)


@worker.task(retry=RetryPolicy(max_attempts=3, initial=0.1))
def fetch(url: str) -> str:
    t = current()
    status = get(url, t.attempt)
    if status == 404:
        raise Discard("no such page")
    if status == 429:
        raise Retry("rate limited", after=60)
    if status != 200:
        raise RuntimeError(f"status {status}")
    return f"fetched in attempt {t.attempt}"
