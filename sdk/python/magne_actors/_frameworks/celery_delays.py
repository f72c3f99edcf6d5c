"""Declares the exchanges and queues of Celery's native delayed delivery before any job runs.

With quorum queues, Celery 5.5 and later publishes retries and tasks with an eta to these exchanges,
and RabbitMQ drops them if a binding is missing. Usually magne-actors has recorded the declarations, and
sends them before it subscribes. Otherwise a worker sends them before it reports that it is ready.
"""

from __future__ import annotations

import contextlib
import copy
import importlib.util
import json
import logging
import os
from typing import Any, Dict, List

from magne_actors._app import Unusable
from magne_actors._frameworks import declarations

Topology = Dict[str, List[Dict[str, Any]]]

_log = logging.getLogger("celery.worker")
_PREFIX = "celery_delayed_"
_ENTRY = "celery_delayed_27"  # the exchange to which Celery publishes
_CONNECT_TIMEOUT = 10  # seconds; a start that fails tells status the reason, and one that waits does not


def record(app: Any) -> Topology:
    """Return the declarations that the application's delayed tasks need. The lists are empty if there are none.

    They cover all its queues, because a task can be retried in a queue that this instance does not consume.
    """
    channel = declarations.Recorder()
    queues = _delayed_queues(app)
    if queues:
        from kombu.transport import native_delayed_delivery as native

        native.declare_native_delayed_delivery_exchanges_and_queues(
            channel, app.conf.broker_native_delayed_delivery_queue_type
        )
        for queue in queues:
            queue(channel).declare()
            native.bind_queue_to_native_delayed_delivery_exchange(channel, queue)
    return channel.topology


def _delayed_queues(app: Any) -> List[Any]:
    """Return the queues whose delayed tasks pass through the delay exchanges."""
    if importlib.util.find_spec("celery.utils.quorum_queues") is None:  # before Celery 5.5
        return []
    queues = copy.copy(app.amqp.queues)
    for name in declarations.requested():
        with contextlib.suppress(KeyError):  # task_create_missing_queues is off
            queues[name]  # adds the queue if it is missing
    if not any((queue.queue_arguments or {}).get("x-queue-type") == "quorum" for queue in queues.values()):
        return []
    return [queue for queue in queues.values() if not (queue.auto_delete or queue.exclusive or _is_direct(queue))]


def _is_direct(queue: Any) -> bool:
    """Whether the queue has only direct exchanges. Its delayed tasks then wait in the consumer."""
    exchanges = [queue.exchange] if queue.exchange else [binding.exchange for binding in queue.bindings]
    return all(exchange.type == "direct" for exchange in exchanges)


def ensure(app: Any) -> None:
    """Send the declarations, unless magne-actors does. Raises Unusable if that fails."""
    topology = record(app)
    declared = json.loads(os.environ.get("MAGNE_CELERY_DELAYS", "[]"))
    if all(queue["Name"] in declared for queue in topology["Queues"]):
        return

    def unreachable(error: Exception, _: float) -> None:
        _log.warning("the worker waits for the broker, to declare Celery's delay exchanges: %s", error)

    try:
        with app.connection_for_write() as connection:
            connection.ensure_connection(unreachable, interval_start=1, interval_max=2, timeout=_CONNECT_TIMEOUT)
            _send(connection, topology)
    except Unusable:
        raise
    except Exception as e:
        raise Unusable(
            f"Celery's delay exchanges cannot be declared, so retries would be lost: {e}",
            "the application's broker must be reachable, and its user needs the configure, write and read "
            "permissions for celery_delayed_.* and for the application's queues and exchanges",
        ) from None


def _send(connection: Any, topology: Topology) -> None:
    """Send each declaration. Existing objects are used as they are.

    magne-actors applies the same rules in broker/amqp/apply_celery.go.
    """
    from amqp.exceptions import AccessRefused, NotFound, PreconditionFailed

    channel = connection.channel()
    refusals: Dict[bool, Exception] = {}  # the first one for the delay exchanges, and the first one for anything else
    are_foreign = False  # whether this user may not declare the delay exchanges
    # The exchanges of the queues that this instance consumes.
    consumed = {b["Exchange"] for b in topology["Bindings"] if b.get("Queue") in declarations.requested()}
    for method, arguments in declarations.calls(topology):
        name = arguments.get("queue") or arguments.get("destination") or arguments["exchange"]
        is_delay = name.startswith(_PREFIX)
        try:
            getattr(channel, method)(**arguments)
            continue
        except PreconditionFailed as e:  # if the arguments are invalid instead, the object's binding fails
            if is_delay and "queue limit" in str(e):
                raise Unusable(
                    f"Celery's delay queues cannot be declared, so retries would be lost: {e}",
                    "Celery needs 28 delay queues: raise the limit on queues (max-queues), or delete other queues",
                ) from None
        except AccessRefused as e:
            are_foreign = are_foreign or (is_delay and method == "exchange_declare")
            is_needed = is_delay or (name in consumed and arguments.get("source", "").startswith(_PREFIX))
            if is_needed and method.endswith("_bind") and not are_foreign:
                raise  # this user has declared them, so nothing suggests that somebody else has bound them
            refusals.setdefault(is_delay, e)
        except NotFound as e:
            if is_delay or arguments.get("queue") in declarations.requested():
                raise refusals.get(is_delay, e) from None
            refusals.setdefault(is_delay, e)
        channel = connection.channel()
    if True in refusals:
        with contextlib.suppress(AccessRefused):  # some versions of RabbitMQ refuse the check too
            channel.exchange_declare(_ENTRY, "topic", passive=True)
    for refusal in refusals.values():
        _log.warning(
            "a declaration for Celery's delayed delivery was refused, so the retries that need it are lost "
            "unless somebody else has sent it: %s",
            refusal,
        )
