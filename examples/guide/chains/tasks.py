from magne_actors import Jobs, Worker, current

jobs = Jobs(queue="work")
worker = Worker(jobs=jobs)


@worker.task
def price(items: list[str]) -> int:
    return 450 * len(items)


@worker.task
def charge(cents: int) -> str:
    t = current()
    t.send(mail, f"you have paid {cents}")
    return f"receipt for {cents}"


@worker.task
def mail(text: str) -> str:
    return f"mailed: {text}"
