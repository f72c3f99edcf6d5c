"""Collects the facts about an application with which magne-actors answers Celery's remote control commands."""

from __future__ import annotations

import json
from typing import Any, Dict

from celery.utils.serialization import jsonify
from kombu.utils.encoding import safe_repr

from magne_actors import _companion

_SHOWN = (  # attributes of a task that `celery inspect registered` may be asked for
    "name exchange routing_key queue rate_limit serializer priority expires max_retries default_retry_delay time_limit soft_time_limit "
    "acks_late acks_on_failure_or_timeout reject_on_worker_lost ignore_result store_errors_even_if_ignored track_started"
).split()


def describe(app: Any, node: str, events: bool) -> Dict[str, Any]:
    def settings(defaults: bool) -> Any:
        table = app.conf.table(with_defaults=defaults)  # without passwords
        plain = jsonify(table, keyfilter=lambda k: isinstance(k, str) and not k.startswith("__"), unknown_type_filter=safe_repr)
        return json.loads(json.dumps(plain), parse_constant=str)  # JSON has no Infinity

    mailbox = app.control.mailbox.get_queue(node)  # as this version of Celery would declare it
    return {
        "node": node,
        "events": events or bool(app.conf.worker_send_task_events),
        "serializer": app.conf.task_serializer,
        "commands": _companion.commands(),
        "marks_revoked": _companion.marks_revoked(app),
        "companion": _companion.needed(app),
        "queue_ttl": app.conf.control_queue_ttl,
        "queue_expires": app.conf.control_queue_expires,
        "queue_durable": bool(mailbox.durable),
        "queue_exclusive": bool(mailbox.exclusive),
        "conf": settings(False),
        "all_conf": settings(True),
        "report": app.bugreport(),
        "tasks": {name: {a: str(getattr(task, a)) for a in _SHOWN if getattr(task, a, None) is not None} for name, task in app.tasks.items()},
        "queues": [dict(q.as_dict(recurse=True)) for q in app.amqp.queues.consume_from.values()],
    }
