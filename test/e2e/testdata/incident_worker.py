"""A worker with one task for each kind of incident."""
import os
import signal
import time

from magne_worker import Retry, Worker

worker = Worker()


@worker.task
def quick(*args):
    time.sleep(0.01)


@worker.task
def nap(seconds):
    time.sleep(seconds)


@worker.task
def call_service(*args):
    raise ConnectionError("the billing service refuses connections")


@worker.task
def later(*args):
    raise Retry("not yet", after=3600)


@worker.task
def die(*args):
    os.kill(os.getpid(), signal.SIGKILL)


worker.run()
