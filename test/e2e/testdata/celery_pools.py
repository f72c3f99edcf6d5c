"""A Celery application for the tests of execution pools. As a program it runs the scenario that SCENARIO names."""

import os
import signal
import time
from typing import Any, Callable

from celery import Celery

NOTES = os.environ["NOTES"]
os.makedirs(NOTES, exist_ok=True)
app = Celery("celery_pools", backend="file://" + NOTES)

if "SENTRY_DSN" in os.environ and __name__ != "__main__":
    import sentry_sdk
    from sentry_sdk.integrations.celery import CeleryIntegration

    sentry_sdk.init(
        integrations=[CeleryIntegration()],
        auto_enabling_integrations=False,
        _experiments={"transport_compression_level": 0},
    )


def until(check: Callable[[], object]) -> None:
    while not check():
        time.sleep(0.02)


@app.task(name="waits", acks_late=True)
def waits() -> None:
    until(lambda: os.path.exists(NOTES + "/crashed"))
    time.sleep(0.2)  # long enough to be running in some of the further crashes


@app.task(name="crashes", acks_late=True, reject_on_worker_lost=False)  # fails the first time that it crashes alone
def crashes() -> None:
    time.sleep(0.05)
    open(NOTES + "/crashed", "w").close()
    os.kill(os.getpid(), signal.SIGKILL)


@app.task(name="dies")
def dies() -> None:
    os.kill(os.getpid(), signal.SIGKILL)


@app.task(name="dies_once", acks_late=True)
def dies_once() -> None:
    if not os.path.exists(NOTES + "/died"):
        open(NOTES + "/died", "w").close()
        os.kill(os.getpid(), signal.SIGKILL)


@app.task(name="hangs", time_limit=0.1)
def hangs() -> None:
    time.sleep(600)


@app.task(name="exclusive")
def exclusive() -> None:
    os.mkdir(NOTES + "/busy")  # fails while another task runs
    time.sleep(0.05)
    os.rmdir(NOTES + "/busy")


def outcome(result: Any) -> str:
    value = result.get(propagate=False, interval=0.02)
    return type(value).__name__ if isinstance(value, Exception) else str(result.state)


def active() -> Any:
    replies = app.control.inspect(timeout=60, limit=1).active()
    return next(iter(replies.values()))


def gevent() -> None:
    waiting = [waits.delay() for _ in range(8)]
    until(lambda: len(active()) == len(waiting))
    process = {task["worker_pid"] for task in active()}
    stats = next(iter(app.control.inspect(timeout=60, limit=1).stats().values()))
    print("concurrency:", stats["pool"]["max-concurrency"])
    print("time limit:", outcome(hangs.delay()))
    victim = waiting.pop()
    victim.revoke(terminate=True, signal="SIGKILL")
    print("terminate:", outcome(victim))
    until(lambda: len(active()) == len(waiting))
    print("one process:", len(process | {task["worker_pid"] for task in active()}) == 1)
    print("guilty:", outcome(crashes.delay()))
    print("innocent:", *{outcome(result) for result in waiting})


def solo() -> None:
    results = [exclusive.apply_async(queue=queue) for _ in range(4) for queue in "abc"]
    print(*{outcome(result) for result in results})


def sentry() -> None:
    print(outcome(app.send_task(os.environ["TASK"])))


if __name__ == "__main__":
    globals()[os.environ["SCENARIO"]]()
