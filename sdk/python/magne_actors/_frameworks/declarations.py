"""Records how a framework declares its queues, exchanges and bindings.

The framework's own code runs against a channel that only takes notes. magne-actors sends the same
declarations on its own connection whenever it subscribes, so they are repeated after a broker restart
or a deleted queue even while every worker is busy.
"""

from __future__ import annotations

import json
import os
from types import SimpleNamespace
from typing import Any, Dict, Iterator, List, Optional, Tuple

Arguments = Optional[Dict[str, Any]]


def requested() -> List[str]:
    """Return the queues that magne-actors has for this application, or nothing.

    The application's settings need not name them.
    """
    names: List[str] = json.loads(os.environ.get("MAGNE_QUEUES", "[]"))
    return names


def calls(topology: Dict[str, List[Dict[str, Any]]]) -> Iterator[Tuple[str, Dict[str, Any]]]:
    """Yield the methods of kombu's channel, with their arguments, that send what a Recorder has noted."""
    for x in topology["Exchanges"]:
        yield "exchange_declare", {"exchange": x["Name"], "type": x["Kind"], **_properties(x)}
    for q in topology["Queues"]:
        yield "queue_declare", {"queue": q["Name"], **_properties(q)}
    for b in topology["Bindings"]:
        route = {"routing_key": b["Key"], "arguments": b["Args"]}
        if "Queue" in b:
            yield "queue_bind", {"queue": b["Queue"], "exchange": b["Exchange"], **route}
        else:
            yield "exchange_bind", {"destination": b["ToExchange"], "source": b["Exchange"], **route}


def _properties(note: Dict[str, Any]) -> Dict[str, Any]:
    return {"durable": note["Durable"], "auto_delete": note["AutoDelete"], "arguments": note["Args"]}


def _plain(value: Any) -> Any:
    """Convert bytes and enums, recursively, to the values that the AMQP libraries would send."""
    if isinstance(value, dict):
        return {_plain(key): _plain(item) for key, item in value.items()}
    if isinstance(value, (list, tuple)):
        return [_plain(item) for item in value]
    return value.decode() if isinstance(value, bytes) else getattr(value, "value", value)


class Recorder:
    """Stands in for a channel of pika or kombu, and for pika's connection.

    The keys of its notes are those of broker.Topology.
    """

    is_open = True

    def __init__(self) -> None:
        self.topology: Dict[str, List[Dict[str, Any]]] = {"Exchanges": [], "Queues": [], "Bindings": []}

    def describe(self, queue: str) -> Dict[str, Any]:
        return {"name": queue, "topology": self.topology}

    def _note(self, kind: str, arguments: Arguments, **fields: Any) -> None:
        entry = _plain({**fields, "Args": arguments or {}})
        if entry not in self.topology[kind]:
            self.topology[kind].append(entry)

    def exchange_declare(
        self,
        exchange: str,
        exchange_type: Any = "direct",
        passive: bool = False,
        durable: bool = False,
        auto_delete: bool = False,
        internal: bool = False,
        arguments: Arguments = None,
        **kombu: Any,
    ) -> None:
        if not passive:
            kind = kombu.get("type", exchange_type)
            self._note(
                "Exchanges",
                arguments,
                Name=exchange,
                Kind=kind,
                Durable=bool(durable),
                AutoDelete=bool(auto_delete),
                Internal=bool(internal),
            )

    def queue_declare(
        self,
        queue: str,
        passive: bool = False,
        durable: bool = False,
        exclusive: bool = False,
        auto_delete: bool = False,
        arguments: Arguments = None,
        **_: Any,
    ) -> Any:
        if not passive:
            self._note(
                "Queues",
                arguments,
                Name=queue,
                Durable=bool(durable),
                Exclusive=bool(exclusive),
                AutoDelete=bool(auto_delete),
            )
        return _Declared((queue, 0, 0))

    def queue_bind(
        self, queue: str, exchange: str, routing_key: Optional[str] = None, arguments: Arguments = None, **_: Any
    ) -> None:
        if exchange:  # every queue is bound to the default exchange already
            self._note(
                "Bindings", arguments, Queue=queue, Exchange=exchange, Key=queue if routing_key is None else routing_key
            )

    def exchange_bind(
        self, destination: str, source: str, routing_key: str = "", arguments: Arguments = None, **_: Any
    ) -> None:
        self._note("Bindings", arguments, ToExchange=destination, Exchange=source, Key=routing_key)

    def prepare_queue_arguments(self, arguments: Arguments, **limits: Any) -> Any:
        from kombu.transport.base import to_rabbitmq_queue_arguments

        return to_rabbitmq_queue_arguments(arguments, **limits)

    def channel(self) -> Recorder:
        return self

    def close(self) -> None:
        pass


class _Declared(tuple[str, int, int]):
    """The broker's reply to a queue declaration: a tuple for kombu, and a frame for pika."""

    @property
    def method(self) -> Any:
        return SimpleNamespace(queue=self[0], message_count=0, consumer_count=0)
