"""The worker of arguments_program_test.go and upgrade_program_test.go. It uses only what the previous release has."""

import os
from typing import Any, List

from magne_actors import Discard, Retry, Worker, current, job

worker = Worker()


def effect(text: str) -> str:
    with open(os.path.join(os.environ["EFFECTS"], current().job_id.split("/")[0]), "a") as file:
        file.write(f"{text}\n")
    return text


def is_broken() -> bool:
    return os.path.exists(os.path.join(os.environ["EFFECTS"], "broken"))


def check(fails: bool) -> None:
    if fails:
        raise Discard("the service has refused it")


@worker.task(durable=True)
def billing(email: str, month: int = 1) -> str:
    """Fails in month 2 for an address with a typo, and in month 3 while the service is broken."""
    t = current()
    t.step("charge", effect, f"{email}:{month}")
    t.step("invoice", check, month == 2 and "typo" in email or month == 3 and is_broken())
    if month == 2 and "waits" in email:
        t.wait_for("continue", 3600)
    if month < 3:
        t.restart(email, month + 1)
    return email


@worker.task
def resize(size: int) -> int:
    effect(f"resize:{size}")
    return size


@worker.task(durable=True)
def thumbnails(size: int, owner: str) -> List[Any]:
    t = current()
    members = t.gather("sizes", [job(resize, size)], 3600)
    if owner == "waits":
        t.wait_for("continue", 3600)
    t.step("save", check, "typo" in owner)
    return [member.result for member in members]


@worker.task(durable=True)
def pay(account: str) -> str:
    t = current()
    t.step("validate", check, account == "invalid")
    t.step("charge", effect, account)
    t.step("mail", check, is_broken())
    return account


@worker.task
def note(text: str) -> str:
    return effect(text)


@worker.task
def flaky() -> int:
    if is_broken():
        raise Retry(after=3600)
    return current().attempt


@worker.task
def failing() -> int:
    if is_broken():
        raise ValueError("the service is down")
    return current().attempt


worker.run()
