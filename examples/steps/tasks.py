import os
from datetime import timedelta

from magne_actors import StepFailed, WaitTimeout, Worker, current, job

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


def book_carrier(order_id: int) -> None:
    log(f"booked a carrier for order {order_id}")


@worker.task
def ask_for_approval(order_id: int) -> None:
    log(f"asked for the approval of order {order_id}")


def mail(labels: list[str]) -> None:
    log(f"sent one mail for {len(labels)} parcels")


@worker.task
def ship(parcel: int) -> str:
    log(f"shipped parcel {parcel}")
    return f"label-{parcel}"


@worker.task(durable=True)
def order(order_id: int) -> str:
    t = current()
    payment = t.step("charge", charge, order_id)
    t.sleep("cooling-off", timedelta(seconds=3))  # or days
    t.send(ask_for_approval, order_id)
    try:
        name = t.wait_for("approved", timeout=timedelta(days=7), type=str)
        t.step("book", book_carrier, order_id)
    except (WaitTimeout, StepFailed):  # nobody has approved it, or every attempt to book has failed
        t.step("refund", refund, payment)
        raise
    parcels = t.gather("parcels", [job(ship, n) for n in (1, 2, 3)], timeout=3600)
    t.step("mail", mail, [p.result for p in parcels if p.result])
    return f"approved by {name}"
