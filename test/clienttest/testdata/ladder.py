"""Prints the delay queues that the Python client would declare, and where it would publish."""

import json
import sys

from magne_actors import _ladder

lines = []


class Channel:
    def exchange_declare(self, exchange, kind, durable=False, arguments=None):
        lines.append(["exchange", exchange, kind, durable, arguments or {}])

    def queue_declare(self, queue, durable=False, arguments=None):
        lines.append(["queue", queue, durable, arguments or {}])

    def queue_bind(self, queue, exchange, key):
        lines.append(["binding", exchange, key, queue])

    def exchange_bind(self, to, exchange, key, callback=None):
        lines.append(["binding", exchange, key, to])


_ladder.declare(Channel(), print)
routes = [_ladder.route(seconds, "a.queue") for seconds in json.loads(sys.argv[1])]
print(json.dumps({"ladder": lines, "routes": routes, "exit": _ladder.exit("a.queue")["routing_key"]}))
