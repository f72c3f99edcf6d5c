"""A Celery application in Django. As a program it kills the processes that run its tasks."""

import collections
import os
import random
import signal
import time
from typing import List

from celery import Celery

os.environ["DJANGO_SETTINGS_MODULE"] = "celery_kills"
SECRET_KEY = "none"
INSTALLED_APPS = ["django.contrib.contenttypes"]

app = Celery("celery_kills")
NOTES = os.environ["NOTES"]
ROUNDS, EACH = 10, 100


def note(name: str) -> None:
    from django.contrib.contenttypes.models import ContentType  # noqa: F401 (only where Django is set up)

    with open(NOTES, "a") as file:
        file.write(f"{name} {os.getpid()}\n")


early = app.task(name="early")(note)
late = app.task(name="late", acks_late=True)(note)


def notes(last: List[str]) -> List[List[str]]:
    """Wait until the tasks in last have run, and return which process has run each task."""
    while True:
        with open(NOTES) as file:
            lines = [line.split() for line in file if line.endswith("\n")]
        if {name for name, _ in lines}.issuperset(last):
            return lines
        time.sleep(0.001)


def main() -> None:
    random.seed(os.environ.get("TEST_SEED"))
    open(NOTES, "w").close()
    for first in range(0, ROUNDS * EACH, EACH):
        fatal = first + random.randrange(1, EACH)
        for i in range(first, first + EACH):
            early.delay(f"early{i}")
            late.delay(f"late{i}")
            if i == fatal:
                os.kill(int(dict(notes([f"late{first}"]))[f"late{first}"]), signal.SIGKILL)
    runs = collections.Counter(name for name, _ in notes([f"late{i}" for i in range(ROUNDS * EACH)]))
    counts = [n for name, n in runs.items() if name.startswith("early")]
    print(
        "all late ones ran; early ones at most", max(counts), "time; most of them:", len(counts) > (ROUNDS - 1) * EACH
    )


if __name__ == "__main__":
    main()
