"""The Python worker. The file "async" in the scenario's directory selects the version with an async task."""

import os
import time
from typing import Any

from behavior import DIRECTORY, Run
from magne_actors import Cancelled, Discard, Retry, Worker, current


def finish(run: Run) -> str:
    run.end()
    if run.action == "discard":
        raise Discard(run.key)
    if run.action == "snooze":
        raise Retry(run.key, after=0.05)
    for child in run.spec.get("children", []):
        current().options(delay=child.get("delay_ms", 0) / 1000).send("run", child, "x" * child.get("body", 0), None)
    if run.round < run.spec.get("rounds", 1):
        current().options(id=run.spec["key"]).send("run", run.spec, "", None)
    return run.key


def run_sync(spec: Any, padding: str, previous: Any, **_: Any) -> str:
    run = Run(spec, padding, previous, current().headers, current().attempt)
    while True:
        try:
            for seconds in run.sleeps():
                time.sleep(seconds)
            break
        except Cancelled:
            if run.interrupted():
                raise
    return finish(run)


async def run_async(spec: Any, padding: str, previous: Any, **_: Any) -> str:
    import asyncio  # here, because the import would double the start time of the other version

    run = Run(spec, padding, previous, current().headers, current().attempt)
    while True:
        try:
            for seconds in run.sleeps():
                await asyncio.sleep(seconds)
            break
        except asyncio.CancelledError:
            if run.interrupted():
                raise
    return finish(run)


def on_event_sync(event: Any) -> str:
    return run_sync(*event["arguments"])


async def on_event_async(event: Any) -> str:
    return await run_async(*event["arguments"])


worker = Worker(concurrency=int(os.environ["CONCURRENCY"]))
if os.path.exists(os.path.join(DIRECTORY, "async")):
    worker.add(run_async, "run")
    worker.add(on_event_async, "on_event")
else:
    worker.add(run_sync, "run")
    worker.add(on_event_sync, "on_event")
worker.run()
