"""The application that runs in the guest. As a program, it sends one job and prints the result."""

import json
import os
import sys
import time
from pathlib import Path

from magne_actors import Jobs, Worker

jobs = Jobs(queue="work")
worker = Worker(jobs=jobs)

RELEASE = Path(__file__).resolve().parent.name
STATE = Path("/var/lib/magne-actors")


@worker.task()
def describe() -> dict[str, object]:
    cgroup = Path("/proc/self/cgroup").read_text().strip().removeprefix("0::")
    members = Path(f"/sys/fs/cgroup{cgroup}/cgroup.procs").read_text().split()
    return {"pid": str(os.getpid()), "cgroup": cgroup, "members": members, "prefix": sys.prefix, "release": RELEASE}


@worker.task()
def hold(group: str, name: object) -> None:
    """Runs until the trial creates the file /srv/shop/GROUP.go."""
    append(f"{group}.started", name)
    while not Path(f"/srv/shop/{group}.go").exists():
        time.sleep(0.2)
    append(f"{group}.finished", name)


def append(file: str, line: object) -> None:
    with open(STATE / file, "a") as out:
        print(line, file=out)


if __name__ == "__main__":
    print(json.dumps(jobs.wait(jobs.send(describe), timeout=3600)))
