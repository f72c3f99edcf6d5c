"""The tasks whose jobs make.sh begins with a release, and a test finishes with today's code.

Each result says which of the two has produced it.
"""

import asyncio
import itertools
import os
import sys
import time

from magne_actors import Jobs, Worker, current

DAYS_300 = 300 * 86400
CODE = os.environ.get("CODE", "old")
worker = Worker(concurrency=4)
sync_runs = itertools.count(1)


def work(what: str) -> str:
    return f"{CODE} {what}"


@worker.task(max_running=1, per="kwarg:account")
def sync(*, account: str, seconds: float) -> str:
    if CODE == "old":
        time.sleep(seconds)
    return work(f"run {next(sync_runs)} of {account}")


@worker.task(rate_limit="2/d", burst=2)
def newsletter(text: str) -> str:
    return work(text)


@worker.task(rate_limit="2/d", burst=2, per="kwarg:customer")
def report(text: str, *, customer: str) -> str:
    return work(f"{text} for {customer}")


@worker.task(durable=True)
def reminder(text: str, waits: bool) -> str:
    t = current()
    draft = t.step("draft", work, text)
    return f"{draft}, {t.wait_for('next', DAYS_300)}" if waits else draft


@worker.task(durable=True)
async def auction() -> str:
    t = current()

    async def bid(name: str) -> str:
        return f"{name} bids {await t.await_for(name, DAYS_300)}"

    async def deadline() -> str:
        await t.asleep("deadline", DAYS_300)
        return "the deadline"

    events = []
    for event in asyncio.as_completed([bid("ada"), bid("bob"), bid("eve"), deadline()]):
        events.append(f"{await event}, {await t.astep('note', work, 'note')}")
    return "; ".join(events)


def send(jobs: Jobs) -> None:
    for n in range(1, 5):
        jobs.options(id=f"newsletter-{n}").send(newsletter, f"issue {n} for Müller 😀")
        jobs.options(id=f"ada-{n}").send(report, f"report {n}", customer="ada")
    jobs.options(id="bob-1").send(report, "report 1", customer="bob")
    jobs.options(id="being-replaced", replace=True).send(reminder, "first text", True)
    jobs.options(id="race").send(auction)
    # The later jobs move to the store while the first one runs. The shutdown interrupts the second one.
    for n, seconds in enumerate([3, 600, 0, 0], 1):
        jobs.options(id=f"sync-{n}").send(sync, account="eve", seconds=seconds)


def replace_stored(jobs: Jobs) -> None:
    jobs.options(id="ada-4", replace=True).send(report, "corrected report 4", customer="ada")


def replace_started(jobs: Jobs) -> None:
    jobs.options(id="being-replaced", replace=True).send(reminder, "second text", False)


if len(sys.argv) > 1:
    commands = {"send": send, "replace-stored": replace_stored, "replace-started": replace_started}
    commands[sys.argv[1]](Jobs(sys.argv[2], queue="work"))
else:
    worker.run()
