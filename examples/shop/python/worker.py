"""The tasks of the shop."""

from magne_actors import Discard, Worker, current

worker = Worker()
CENTS = {"tea": 450, "cup": 700}


@worker.task
def price(items: list[str]) -> int:
    for item in items:
        if item not in CENTS:
            raise Discard(f"we have no {item}")
    return sum(CENTS[item] for item in items)


@worker.task
def charge(customer: str, cents: int) -> None:
    t = current()
    t.send("mail", customer, f"you have paid {cents}")  # sent only if this task succeeds


@worker.task
def ship(customer: str) -> str:
    return f"a parcel for {customer}"


@worker.task
def mail(to: str, text: str) -> None:
    print(f"mail to {to}: {text}")


if __name__ == "__main__":
    worker.run()
