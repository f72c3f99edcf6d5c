"""The worker of events_test.go. It appends a line for each finished run to the file $JOURNAL."""

import os
import time
from typing import Any

from magne_actors import Worker, current

worker = Worker()
JOURNAL = os.environ["JOURNAL"]


def note(*words: object) -> None:
    with open(JOURNAL, "a") as journal:
        journal.write(" ".join(map(str, words)) + "\n")


@worker.task
def on_event(event: Any) -> None:
    """Does what the header "do" says."""
    task = current()
    action = task.headers.get("do")
    if action == "retry" and task.attempt == 1:
        raise ValueError("not yet")
    if action == "fail" and not os.path.exists(JOURNAL + ".repaired"):
        raise ValueError("broken")
    if action == "crash" and not os.path.exists(JOURNAL + ".crashed"):
        os.mkdir(JOURNAL + ".crashed")
        os._exit(1)
    if action == "wait":
        time.sleep(0.1)
    if action == "step":
        task.step("refused", note, "step")
    if action == "child":
        task.options(queue="billing").send("job", "child")
    if action == "durable":
        task.options(id=f"invoice-{event}").send("invoice", event)
    note(task.headers.get("amqp-routing-key", "unknown"), event)


@worker.on_failure(on_event)
def on_failure(event: Any) -> None:
    note("hook", current().headers["amqp-routing-key"], event)


@worker.task(unique="kwarg:p")
def unique(event: Any) -> None:
    on_event(event)


@worker.task(unique="arg:0")
def flaky(key: int) -> None:
    if current().attempt == 1:
        raise ValueError("not yet")


@worker.task(rate_limit="1/h", per="kwarg:p")
def limited(event: Any) -> None:
    on_event(event)


@worker.task
def job(word: str) -> str:
    note("job", word)
    return word


@worker.task(durable=True)
def invoice(order: int) -> None:
    current().step("bill", note, "bill", order)


worker.run()
