"""The timeout of a step.

A coroutine is cancelled. A plain function cannot be interrupted, so it runs in a thread that the step stops waiting for.
"""

from __future__ import annotations

import contextvars
import inspect
import sys
import threading
from typing import TYPE_CHECKING, Any, Callable

from .executor import _outcome, _unpack

if TYPE_CHECKING:
    import concurrent.futures


def _call_with_timeout(name: str, function: Callable[[], Any], seconds: float, blocking: bool) -> Any:
    """Return the function's result, or without blocking a coroutine for it."""
    import concurrent.futures

    expired = TimeoutError(f"the step {name!r} has reached its timeout of {seconds:g} s")
    if not blocking:
        return _await_with_timeout(function, seconds, expired)
    outcome = _start_thread(function)
    if not concurrent.futures.wait([outcome], seconds).done:
        raise expired
    return _unpack(outcome.result())


async def _await_with_timeout(function: Callable[[], Any], seconds: float, expired: Exception) -> Any:
    import asyncio

    async def call() -> Any:
        is_async = inspect.iscoroutinefunction(function)
        result = function() if is_async else _unpack(await asyncio.wrap_future(_start_thread(function)))
        while inspect.isawaitable(result):
            result = await result
        return result

    attempt = asyncio.ensure_future(_outcome(call()))
    try:
        done, _ = await asyncio.wait([attempt], timeout=seconds)
    finally:
        if attempt.cancel():
            # Its cleanup comes before a retry or a compensation, unless that hangs too.
            await asyncio.wait([attempt], timeout=seconds)
    if not done:
        raise expired
    return _unpack(attempt.result())


def _start_thread(function: Callable[[], Any]) -> concurrent.futures.Future[Any]:
    """A thread of a pool would keep the process from exiting while the function hangs."""
    import concurrent.futures

    outcome: concurrent.futures.Future[Any] = concurrent.futures.Future()
    outcome.set_running_or_notify_cancel()

    def call() -> None:
        try:
            outcome.set_result((function(), None))
        except BaseException as e:
            outcome.set_result((None, e))
        if "django.db" in sys.modules and sys.modules["django.conf"].settings.configured:
            sys.modules["django.db"].connections.close_all()

    threading.Thread(target=contextvars.copy_context().run, args=(call,), name="step", daemon=True).start()
    return outcome
