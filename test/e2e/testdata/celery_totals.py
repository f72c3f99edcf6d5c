"""A Celery application. As a program, it sends tasks and prints the totals of `inspect stats`."""

import json
import os
import sys
import time

from celery import Celery
from celery.result import ResultSet

app = Celery("celery_totals", broker=os.environ["AMQP_URL"], backend="rpc://")


@app.task(name="nap")
def nap(seconds):
    time.sleep(seconds)


def main(count):
    # With a backlog, short tasks are queued at the worker processes, and those behind a long task are taken back.
    app.control.cancel_consumer("celery", reply=True, timeout=30, limit=1)
    results = [nap.delay(0.1 if i % 100 == 99 else 0) for i in range(count)]
    app.control.add_consumer("celery")
    ResultSet(results).join_native(timeout=60)
    (stats,) = app.control.inspect(timeout=30, limit=1).stats().values()
    print(json.dumps(stats["total"]))


if __name__ == "__main__":
    main(int(sys.argv[1]))
