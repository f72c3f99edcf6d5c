"""A worker whose task sends a job on its own connection. See TestSendingDuringAnOutage."""

import os
import time

from magne_actors import Jobs, Worker

jobs = Jobs(os.environ["BROKER"], queue=os.environ["CHILDREN"], timeout=1)
# The second run must not depend on the load.
patient = Jobs(os.environ["BROKER"], queue=os.environ["CHILDREN"], timeout=60)
worker = Worker(concurrency=2, jobs=jobs)


def step(name, gate):
    open(f"{name}-{gate}", "w").close()
    while not os.path.exists(gate):
        time.sleep(0.02)


@worker.task
def parent(name):
    last_gate = name.split("-")[1]
    step(name, "cut")
    try:
        (patient if os.path.exists(f"{name}-{last_gate}") else jobs).send("child", name)
    except Exception as e:
        step(name, last_gate)
        raise RuntimeError("no child") from e


worker.run()
