"""The application of the deployment tests. SHARED is a directory outside the releases."""

import os
import pathlib
import time

from magne_actors import Discard, Jobs, Worker, current

RELEASE = pathlib.Path(__file__).resolve().parent.name
SHARED = pathlib.Path(os.environ["SHARED"])
jobs = Jobs(queue="work")
worker = Worker(jobs=jobs)


def note(file, line):
    with open(SHARED / file, "a") as f:
        f.write(f"{line}\n")


def wait_while(file):
    while (SHARED / file).exists():
        time.sleep(0.02)


if "MAGNE_DESCRIBE" in os.environ or "MAGNE_SLOT" in os.environ:
    print("importing", RELEASE, flush=True)
    time.sleep(float(os.environ.get("IMPORT_SECONDS", "0")))
    wait_while("slow-import")


@worker.task(retry=1)
def record(name):
    note("ran", name)
    return RELEASE


@worker.task(retry=1)
def long(name):
    print("began", name)
    wait_while("long-job")
    jobs.options(id="after-" + name, replace=True).send(record, "after-" + name)
    note("ran", name)


@worker.task(retry=1)
def forward(name):
    return jobs.send(record, name)


@worker.task(durable=True)
def order(name):
    current().step("charge", note, "ran", "charge-" + name)
    return current().wait_for("approved", timeout=86400)


@worker.task(rate_limit=os.environ.get("LIMIT", "1/h"))
def limited(name):
    note("ran", name)


@worker.task
def fragile():
    if "REPAIRED" not in os.environ:
        raise Discard("broken")
    return "repaired"


worker.schedule(record, name="yearly", cron="0 0 29 2 *", args=["yearly"])

if RELEASE != "1":
    worker.add(lambda: "deployed", "new")

if __name__ == "__main__":  # an application that keeps sending and asking
    n = 0
    while not (SHARED / "enough").exists():
        n += 1
        id = jobs.send(record, f"job-{n}")
        for _ in range(5):
            jobs.status(id)
        note("sent", f"job-{n}")
        time.sleep(0.02)
