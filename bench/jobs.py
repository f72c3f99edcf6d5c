"""Compares the time of Jobs.send with a confirmed pika publish, in ms. Arguments: URL COUNT."""

import json
import statistics
import sys
import time

import pika

from magne_actors import Jobs

url, count = sys.argv[1], int(sys.argv[2])
channel = pika.BlockingConnection(pika.URLParameters(url)).channel()
queue = f"bench-jobs-{time.time_ns()}"
channel.queue_declare(queue, durable=True, arguments={"x-queue-type": "quorum", "x-expires": 60_000})
channel.confirm_delivery()
jobs = Jobs(url, queue=queue)
durable = pika.BasicProperties(delivery_mode=2)
sends = {
    "library_ms": lambda: channel.basic_publish("", queue, b'{"task":"t","args":["x"]}', durable, mandatory=True),
    "jobs_ms": lambda: jobs.send("t", "x"),
}
took: dict[str, list[float]] = {name: [] for name in sends}
for i in range(count):
    for name, send in sends.items():
        begin = time.perf_counter()
        send()
        took[name].append(1000 * (time.perf_counter() - begin))
medians = {name: statistics.median(times[count // 10 :]) for name, times in took.items()}
print(json.dumps({**medians, "ratio": medians["jobs_ms"] / medians["library_ms"]}))
