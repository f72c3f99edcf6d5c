"""The worker of members_program_test.go. members.js has the same tasks. It uses only what the previous release has."""

import os
from typing import Any, List

from magne_actors import Discard, Worker, current, job

worker = Worker()


def path(suffix: str) -> str:
    return os.path.join(os.environ["EFFECTS"], current().job_id.split("/")[0] + suffix)


def effect(text: str) -> None:
    with open(path(""), "a") as file:
        file.write(f"{text}\n")


def check(suffix: str) -> None:
    if os.path.exists(path(suffix)):
        raise Discard("the service has refused it")


@worker.task
def part(n: int) -> int:
    if n == 2:
        check(".broken")
    effect(str(n))
    return n


def members_of(how: str) -> List[Any]:
    if how == "nested":
        return [job(parent, "strict")]
    return [job(part, n).options(queue="parts") for n in (1, 2)]


def results_of(how: str, members: List[Any]) -> List[Any]:
    if how in ("strict", "nested") and any(m.state != "done" for m in members):
        raise Discard("a member is not done")
    return [m.result if m.state == "done" else m.state for m in members]


def blocking(how: str) -> List[Any]:
    t = current()
    results = results_of(how, t.gather("g", members_of(how), 3600))
    if how == "refunds" and "failed" in results:
        t.step("refund", effect, "refund")
    t.step("save", check, ".unsaved")
    return results


async def concurrent(how: str) -> List[Any]:
    t = current()
    results = results_of(how, await t.agather("g", members_of(how), 3600))
    if how == "refunds" and "failed" in results:
        await t.astep("refund", effect, "refund")
    await t.astep("save", check, ".unsaved")
    return results


mode = os.environ["MODE"]
parent = worker.task(name="parent", durable=mode != "plain")(concurrent if mode == "async" else blocking)
worker.run()
