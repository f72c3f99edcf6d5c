"""Sends a job that makes worker.py compress a file. Usage: send.py SOURCE TARGET."""

import os
import sys

from magne_actors import Jobs

jobs = Jobs(os.environ.get("AMQP_URL", "amqp://guest:guest@127.0.0.1:5672/"), queue="files")
print(jobs.send("compress", *sys.argv[1:]))
