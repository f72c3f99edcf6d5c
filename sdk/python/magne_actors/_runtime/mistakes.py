"""Explains mistakes that Python would report late, or without saying what to write."""

from __future__ import annotations

import inspect
import os
import sys
import threading
from types import CodeType
from typing import Any, Callable, Iterator, List, Mapping, NoReturn

from .constants import _HOOK
from .policies import _signature
from .tasks import _Task


def _hook_mistakes(tasks: Mapping[str, _Task]) -> Iterator[str]:
    """Describe each failure hook that cannot take the arguments of its task's jobs."""
    for name, task in tasks.items():
        hook = tasks.get(name + _HOOK)
        if hook is None:
            continue
        try:
            wanted = _signature(task.function)
            has = _signature(hook.function)
        except ValueError:
            continue
        every = list(wanted.parameters.values())
        if any(p.kind in (p.VAR_POSITIONAL, p.VAR_KEYWORD) for p in every):
            continue
        if not (_accepts(has, every) and _accepts(has, [p for p in every if p.default is p.empty])):
            yield (
                f"the failure hook of the task {name} has the parameters ({', '.join(has.parameters)}), but gets the arguments of the failed job, "
                f"({', '.join(wanted.parameters)}): give it the same parameters, and read the error from current().failure"
            )


def _accepts(signature: inspect.Signature, given: List[inspect.Parameter]) -> bool:
    """Report whether a function can be called with values for these parameters, either by position or by name."""
    for positional in (
        [p for p in given if p.kind is not p.KEYWORD_ONLY],
        [p for p in given if p.kind is p.POSITIONAL_ONLY],
    ):
        try:
            signature.bind(*positional, **{p.name: None for p in given[len(positional) :]})
            return True
        except TypeError:
            pass
    return False


def _explain_celery_calls(function: Callable[..., Any]) -> None:
    """Give a task's function the methods with which Celery sends a job, as methods that say what to write instead."""

    def explain(*_: Any, **__: Any) -> NoReturn:
        name = function.__name__
        raise AttributeError(
            f"a task is a plain function: send a job with jobs.send({name}, ...), or with jobs.options(delay=SECONDS).send({name}, ...)"
        )

    if inspect.isfunction(function):
        for method in ("delay", "apply_async"):
            vars(function).setdefault(method, explain)


def _creator() -> CodeType:
    """Return the code that is creating a Worker."""
    frame = sys._getframe(1)
    while frame.f_code.co_name == "__init__" and frame.f_back is not None:
        frame = frame.f_back
    return frame.f_code


def _is_loading(creator: CodeType) -> bool:
    """Return whether the caller of Worker.schedule may be defining the worker, and is not handling a request."""
    if "MAGNE_DESCRIBE" in os.environ or "MAGNE_SLOT" in os.environ:
        return True
    frame: Any = sys._getframe(2)
    if frame.f_globals.get("__name__") == "__main__" and frame.f_code.co_name in ("<module>", "main"):
        return True
    while frame is not None:
        if frame.f_code.co_name == "<module>" and frame.f_globals.get("__name__") != "__main__":
            return True
        if frame.f_code is creator and creator.co_name != "<module>":  # a factory, or the fixture of a test
            return True
        frame = frame.f_back
    return False


def _is_handling_request() -> bool:
    """Return whether the caller runs where servers handle requests: in a thread, on an event loop, or under WSGI."""
    asyncio = sys.modules.get("asyncio")
    if threading.current_thread() is not threading.main_thread() or asyncio and asyncio._get_running_loop():
        return True
    frame: Any = sys._getframe(1)
    while frame is not None and "start_response" not in frame.f_code.co_varnames:
        frame = frame.f_back
    return frame is not None
