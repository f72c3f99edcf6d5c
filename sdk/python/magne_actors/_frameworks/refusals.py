"""Finds what a Celery application asks of its worker that magne-actors cannot do."""

from __future__ import annotations

import argparse
import os
from typing import Any, Iterator, List, Tuple

from celery.app.defaults import DEFAULTS
from celery.app.task import Task
from celery.utils.imports import load_extension_class_names, symbol_by_name
from celery.utils.nodenames import node_format
from celery.utils.time import rate
from kombu.common import Broadcast

from magne_actors._frameworks import bootsteps, statedb


def changed_settings(app: Any) -> List[str]:
    """Return the worker_* settings that differ from their defaults. magne-actors has the table of what it does about
    each.
    """
    return [
        name
        for name, usual in sorted(DEFAULTS.items())
        if name.startswith("worker_") and (app.conf.get(name) or None) != (usual or None)
    ]


def with_own_strategy(app: Any) -> List[Any]:
    """Return the tasks that handle their messages themselves in Celery's main process, such as those of celery-batches."""
    return [
        task
        for task in app.tasks.values()
        if task.Strategy != Task.Strategy or task.start_strategy.__func__ is not Task.start_strategy
    ]


def _queue_of(app: Any, task: Any) -> str:
    try:
        route = app.amqp.router.lookup_route(task.name, (), {}, {}, task) or {}
    except Exception:  # a router function may need the task's arguments
        route = {}
    queue = getattr(task, "queue", None) or route.get("queue") or app.conf.task_default_queue
    return str(getattr(queue, "name", queue))


def strategies(app: Any) -> Iterator[Tuple[str, str]]:
    """Yield the tasks with a strategy of their own that are routed to a queue of this worker, with advice."""
    for task in with_own_strategy(app):
        if _queue_of(app, task) in app.amqp.queues.consume_from:
            yield (
                f"the task {task.name} has a Strategy of its own, and would be called with the wrong arguments",
                "route it to a separate queue that `celery worker` consumes, and leave that queue out with -X",
            )


def temporary_queues(app: Any) -> Iterator[Tuple[str, str]]:
    """Yield the queues of this worker that the broker deletes with their consumer, with advice."""
    for queue in app.amqp.queues.consume_from.values():
        if queue.auto_delete or queue.exclusive:
            name = queue.alias or queue.name
            if isinstance(queue, Broadcast):
                kind = "a Broadcast queue"
            elif queue.exclusive:
                kind = "exclusive"
            else:
                kind = "declared with auto_delete"
            yield (
                f"the queue {name} is {kind}, so the broker would delete it with its jobs whenever magne-actors reconnects or replaces its consumer",
                f"make it an ordinary queue, or leave it out with -X {name} and let `celery worker -Q {name}` consume it",
            )


def _writable(path: str) -> bool:
    return not os.path.isdir(path) and os.access(
        path if os.path.exists(path) else os.path.dirname(path) or ".", os.W_OK
    )


def refusals(app: Any, args: argparse.Namespace) -> Iterator[Tuple[str, str]]:
    """Yield what keeps the worker from starting, and what to do about it."""
    yield from args.user_refusals
    yield from strategies(app)
    yield from temporary_queues(app)
    yield from bootsteps.unsupported(app)
    for task in app.tasks.values():
        try:
            float(rate(task.rate_limit))
        except (KeyError, ValueError, TypeError):
            yield f"the rate_limit {task.rate_limit!r} of {task.name} is not valid", "write it as 10/s, 10/m or 10/h"
    if args.beat:
        name = args.scheduler or app.conf.beat_scheduler
        try:
            symbol_by_name(name, aliases=dict(load_extension_class_names("celery.beat_schedulers")))
        except Exception as e:
            yield (
                f"the scheduler {name} cannot be imported ({type(e).__name__}: {e})",
                "correct --scheduler or beat_scheduler, or install its package",
            )
    if args.logfile:
        path = node_format(args.logfile, args.hostname)
        if not _writable(path):
            yield (
                f"the log file {path} cannot be written",
                "create its directory, and let the worker's user write to it",
            )
    path = statedb.path(app, args)
    if path and not _writable(path):
        yield (
            f"the file {path} for --statedb or worker_state_db cannot be written",
            "create its directory, and let the worker's user write to it",
        )
