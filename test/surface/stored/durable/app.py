"""The durable tasks whose jobs make.sh begins with a release, and a test finishes with today's code.

Each step's result says which of the two has run it.
"""

import asyncio
import os
import sys

from magne_actors import Jobs, RetryPolicy, Worker, current

DAYS_300 = 300 * 86400
CODE = os.environ.get("CODE", "old")
worker = Worker()


def work(what: str) -> str:
    return f"{CODE} {what}"


def fail() -> str:
    raise OSError(work("failure"))


@worker.task(durable=True)
async def branches() -> str:
    t = current()

    async def approval(name: str) -> str:
        asked = await t.astep(f"ask {name}", work, "question")
        answer = await t.await_for(name, DAYS_300)
        return f"{asked}, {answer}, {await t.astep(f'thank {name}', work, 'thanks')}"

    async def trial() -> str:
        await t.asleep("trial", DAYS_300)
        return await t.astep("bill", work, "bill")

    return "; ".join(await asyncio.gather(approval("ada"), approval("bob"), trial()))


@worker.task(durable=True)
def loop() -> str:
    t = current()
    return "; ".join(f"{t.step('charge', work, str(n))}, {t.wait_for('next', DAYS_300)}" for n in range(4))


@worker.task(durable=True)
def backoff(recovers: bool) -> str:
    t = current()
    payment = t.step("charge", work, "payment of Müller 😀")
    twice = t.with_retry(RetryPolicy(max_attempts=2, initial=DAYS_300, max=DAYS_300, jitter=0))
    try:
        shipment = twice.step("ship", lambda: work("shipment") if recovers and CODE != "old" else fail())
    except OSError:
        shipment = t.step("refund", work, "refund")
    return f"{payment}, {shipment}"


@worker.task(durable=True)
def inbox() -> str:
    t = current()
    t.sleep("trial", DAYS_300)
    return ", ".join(t.wait_for("item", DAYS_300) for _ in range(3))


@worker.task(durable=True)
def subscription(rounds: list[str]) -> str:
    t = current()
    rounds.append(f"{t.step('charge', work, str(len(rounds)))}, {t.wait_for('next', DAYS_300)}")
    if len(rounds) < 3:
        t.restart(rounds)
    return "; ".join([*rounds, t.wait_for("note", DAYS_300)])


@worker.task(durable=True)
def reminder(text: str, waits: bool) -> str:
    t = current()
    draft = t.step("draft", work, text)
    return f"{draft}, {t.wait_for('next', DAYS_300)}" if waits else draft


def send(jobs: Jobs) -> None:
    jobs.options(id="branches").send(branches)
    jobs.signal("branches", "ada", "yes")
    jobs.options(id="loop").send(loop)
    jobs.signal("loop", "next", "a")
    jobs.signal("loop", "next", "b")
    jobs.options(id="backoff").send(backoff, True)
    jobs.options(id="last-attempt").send(backoff, False)
    jobs.options(id="inbox").send(inbox)
    jobs.signal("inbox", "item", "a", key="first")
    jobs.signal("inbox", "item", "b")
    jobs.options(id="restarted").send(subscription, [])
    jobs.signal("restarted", "note", "from the first round")
    jobs.signal("restarted", "next", "a", key="first")
    jobs.wait(jobs.options(id="replaced", replace=True).send(reminder, "first text", False))
    jobs.options(id="replaced", replace=True).send(reminder, "second text", True)
    jobs.options(id="being-replaced", replace=True).send(reminder, "first text", True)


def replace(jobs: Jobs) -> None:
    jobs.options(id="being-replaced", replace=True).send(reminder, "second text", False)


if len(sys.argv) > 1:
    {"send": send, "replace": replace}[sys.argv[1]](Jobs(sys.argv[2], queue="work"))
else:
    worker.run()
