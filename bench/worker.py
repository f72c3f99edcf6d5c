"""The worker of the benchmark scenarios "stop" and "prefetch"."""

import os
import time

import magne_actors

worker = magne_actors.Worker(concurrency=int(os.environ.get("CONCURRENCY", "1")))


@worker.task
def sleep(event: dict[str, float]) -> None:
    if event["seconds"]:
        time.sleep(event["seconds"])


worker.run()
