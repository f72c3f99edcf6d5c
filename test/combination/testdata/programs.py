"""Five programs with durable tasks. TestDurableSteps runs them under faults, and sdk/python/tests/test_durable.py with the
fake.

call(name, failures, error) stands for a request to another service, which fails that often before it succeeds.
programs.js has the same tasks.
"""

import asyncio
import time
from typing import Any, Callable, List

from magne_actors import Retry, WaitTimeout, Worker, current

HOUR = 3600


class OutOfStock(Exception):
    pass


class RateLimited(Exception):
    pass


def register(worker: Worker, call: Callable[..., Any], concurrent: bool = True) -> None:
    """Add the tasks. With concurrent, they include the async one."""

    @worker.task(durable=True, retry=3)
    def purchase(failures: int) -> str:
        t = current()
        t.step("charge", call, "charge")
        try:
            t.step("ship", call, "ship", failures, OutOfStock("no stock"))
        except Exception:
            t.step("refund", call, "refund")
            raise
        return "shipped"

    @worker.task
    def notify(turn: int) -> None:
        call(f"notify-{turn}")

    @worker.task(durable=True, retry=3)
    def agent(turns: int) -> List[str]:
        t = current()
        approvals = []
        for turn in range(turns):
            t.step("think", call, f"think-{turn}", 2, RateLimited("429") if turn % 2 else Retry("429", after=0.05))
            if turn % 2:
                t.send(notify, turn)
                approvals.append(t.wait_for("approved", HOUR))
        return approvals

    @worker.task(durable=True)
    def chat(history: List[str]) -> List[str]:
        t = current()
        for _ in range(2):
            name, text = t.wait_any(["message", "end"], HOUR)
            if name == "end":
                return history
            t.step("reply", call, f"reply-{len(history)}")
            history.append(text)
        t.restart(history)

    @worker.task(durable=True)
    def subscription(plan: str, month: int, seconds: float) -> str:
        t = current()
        t.step("bill", call, f"bill-{month}")
        renewal = t.step("renewal", lambda: time.time() + seconds)
        try:
            while True:
                name, value = t.wait_any(["change", "cancel"], renewal - time.time())
                if name == "cancel":
                    return f"cancelled {plan}"
                plan = value
        except WaitTimeout:
            t.restart(plan, month + 1, seconds)

    async def approvers(people: List[str]) -> List[str]:
        t = current()

        async def ask(person: str, slowness: int) -> str:
            await asyncio.sleep(0.02 * slowness)  # prepares a document
            await t.astep(f"ask {person}", call, f"ask-{person}")
            answer = await t.await_for(person, HOUR)
            await t.astep(f"thank {person}", call, f"thank-{person}")
            return str(answer)

        return list(await asyncio.gather(*(ask(person, i) for i, person in enumerate(people))))

    if concurrent:
        worker.add(approvers, durable=True)
