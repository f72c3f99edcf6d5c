import time
from types import SimpleNamespace

from magne_actors import Jobs, RateLimited, Worker

TOKENS_PER_SECOND = 3000

jobs = Jobs(queue="work")
worker = Worker(jobs=jobs)


@worker.task(rate_limit="10/s")
def geocode(address: str) -> str:
    return f"found {address}"


@worker.task(max_running=2, per="kwarg:tenant")
def export(*, tenant: int) -> str:
    return f"{tenant}.csv"


refused: set[str] = set()


def post(account: str, prompt: str) -> SimpleNamespace:
    """Stands for an API that refuses the first call of each account."""
    if account not in refused:
        refused.add(account)
        return SimpleNamespace(status_code=429, headers={"Retry-After": "1"})
    return SimpleNamespace(status_code=200, text=f"answer to {prompt}")


def complete(prompt: str) -> SimpleNamespace:
    return SimpleNamespace(text=f"summary of {prompt}", tokens=30)


@worker.task(max_running=2, per="arg:0")
def ask(account: str, prompt: str) -> str:
    response = post(account, prompt)
    if response.status_code == 429:
        raise RateLimited("429", after=response.headers.get("Retry-After"))
    return response.text


@worker.task(max_running=4)
def summarize(prompt: str) -> str:
    began = time.monotonic()
    reply = complete(prompt)
    time.sleep(max(0, began + 4 * reply.tokens / TOKENS_PER_SECOND - time.monotonic()))
    return reply.text
