"""A worker whose tasks return results to the clients that call them."""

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
