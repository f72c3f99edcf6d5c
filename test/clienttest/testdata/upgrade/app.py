"""See TestUpgrade. A worker, or with the arguments URL QUEUE NAME a sender."""

import json
import os
import sys
import time

from magne_actors import Discard, Jobs, Worker

worker = Worker()


@worker.task
def work(name: str) -> None:
    while not os.path.exists(os.environ["DONE"]):
        time.sleep(0.02)
    with open(os.environ["DONE"], "a") as done:
        done.write(name + "\n")


@worker.task
def refuse() -> None:
    raise Discard("as asked")


if len(sys.argv) == 1:
    worker.run()
else:
    url, queue, name = sys.argv[1:]
    jobs = Jobs(url, queue=queue, timeout=60)  # the first delayed job declares the delay queues
    if name == "refuse":
        print(json.dumps(jobs.send("refuse")))
    else:
        jobs.send("work", name)
        print(json.dumps(jobs.options(delay=1).send("work", name + " delayed")))
