"""Lists and counts of jobs (docs/store.md)."""

from __future__ import annotations

import dataclasses
import datetime
from typing import Any, Callable, Dict, List, Optional, Union

from ._runtime.tasks import _key, _registry
from ._status import Record, Status, status_of

Task = Union[str, Callable[..., Any], None]
Since = Union[datetime.datetime, datetime.timedelta, None]

_STATES = ("running", "waiting", "done", "failed", "cancelled", "expired", "dropped")
_LARGEST_PAGE = 1000


@dataclasses.dataclass(frozen=True)
class Page:
    """A part of a list of jobs. next is the value of `after` for the next page, or None on the last one."""

    jobs: List[Status[Any]]
    next: Optional[str] = None


@dataclasses.dataclass(frozen=True)
class Counts:
    """The numbers of jobs of one queue. All but queued come from records, and stop at 100,000."""

    queued: int
    running: int
    waiting: int
    failed: int


def filters(state: Optional[str], task: Task, since: Since, limit: int, **texts: Optional[str]) -> Dict[str, Any]:
    """Validate the arguments of Jobs.list, and convert them to the form that magne-actors reads."""
    if state and state not in _STATES:
        raise ValueError(
            f"state {state!r}: want one of {', '.join(_STATES)}. A queued job that has a record is waiting"
        )
    if type(limit) is not int or not 1 <= limit <= _LARGEST_PAGE:
        raise ValueError(f"limit {limit!r}: want 1 to {_LARGEST_PAGE}")
    if isinstance(since, datetime.timedelta):
        since = datetime.datetime.now(datetime.timezone.utc) - since
    is_aware = isinstance(since, datetime.datetime) and since.utcoffset() is not None
    if since is not None and not is_aware:
        raise ValueError(f"since {since!r}: want a datetime with a time zone, or a timedelta")
    for name, text in texts.items():
        if text is not None and not isinstance(text, str):
            raise TypeError(f"{name}: want a string, got {type(text).__name__}")
    given = {
        **texts,
        "state": state,
        "task": _name_of(task) if callable(task) else task,
        "since": since and since.isoformat(),
        "limit": limit,
    }
    return {name: value for name, value in given.items() if value}


def _name_of(function: Callable[..., Any]) -> str:
    task = _registry.get(_key(function))
    if task is None:
        raise TypeError(f"{function!r} is not a task: pass a function with @worker.task, or a task's name")
    return task.name


def page_of(reply: Record) -> Page:
    return Page([status_of(record, None) for record in reply["jobs"]], reply.get("next"))


def counts_of(reply: Record) -> Counts:
    return Counts(reply["queued"], reply["running"], reply["waiting"], reply["failed"])
