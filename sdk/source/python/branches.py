"""Finds out what the branches of an async task are waiting for.

asyncio has no public way to ask that, so this module reads a few of its attributes and local variables.
A future that it does not recognize counts as busy, which only delays the suspension of the job.
It also lets a durable run delay the failure of asyncio.gather.
"""

from __future__ import annotations

import contextvars
from typing import TYPE_CHECKING, Any, Callable, Collection, Dict, Optional, Tuple

if TYPE_CHECKING:
    import asyncio

_RACE, _GROUP = "race", "group"

# Set in a durable task. It gets a gather and its error, and returns whether it has taken over the reporting of that error.
_hold_failure: contextvars.ContextVar[Optional[Callable[[Any, BaseException], bool]]] = contextvars.ContextVar("magne_hold_failure", default=None)


def _watch_gather() -> None:
    """Change the future that asyncio.gather returns. Replacing the function would miss `from asyncio import gather`."""
    gathering = getattr(asyncio.tasks, "_GatheringFuture")
    if "set_exception" in vars(gathering):
        return

    def set_exception(gather: Any, error: BaseException) -> None:
        hold = _hold_failure.get()
        if hold is None or not hold(gather, error):
            asyncio.Future.set_exception(gather, error)

    gathering.set_exception = set_exception


def _first_error(gather: Any, default: BaseException) -> BaseException:
    """Choose among the errors of ended branches by position, which is the same in every run."""
    errors = [child.exception() for child in gather._children if not child.cancelled()]
    return next((error for error in errors if error is not None), default)


def _awaited(future: Any) -> Tuple[Collection[Any], str]:
    """Return the futures that a task or a gather is waiting for, and _RACE or _GROUP if they are combined that way."""
    if not isinstance(future, asyncio.Task):
        return getattr(future, "_children", ()), ""
    waiter = getattr(future, "_fut_waiter", None)
    if waiter is None or waiter.done():
        return (), ""
    coroutine: Any = future.get_coro()
    while hasattr(getattr(coroutine, "cr_await", None), "cr_frame"):
        coroutine = coroutine.cr_await
    frame = getattr(coroutine, "cr_frame", None)
    if frame is not None and frame.f_globals.get("__name__") in ("asyncio.tasks", "asyncio.taskgroups"):
        names = frame.f_locals
        if "fs" in names:
            return names["fs"], _RACE if names.get("return_when") == asyncio.FIRST_COMPLETED else ""
        if hasattr(names.get("self"), "_tasks"):
            return names["self"]._tasks, _GROUP
        if asyncio.isfuture(names.get("fut")):
            return [names["fut"]], ""
    return [waiter], ""


def _only_waits(future: Any, open_waits: Collection[Any]) -> bool:
    """Whether a future cannot continue before one of the open waits is over."""
    if future in open_waits:
        return True
    branches = [branch for branch in _awaited(future)[0] if not branch.done()]
    return bool(branches) and all(_only_waits(branch, open_waits) for branch in branches)


def _find_branches(future: Any, how: str, found: Dict[Any, str], parents: Dict[Any, Any]) -> None:
    """Add the tasks that a future is waiting for, each with how it is combined with others. parents gets what waits for each future."""
    branches, inner = _awaited(future)
    for branch in branches:
        combined = how if how == _RACE else inner or how
        if isinstance(branch, asyncio.Task):
            found[branch] = combined
        parents[branch] = future
        _find_branches(branch, combined, found, parents)


def _branches_of(future: Any) -> Collection[Any]:
    """Return the tasks that a future is waiting for, directly or through other tasks."""
    found: Dict[Any, str] = {}
    _find_branches(future, "", found, {})
    return found
