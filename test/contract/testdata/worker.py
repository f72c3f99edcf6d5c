"""The tasks of tasks_test.go. The arguments are the kind (plain, threads or asyncio) and the concurrency."""

import asyncio
import os
import sys
import time

from magne_worker import Cancelled, Worker, current

worker = Worker(concurrency=int(sys.argv[2]))


def note(path, line):
    with open(path, "a") as file:
        file.write(f"{line}\n")


def nap():
    time.sleep(0.05)
    if current().cancelled:
        raise Cancelled(current().cancelled)


def work(path, reaction, size):
    waits = not os.path.exists(path)
    started = False
    while True:
        try:  # Cancelled can be raised as soon as the test has read the first line
            if not started:
                started = True
                note(path, f"attempt {current().attempt}")
            while waits and not os.path.exists(path + ".go"):
                nap()
            break
        except Cancelled:
            if reaction == "returns":
                return "partial"
            if reaction == "raises":
                raise
            waits = reaction == "hangs"
    note(path, "finished")
    return "x" * size


async def awork(path, reaction, size):
    waits = not os.path.exists(path)
    note(path, f"attempt {current().attempt}")
    while waits and not os.path.exists(path + ".go"):
        try:
            await asyncio.sleep(0.05)
        except asyncio.CancelledError:
            if reaction == "returns":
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


is_async = sys.argv[1] == "asyncio"
worker.task(name="plain")(awork if is_async else work)
durable = worker.task(name="step", durable=True)(astep if is_async else step)


@worker.on_failure(durable)
def undo(path, reaction, size):
    note(path, "recorded" if "work" in current().results() else "not recorded")


worker.run()
