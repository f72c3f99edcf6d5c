"""Sends jobs with priorities, with and without a delay: URL QUEUE."""

import sys

from magne_actors import Jobs

jobs = Jobs(sys.argv[1], queue=sys.argv[2], priorities=9, timeout=120)
jobs.options(id="later", priority=8, delay=0.1).send("nap")
jobs.options(id="low", priority=3, delay=0.1).send("nap")
jobs.options(id="now", priority=8).send("nap")
print("{}")
