"""Sends jobs one after another, and prints whether any of them bypassed pika's I/O loop: URL QUEUE."""

import json
import sys

import pika

from magne_actors import Jobs
from magne_actors._amqp.direct_socket import DirectSocket

url, queue = sys.argv[1:]


def record_results(name: str) -> list:
    method = getattr(DirectSocket, name)
    results = []

    def recording(*args):
        results.append(method(*args))
        return results[-1]

    setattr(DirectSocket, name, recording)
    return results


def main() -> None:
    connection = pika.BlockingConnection(pika.URLParameters(url))
    channel = connection.channel()
    channel.queue_declare(queue, durable=True, arguments={"x-expires": 600_000})
    unwritten = record_results("write")
    acks = record_results("take_ack")
    jobs = Jobs(url, queue=queue, timeout=60)
    for i in range(20):
        jobs.send("count", i)
    arrived = channel.queue_delete(queue).method.message_count
    connection.close()
    print(json.dumps({"written": b"" in unwritten, "confirmed": True in acks, "arrived": arrived}))


main()
