"""Times each way of sending that arrives on stdin: see ../sends.go."""

import os
import sys
import time
import uuid

from magne_actors import Jobs, job

BATCH_SIZE = 200
TEXT = "abcdefghijklmnop"
jobs = Jobs(os.environ["BENCH_URL"], queue="work", timeout=60)
ways = {
    "plain": lambda: jobs.send("echo", 1, TEXT),
    "id": lambda: jobs.options(id=str(uuid.uuid4())).send("echo", 1, TEXT),
    "delay": lambda: jobs.options(delay=3600).send("echo", 1, TEXT),
    "batch": lambda: jobs.send_many("echo", [(1, TEXT)] * BATCH_SIZE),
    "batch-ids": lambda: jobs.send_many(job("echo", 1, TEXT).options(id=str(uuid.uuid4())) for _ in range(BATCH_SIZE)),
}

for line in sys.stdin:
    way, count = line.split()
    began = time.perf_counter()
    for _ in range(int(count)):
        ways[way]()
    print(1000 * (time.perf_counter() - began) / int(count), flush=True)
