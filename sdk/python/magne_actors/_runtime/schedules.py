"""Validates the options of a schedule, for Worker.schedule and for Jobs.schedule of the package."""

from __future__ import annotations

from typing import Any, Dict, Mapping, Optional, Union

from .aliases import Seconds
from .options import _headers, _period


def _check_schedule_args(args: Any) -> None:
    if not isinstance(args, (list, tuple)):
        raise TypeError(f"args {args!r}: want a list")


def _schedule_json(
    job: Mapping[str, Any],
    *,
    cron: Optional[str],
    timezone: Optional[str],
    every: Union[Seconds, str, None],
    jitter: Union[Seconds, str],
    missed: str,
    expires: Union[Seconds, str, None],
    priority: int,
    headers: Optional[Mapping[str, str]],
    enabled: bool,
) -> Dict[str, Any]:
    """Return a schedule in the form that magne-actors reads. job has its task, arguments and queue."""
    if (cron is None) == (every is None):
        raise TypeError(f"a schedule of {job['task']!r} needs either cron or every")
    if every is not None and _period("every", every) < 1:
        raise ValueError(f"every {every!r}: want at least 1 second")
    if cron is not None and not isinstance(cron, str):
        raise TypeError(f'cron {cron!r}: want a string such as "30 2 * * *"')
    if not isinstance(priority, int) or not 0 <= priority <= 255:
        raise ValueError(f"priority {priority!r}: want 0 to 255")
    if not isinstance(enabled, bool):
        raise TypeError(f"enabled {enabled!r}: want True or False")
    schedule = {
        **job,
        "cron": cron,
        "timezone": timezone and str(timezone),
        "every": _period("every", every or 0),
        "jitter": _period("jitter", jitter),
        "missed": missed,
        "expires": _period("expires", expires or 0),
        "priority": priority,
        "headers": _headers(headers or {}),
    }
    given = {key: value for key, value in schedule.items() if value}
    return given if enabled else {**given, "enabled": False}
