"""Runs the bootsteps that a Celery application has added to its worker and its consumer.

The steps are created before the workers are forked, so signal handlers that they connect are in every
process. They are started and stopped in the companion.
"""

from __future__ import annotations

import logging
from typing import Any, Iterator, List, Tuple

from celery.bootsteps import ConsumerStep
from kombu.utils.imports import symbol_by_name

_log = logging.getLogger("celery.bootsteps")
# Celery's own steps that a step may require, usually to be started after them.
_PROVIDED = {"Timer", "Pool", "Consumer", "Beat", "Connection", "Tasks", "Heart", "Events", "Control", "Mingle"}


def _is_celerys(step: Any) -> bool:
    return bool(step.__module__.startswith("celery.worker."))


def _required(step: Any) -> List[Any]:
    return [symbol_by_name(name) for name in step.requires]


def classes(app: Any) -> List[Any]:
    """Return the application's steps, each after those that it requires."""
    ordered: List[Any] = []
    seen = set()

    def add(step: Any) -> None:
        if step not in seen and not _is_celerys(step):
            seen.add(step)
            for other in _required(step):
                add(other)
            ordered.append(step)

    for blueprint in "worker", "consumer":
        for step in sorted(map(symbol_by_name, app.steps[blueprint]), key=lambda step: (step.last, step.name)):
            add(step)
    return ordered


def unsupported(app: Any) -> Iterator[Tuple[str, str]]:
    """Yield each step that needs more of Celery's main process than the companion has, with advice."""
    for step in classes(app):
        missing = [
            other.__name__ for other in _required(step) if _is_celerys(other) and other.__name__ not in _PROVIDED
        ]
        if issubclass(step, ConsumerStep):
            yield (
                f"the bootstep {step.__name__} consumes messages itself",
                "run its consumer as a program of its own, with kombu's ConsumerMixin",
            )
        elif missing:
            yield (
                f"the bootstep {step.__name__} requires Celery's {missing[0]}, which does not run here",
                "remove it, or let it use worker.timer or a thread",
            )


def create(instance: Any) -> None:
    """Create the steps. Those that can be started add themselves to instance.steps."""
    # Keep them all: a signal has only a weak reference to its handler, which may be a method of a step.
    instance.all_steps = [each(instance, **instance.options) for each in classes(instance.app)]
    for step in instance.all_steps:
        step.include(instance)


def start(instance: Any) -> None:
    _call(instance, "start", instance.steps)


def stop(instance: Any) -> None:
    _call(instance, "close", instance.steps)
    for method in "stop", "shutdown":
        _call(instance, method, instance.steps[::-1])


def _call(instance: Any, method: str, steps: List[Any]) -> None:
    for step in steps:
        try:
            getattr(step, method, lambda _: None)(instance)
        except Exception:
            _log.exception("%s of the bootstep %s has failed", method, step.alias)
