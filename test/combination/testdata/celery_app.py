"""The Celery application. Celery itself publishes retries, child jobs and the steps of chains."""

import os
import time
from typing import Any

from behavior import Failure, Run
from celery import Celery
from kombu import Exchange, Queue

QUEUE = os.environ["QUEUE"]

app = Celery("celery_app", broker=os.environ["BROKER"])
app.conf.update(
    task_acks_late=True,
    task_default_queue=QUEUE,
    task_queues=[Queue(QUEUE, Exchange(QUEUE), QUEUE, no_declare=True)],
    broker_transport_options={"confirm_publish": True},
)


@app.task(name="run", bind=True, max_retries=int(os.environ["MAX_ATTEMPTS"]) - 1)
def run_task(self: Any, spec: Any, padding: str, previous: Any, **_: Any) -> str:
    headers = {
        name: self.request.get(name) or (self.request.headers or {}).get(name, "") for name in ("padding", "tenant")
    }
    run = Run(spec, padding, previous, headers, self.request.retries + 1)
    try:
        while True:
            try:
                for seconds in run.sleeps():
                    time.sleep(seconds)
                break
            except BaseException:
                if run.interrupted():
                    raise
        run.end()
    except Exception as e:  # a Failure, or the soft time limit
        raise self.retry(exc=e, countdown=0.05, headers=headers)
    if run.action == "discard":
        raise Failure(run.key)
    for child in spec.get("children", []):
        run_task.apply_async(
            (child, "x" * child.get("body", 0), None),
            task_id=child["key"],
            countdown=child.get("delay_ms", 0) / 1000 or None,
        )
    return run.key
