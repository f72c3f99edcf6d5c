"""Validates the names, options and durations that a program passes in."""

from __future__ import annotations

import datetime
import math
import os
import re
import time
from typing import Any, Dict, Mapping, Optional, Union

from .aliases import Seconds

_NAME = re.compile(r"[A-Za-z_<][A-Za-z0-9_.:/<>-]{0,254}")
_LONGEST = 366 * 24 * 3600  # the longest delay of a job, in seconds
_HEADERS = 128  # the most headers that a job can have


def _options(
    queue: Optional[str],
    delay: Optional[Seconds],
    id: Optional[str],
    priority: Optional[int],
    expires: Optional[Seconds],
    headers: Optional[Mapping[str, str]] = None,
) -> Dict[str, Any]:
    """Validate a child job's options and convert them to the form that magne-actors reads."""
    in_range = type(priority) is int and 0 <= priority <= 255
    if priority is not None and not in_range:
        raise ValueError(f"priority {priority!r}: want 0 to 255")
    wait = _seconds("delay", delay or 0)
    until = None
    if expires is not None:
        left = _seconds("expires", expires)
        if left <= wait:
            raise ValueError(f"expires after {left:g} s, but is not due before {wait:g} s")
        until = datetime.datetime.fromtimestamp(time.time() + left, datetime.timezone.utc).isoformat()
    given = {
        "queue": _short("queue", queue or ""),
        "id": _short("id", id or ""),
        "delay": wait,
        "priority": priority,
        "expires": until,
        "headers": _headers(headers or {}),
    }
    return {name: value for name, value in given.items() if value}


def _headers(headers: Mapping[str, str]) -> Dict[str, str]:
    if not isinstance(headers, Mapping) or not all(
        isinstance(part, str) for header in headers.items() for part in header
    ):
        raise TypeError("headers: want strings as names and values")
    if len(headers) > _HEADERS:
        raise ValueError(f"{len(headers)} headers: want at most {_HEADERS}")
    return dict(headers)


def _until(at: datetime.datetime) -> float:
    """Return the seconds until a time, or 0 if it has passed."""
    if not isinstance(at, datetime.datetime) or at.utcoffset() is None:
        raise ValueError(f"at {at!r}: want a datetime with a time zone")
    left = at.timestamp() - time.time()
    if left > _LONGEST:
        raise ValueError(f"at {at.isoformat()}: want a time within the next 366 days")
    return max(0.0, left)


def _sent_id(parent: Optional[str], n: int) -> str:
    id = f"{parent}/{n}" if parent else os.urandom(16).hex()
    if len(id.encode()) <= 200:
        return id
    import hashlib  # imported late, because it loads OpenSSL

    return hashlib.sha256(id.encode()).hexdigest()


def _check_name(task: Any) -> None:
    if hasattr(task, "enqueue") and hasattr(task, "module_path"):
        raise ValueError(f"{task.module_path} is a task of django.tasks: send it with its method enqueue")
    if not isinstance(task, str) or not _NAME.fullmatch(task):
        raise ValueError(f"task {task!r:.80}: want a name of up to 255 letters, digits and _.:/-<>")


def _seconds(name: str, value: Seconds) -> float:
    """Convert a duration to seconds. Raise ValueError unless it is between 0 and 366 days."""
    number = value.total_seconds() if isinstance(value, datetime.timedelta) else value
    if not isinstance(number, (int, float)) or not 0 <= number <= _LONGEST:
        unit = (
            "; times are in seconds, not milliseconds" if isinstance(value, (int, float)) and value > _LONGEST else ""
        )
        raise ValueError(f"{name} {value!r}: want 0 to {_LONGEST} seconds, which are 366 days{unit}")
    return float(number)


def _period(name: str, value: Union[Seconds, str]) -> float:
    """Convert a schedule's period to seconds. It may also be a duration string as in magne.yaml."""
    if not isinstance(value, str):
        return _seconds(name, value)
    if not re.fullmatch(r"([0-9]+[smhdw])+", value):
        raise ValueError(f'{name} {value!r}: write it like "90s", "15m", "1h30m" or "1d", or give a number of seconds')
    units = {"s": 1, "m": 60, "h": 3600, "d": 86400, "w": 604800}
    seconds = sum(int(n) * units[unit] for n, unit in re.findall(r"([0-9]+)(.)", value))
    if seconds > _LONGEST:
        raise ValueError(f"{name} {value!r}: want at most 366 days")
    return float(seconds)


def _short(name: str, value: Any) -> str:
    if not isinstance(value, str):
        raise ValueError(f"{name} {value!r:.80}: want a string, got {type(value).__name__}")
    if len(value.encode()) > 255 or "\0" in value:
        raise ValueError(f"{name} {value!r:.80}: want a text of at most 255 bytes, without NUL")
    return value


def _number(value: Any) -> Optional[float]:
    """Convert a Decimal, numpy number or string to a finite JSON number; return None if that is impossible."""
    try:
        number = value if type(value) is int else float(value)
        return number if math.isfinite(number) else None
    except (TypeError, ValueError, OverflowError):
        return None


def _milliseconds(seconds: Union[float, datetime.timedelta]) -> int:
    """Convert a delay to milliseconds. Invalid values such as infinity become 0, which uses the pool's backoff."""
    try:
        if isinstance(seconds, datetime.timedelta):
            seconds = seconds.total_seconds()
        return max(0, min(round(float(seconds) * 1000), 1 << 48))
    except (TypeError, ValueError, OverflowError):
        return 0
