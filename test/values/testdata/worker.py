"""Tasks that pass on a value. With JSON texts as arguments, it prints what they return on the fake."""

import json
import sys
from typing import Any

from magne_actors import Jobs, Worker, current, job

worker = Worker(decode=True)


@worker.task
def echo(value: Any) -> Any:
    return value


@worker.task(durable=True)
def step(value: Any) -> Any:
    recorded = current().step("keep", lambda: value)
    return current().gather("pass", [job(echo, recorded)], timeout=3600)[0].result


@worker.task(durable=True)
def signal() -> Any:
    return current().wait_for("value", timeout=3600)


@worker.task
def event(body: Any) -> None:
    current().options(id=body["id"]).send(echo, body["value"])


def run_on_fake(text: str) -> None:
    jobs = Jobs.fake(queue="python", worker=worker)
    value = json.loads(text)
    waiting = jobs.send(signal)
    jobs.signal(waiting, "value", value)
    print(json.dumps([jobs.call(echo, value), jobs.call(step, value), jobs.wait(waiting)]))


for argument in sys.argv[1:]:
    run_on_fake(argument)
if not sys.argv[1:]:
    worker.run()
