"""Sends the jobs that make.sh leaves in the queue."""

import sys

from magne_actors import Jobs

jobs = Jobs(sys.argv[1], queue="work", record_queued=True)
for n in range(1, 4):
    jobs.options(id=f"mail-{n}").send("mail", f"mail {n} for Müller 😀")
jobs.cancel("mail-2")
for library in "films", "music":
    jobs.options(id="shared", unless_pending=True).send("scan", library)
