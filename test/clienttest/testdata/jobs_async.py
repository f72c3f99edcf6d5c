"""Sends from asyncio and in batches, and prints what the broker has received: URL QUEUE COUNT.

COUNT delayed jobs are sent at once with asend, and again with send_many.
"""

import asyncio
import concurrent.futures
import contextlib
import datetime
import json
import sys
import threading

import pika

from magne_actors import Jobs, PartlySent, Unroutable, job

url, queue, count = sys.argv[1], sys.argv[2], int(sys.argv[3])
jobs = Jobs(url, queue=queue, timeout=60)
connection = pika.BlockingConnection(pika.URLParameters(url + "?heartbeat=0"))
channel = connection.channel()
channel.queue_declare(queue, durable=True, arguments={"x-expires": 600_000})


def receive(n):
    messages = []
    for _, properties, body in channel.consume(queue, auto_ack=True):
        messages.append((properties, json.loads(body)))
        if len(messages) == n:
            return messages


async def delayed():
    ids = await asyncio.gather(*(jobs.options(delay=0.2).asend("remind", i) for i in range(count)))
    soon = datetime.datetime.now(datetime.timezone.utc) + datetime.timedelta(seconds=1)
    ids += jobs.options(delay=0.2).send_many("remind", [(i,) for i in range(count)])
    ids += await jobs.options(at=soon).asend_many("remind", [(0,)])
    return sorted(ids) == sorted(message["id"] for _, message in receive(len(ids)))


async def calls():
    """A send succeeds while 1,000 calls wait for their replies and asyncio has no free thread."""
    loop, finished = asyncio.get_running_loop(), threading.Event()
    loop.set_default_executor(concurrent.futures.ThreadPoolExecutor(1))
    await jobs.asend("connect")
    busy = loop.run_in_executor(None, finished.wait)
    try:
        waiting = [asyncio.ensure_future(jobs.options(wait=120).acall("double", i)) for i in range(1000)]
        await asyncio.sleep(0)
        await jobs.options(headers={"tenant": "acme"}).asend("meanwhile")
        await jobs.asend_many("meanwhile", [()])
        seen = {"replies before": sum(call.done() for call in waiting)}
        for properties, message in receive(1003):
            if properties.reply_to:
                reply = json.dumps({"state": "done", "result": 2 * message["args"][0]})
                channel.basic_publish(
                    "", properties.reply_to, reply, pika.BasicProperties(correlation_id=properties.correlation_id)
                )
            elif "headers" in message:
                seen["headers"] = message["headers"]
        return {**seen, "own replies": await asyncio.gather(*waiting) == list(range(0, 2000, 2))}
    finally:
        finished.set()
        await busy


def partly():
    missing = queue + ".none"
    with contextlib.suppress(Unroutable):  # nothing is left to publish
        return jobs.options(queue=missing, delay=1).send("alone")
    try:
        jobs.send_many(
            [
                job("a").options(id="a"),
                job("b").options(queue=missing),
                job("c").options(queue=missing, delay=1),
                job("d").options(id="d"),
            ]
        )
    except PartlySent as e:
        return [result if isinstance(result, str) else type(result).__name__ for result in e.results] + [
            message["id"] for _, message in receive(2)
        ]


seen = {"delayed": asyncio.run(delayed()), "calls": asyncio.run(calls()), "partly": partly()}
channel.cancel()
channel.queue_delete(queue)
connection.close()
print(json.dumps(seen))
