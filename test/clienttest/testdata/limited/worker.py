"""Its tasks call the API of TestRateLimited."""

import json
import os
import urllib.error
import urllib.request

from magne_actors import RateLimited, Worker, current

worker = Worker(concurrency=4)


def call(key, attempt):
    try:
        urllib.request.urlopen(os.environ["API"], json.dumps({"args": [key], "attempt": attempt}).encode()).close()
    except urllib.error.HTTPError as e:
        raise RateLimited("429", after=e.headers["Retry-After"])


@worker.task(max_running=1, per="arg:0")
def plain(key):
    call(key, current().attempt)


@worker.task(max_running=1, per="arg:0", durable=True)
def steps(key):
    t = current()
    t.step("ask", call, key, t.attempt)


worker.run()
