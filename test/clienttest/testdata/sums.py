"""A worker whose tasks return results to the clients that call them."""

import os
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
def wait_for(file):
    while not os.path.exists(file):
        time.sleep(0.02)


worker.run()
