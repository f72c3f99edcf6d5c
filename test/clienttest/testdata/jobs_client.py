"""Sends jobs as a forking web server with threads does, and prints what arrives: URL QUEUE."""

import collections
import datetime
import json
import os
import sys
import threading
import time

import pika

from magne_actors import Jobs, SendError

url, queue = sys.argv[1:]
jobs = Jobs(url, queue=queue, timeout=60)


def main() -> None:
    connection = pika.BlockingConnection(pika.URLParameters(url))
    channel = connection.channel()
    channel.queue_declare(queue, durable=True, arguments={"x-expires": 600_000})

    jobs.send("before", "the fork")  # there is a connection that the children must not use
    children = [fork(sends, "process", i, 100) for i in range(4)]
    threads = [threading.Thread(target=sends, args=("thread", i, 50)) for i in range(8)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    seen: dict = {"children": [os.waitpid(child, 0)[1] for child in children]}

    due = time.time() + 0.5
    seen["delayed"] = jobs.options(delay=datetime.timedelta(seconds=0.5), id="later", expires=60).send(
        "nap", 1, how="deep"
    )
    seen["missing"] = [error(queue=queue + ".none"), error(queue=queue + ".none", delay=1)]

    arrived: collections.Counter = collections.Counter()
    last = None
    for method, properties, body in channel.consume(queue, auto_ack=True):
        arrived[properties.message_id] += 1
        if properties.message_id == "later":
            last = json.loads(body)
            seen["early"] = time.time() < due
            seen["headers"] = sorted(name for name in properties.headers if name.startswith("x-magne-"))
        if len(arrived) == 1 + 400 + 400 + 1:
            break
    seen.update(arrived=len(arrived), twice=[id for id, n in arrived.items() if n > 1], last=last)
    channel.cancel()
    channel.queue_delete(queue)
    connection.close()
    print(json.dumps(seen))


def fork(function, *args) -> int:
    child = os.fork()
    if not child:
        try:
            function(*args)
        except BaseException as e:
            print(repr(e), file=sys.stderr)
            os._exit(1)
        os._exit(0)
    return child


def sends(kind: str, number: int, count: int) -> None:
    for i in range(count):
        jobs.send("count", kind, number, i)


def error(**options) -> str:
    try:
        return jobs.options(**options).send("hello")
    except SendError as e:
        return type(e).__name__


main()
