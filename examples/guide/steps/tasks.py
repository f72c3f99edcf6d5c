import asyncio
from datetime import timedelta

from magne_actors import Discard, Jobs, StepFailed, WaitTimeout, Worker, current, job

jobs = Jobs(queue="work")
worker = Worker(jobs=jobs)


def charge(order_id: int) -> str:
    return f"payment-{order_id}"


def ship(order_id: int) -> None:
    print("shipped", order_id)


def locate_parcel(order_id: int) -> str:
    return "in transit"


def refund(payment: str) -> None:
    print("refunded", payment)


@worker.task(durable=True)
def order(order_id: int) -> str:
    t = current()
    payment = t.step("charge", charge, order_id)
    try:
        name = t.wait_for("approved", timeout=timedelta(days=7), type=str)
        t.step("ship", ship, order_id)
    except (WaitTimeout, StepFailed):  # nobody has approved it, or every attempt to ship has failed
        t.step("refund", refund, payment)
        raise
    return f"approved by {name}"


@worker.on_failure(order)
def undo(order_id: int) -> None:
    t = current()
    done = t.results()  # by the names of the steps
    if "charge" in done and "refund" not in done:
        refund(done["charge"])


def render(width: int) -> bytes:
    return bytes(width * width)


def upload(key: str, image: bytes) -> None:
    print("uploaded", len(image), "bytes as", key)


@worker.task
def resize(width: int) -> str:
    key = f"{width}.png"
    upload(key, render(width))
    return key


@worker.task(durable=True)
def thumbnails(widths: list[int]) -> list[str]:
    t = current()
    members = t.gather("resize", [job(resize, w) for w in widths], timeout=3600)
    for m in members:
        if m.error or m.state != "done":
            raise Discard(f"{m.id} is {m.state} and has no result: {m.error}")
    return [m.result for m in members if m.result]


@worker.task(durable=True)
def subscription(customer: int) -> None:
    t = current()
    t.step("charge", charge, customer)
    try:
        t.wait_for("cancel", timedelta(days=30))
    except WaitTimeout:
        t.restart(customer)


async def ship_in_thread(order_id: int) -> None:
    await asyncio.to_thread(ship, order_id)


@worker.task(durable=True)
async def ship_all(orders: list[int]) -> None:
    t = current()
    await asyncio.gather(*(t.astep(f"ship {n}", ship_in_thread, n) for n in orders))


@worker.task(durable=True)
def track(order_id: int) -> str:
    t = current()
    return t.with_timeout(30).step("locate", locate_parcel, order_id)
