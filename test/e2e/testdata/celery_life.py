"""A Celery application that accepts only pickle and handles the worker signals. As a program, it sends jobs."""

import os

from celery import Celery, signals
from celery.worker.control import inspect_command

os.environ["C_FORCE_ROOT"] = "1"
app = Celery("celery_life", backend="rpc://")
app.conf.update(task_serializer="pickle", result_serializer="pickle", accept_content=["pickle"])


def note(name):
    with open(os.environ["NOTES"], "a") as file:
        file.write(name + "\n")


for name in "worker_ready", "worker_shutting_down", "worker_shutdown":
    getattr(signals, name).connect(lambda name=name, **_: note(name), weak=False)


@app.task(name="pid")
def pid():
    return os.getpid()


@inspect_command()
def twice(state, n):
    return 2 * n


if __name__ == "__main__":
    results = [pid.delay() for _ in range(4)]
    print(len({result.get(timeout=60) for result in results}), "processes")
    print(*app.control.broadcast("twice", {"n": 4}, reply=True, limit=1, timeout=60)[0].values())
    print(*app.control.ping(limit=1, timeout=60)[0].values())
