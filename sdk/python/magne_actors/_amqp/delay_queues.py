"""The delay queues, in which delayed jobs wait (docs/delays.md).

Names and arguments must match the Go package internal/delayqueue, because a queue's arguments cannot be
changed.
"""

from __future__ import annotations

import math
import uuid
from typing import Any, Callable, Dict, List, Optional, Tuple

_LEVELS = 7
_DELIVER = "magne.v1.deliver"
_UNDELIVERED = "magne.v1.undelivered"
_DEAD = "magne.v1.dead.magne.v1.deliver"


def route(delay: float, queue: str) -> Tuple[str, str]:
    """Return the exchange and routing key that deliver a job to the queue after delay seconds."""
    units = f"{math.ceil(delay * 8):x}"
    return f"magne.v1.delay.{len(units) - 1}", ".".join([*units.zfill(_LEVELS), queue])


def levels(delay: float) -> int:
    """Return how many levels of delay queues a delay needs."""
    return len(f"{max(math.ceil(delay * 8), 1):x}")


def due_binding(level: int) -> Dict[str, str]:
    """Return the binding that routes due jobs out of a level. Repeating it shows whether the level exists."""
    return {
        "destination": _DELIVER,
        "source": f"magne.v1.delay.{level}",
        "routing_key": "*." * (_LEVELS - 1 - level) + "0." * (level + 1) + "#",
    }


def priority(wanted: Optional[int], server: Dict[str, Any]) -> Optional[int]:
    """The priority that a delayed job is published with.

    A quorum queue of RabbitMQ 4.0 to 4.2 keeps priorities above 4 apart and expires only its
    next message, so such a job would hold up all others in its delay queue.
    """
    if (
        wanted
        and server.get("product") == "RabbitMQ"
        and str(server.get("version")).startswith(("4.0.", "4.1.", "4.2."))
    ):
        return min(wanted, 4)
    return wanted


def exit(queue: str) -> Dict[str, str]:
    """Return the binding that routes due jobs from the delay queues to the queue."""
    return {"queue": queue, "exchange": _DELIVER, "routing_key": "*." * _LEVELS + queue}


def spare_queues(server: Dict[str, Any]) -> List[str]:
    """Return names for queues to hold while the delay queues are declared.

    Otherwise one long delay could use up RabbitMQ's limit on queues, and no instance could create its own.
    """
    return [f"magne.v1.room.{uuid.uuid4().hex}" for _ in range(8)] if server.get("product") == "RabbitMQ" else []


def undelivered_queue(server: Dict[str, Any]) -> Dict[str, Any]:
    """Return the declaration of the queue for jobs whose own queue is gone. It must exist before `declare`.

    Without the limit, RabbitMQ 4 would delete a job that has been read 21 times.
    """
    limit = {"x-delivery-limit": 1_000_000} if server.get("product") == "RabbitMQ" else {}
    return {"queue": _DEAD, "durable": True, "arguments": {"x-queue-type": "quorum", **limit}}


def declare(count: int, channel: Any, then: Callable[[Any], None]) -> None:
    """Declare the lowest count levels without waiting. `then` is called after the last declaration.

    A level's exchange follows its queues and all lower levels, so that it accepts no job whose path is incomplete.
    """
    channel.exchange_declare(_UNDELIVERED, "fanout", durable=True)
    channel.queue_bind(_DEAD, _UNDELIVERED, "")
    channel.exchange_declare(_DELIVER, "topic", durable=True, arguments={"alternate-exchange": _UNDELIVERED})
    following = _DELIVER
    for level in range(count):
        exchange = f"magne.v1.delay.{level}"
        for digit in range(1, 16):
            arguments = {
                "x-queue-type": "quorum",
                "x-message-ttl": (digit << 4 * level) * 125,
                "x-dead-letter-exchange": following,
                "x-dead-letter-strategy": "at-least-once",
                "x-overflow": "reject-publish",
                "x-delivery-limit": 1_000_000,
            }
            channel.queue_declare(f"{exchange}.{digit:x}", durable=True, arguments=arguments)
        channel.exchange_declare(exchange, "topic", durable=True)
        # Route to the queue of the first non-zero digit; the higher digits have already been
        # waited for.
        above = "*." * (_LEVELS - 1 - level)
        for lower in range(level, -1, -1):
            for digit in range(1, 16):
                channel.queue_bind(
                    f"magne.v1.delay.{lower}.{digit:x}", exchange, f"{above}{'0.' * (level - lower)}{digit:x}.#"
                )
        following = exchange
        channel.exchange_bind(**due_binding(level), callback=then if level == count - 1 else None)
