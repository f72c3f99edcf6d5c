"""A worker whose results the clients want."""

import time

from magne_actors import Discard, Worker

worker = Worker()


@worker.task
def add(a, b):
    return {"sum": a + b}


@worker.task
def refuse():
    raise Discard("no width")


@worker.task
def nap():
    time.sleep(0.5)


worker.run()
