"""Sends jobs to RabbitMQ. The argument is `many SIZE` for Jobs.send_many, `one` for Jobs.send, or `pika`."""

import json
import os
import signal
import sys
from typing import Callable

import pika

from magne_actors import Jobs

import tally

Calls = list[tuple[int, float, str]]
url, queue, n = os.environ["BENCH_URL"], os.environ["BENCH_QUEUE"], int(os.environ["BENCH_N"])


def send_all(size: int, send: Callable[[Calls], object]) -> None:
    """Calls send with the arguments of `size` jobs at a time, and records them when it has returned."""
    for first in range(0, n, size):
        calls: Calls = [(index, 0, "abcdefghijklmnop") for index in range(first, min(first + size, n))]
        send(calls)
        for args in calls:
            tally.chore(*args)
    signal.pause()  # stay alive until the benchmark has read this process's CPU time


if sys.argv[1] == "pika":
    channel = pika.BlockingConnection(pika.URLParameters(url)).channel()
    channel.confirm_delivery()
    persistent = pika.BasicProperties(delivery_mode=2)
    send_all(
        1,
        lambda calls: channel.basic_publish(
            "", queue, json.dumps({"task": "chore", "args": calls[0]}), persistent, mandatory=True
        ),
    )
jobs = Jobs(url, queue=queue)
if sys.argv[1] == "one":
    send_all(1, lambda calls: jobs.send("chore", *calls[0]))
send_all(int(sys.argv[2]), lambda calls: jobs.send_many("chore", calls))
