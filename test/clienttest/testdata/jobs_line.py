"""Sends a job for each line of its input, and prints its outcome and whether the timeout has passed: URL QUEUE."""

import sys
import time

from magne_actors import Jobs, SendError

jobs = Jobs(sys.argv[1], queue=sys.argv[2], timeout=1)

for _ in sys.stdin:
    begin = time.monotonic()
    try:
        jobs.send("hello")
        answer = "sent"
    except SendError as e:
        answer = type(e).__name__
        print(e, file=sys.stderr)
    print(answer, "slow" if time.monotonic() - begin > 0.9 else "fast", flush=True)
