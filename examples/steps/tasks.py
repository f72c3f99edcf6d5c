import os
from datetime import timedelta

from magne_actors import WaitTimeout, Worker, current, job

worker = Worker(decode=True)


def log(line: str) -> None:
    """Append to the file that run.sh shows at the end. Each line stands for a call to another service."""
    with open(os.environ["CALLS"], "a") as file:
        print(line, file=file)


def charge(order_id: int) -> str:
    log(f"charged the card for order {order_id}")
    return f"payment-{order_id}"


def refund(payment: str) -> None:
    log(f"refunded {payment}")


def mail(labels: list[str]) -> None:
    log(f"sent one mail for {len(labels)} parcels")


@worker.task
def ship(parcel: int) -> str:
    log(f"shipped parcel {parcel}")
    return f"label-{parcel}"


@worker.task
def order(order_id: int) -> str:
    t = current()
    payment = t.step("charge", charge, order_id)
    t.sleep("cooling-off", timedelta(seconds=3))  # or days
    try:
        name = t.wait_for("approved", timeout=timedelta(days=7), type=str)
    except WaitTimeout:
        t.step("refund", refund, payment)
        return "not approved"
    parcels = t.gather("parcels", [job(ship, n) for n in (1, 2, 3)], timeout=3600)
    t.step("mail", mail, [p.result for p in parcels if p.result])
    return f"approved by {name}"
