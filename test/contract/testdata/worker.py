"""The tasks of tasks_test.go. The arguments are the kind (plain, threads or asyncio) and the concurrency."""

import asyncio
import contextvars
import os
import sys
import time

from magne_actors import Cancelled, Worker, current

worker = Worker(concurrency=int(sys.argv[2]))
if sys.argv[1] == "threads":  # it must use threads even in the cases that run one job at a time
    os.environ.pop("MAGNE_MAX_CONCURRENCY", None)


def note(path, line):
    with open(path, "a") as file:
        file.write(f"{line}\n")


def nap():
    time.sleep(0.05)
    if reason := current()._cancelled:  # the reaction ignores must not read cancelled
        current().remaining()  # a step could stop early from now on, as after an interruption
        raise Cancelled(reason)


def work(path, reaction, size):
    waits = not os.path.exists(path)
    started = False
    while True:
        try:  # Cancelled can be raised as soon as the test has read the first line
            if not started:
                started = True
                note(path, f"attempt {current().attempt}")
            if waits and reaction == "outlasts":
                time.sleep(4.2)
                break
            while waits and not os.path.exists(path + ".go"):
                nap()
            break
        except Cancelled:
            if reaction == "returns" and current().cancelled:
                return "partial"
            if reaction == "raises":
                raise
            waits = reaction == "hangs"
    note(path, "finished")
    return "x" * size


async def awork(path, reaction, size):
    waits = not os.path.exists(path)
    note(path, f"attempt {current().attempt}")
    if waits and reaction == "outlasts":
        time.sleep(4.2)  # the timeout would cancel an await
        waits = False
    while waits and not os.path.exists(path + ".go"):
        try:
            await asyncio.sleep(0.05)
        except asyncio.CancelledError:
            if reaction == "returns" and current().cancelled:
                return "partial"
            if reaction == "raises":
                raise
            waits = reaction == "hangs"
    note(path, "finished")
    return "x" * size


def step(path, reaction, size):
    return current().step("work", work, path, reaction, size)


async def astep(path, reaction, size):
    return await current().astep("work", awork, path, reaction, size)


contexts: "list[contextvars.Context]" = []


@worker.task
def parent(path, reaction, size):
    """Sends its child job in the context of the first job, as a shared thread does."""
    t = current()
    note(path, f"attempt {t.attempt}")
    contexts.append(contextvars.copy_context())
    is_late = reaction == "calls-current-late" and t.attempt == 1
    contexts[0].run(lambda: (current() if is_late else t).send("note", path, "child"))
    return "x" * size


worker.add(note)
is_async = sys.argv[1] == "asyncio"
worker.task(name="plain")(awork if is_async else work)
durable = worker.task(name="step", durable=True)(astep if is_async else step)


@worker.on_failure(durable)
def undo(path, reaction, size):
    note(path, "recorded" if "work" in current().results() else "not recorded")


worker.run()
