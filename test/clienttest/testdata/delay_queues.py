"""Prints the delay queues that the Python client would declare, and where it would publish."""

import json
import sys

from magne_actors._amqp import delay_queues

lines = []


class Channel:
    def exchange_declare(self, exchange, kind, durable=False, arguments=None):
        lines.append(["exchange", exchange, kind, durable, arguments or {}])

    def queue_declare(self, queue, durable=False, arguments=None):
        lines.append(["queue", queue, durable, arguments or {}])

    def queue_bind(self, queue, exchange, key):
        lines.append(["binding", exchange, key, queue])

    def exchange_bind(self, destination, source, routing_key, callback=None):
        lines.append(["binding", source, routing_key, destination])


Channel().queue_declare(**delay_queues.undelivered_queue({"product": "RabbitMQ"}))
delay_queues.declare(delay_queues.levels(float(sys.argv[1])), Channel(), print)
routes = [delay_queues.route(seconds, "a.queue") for seconds in json.loads(sys.argv[2])]
print(json.dumps({"topology": lines, "routes": routes, "exit": delay_queues.exit("a.queue")["routing_key"]}))
