"""Holds, which pause the jobs of one key of a limit (docs/customers.md)."""

from __future__ import annotations

import dataclasses
import datetime
import enum
import uuid
from typing import Any, Dict, List, Optional, Union

from ._runtime.aliases import Seconds
from ._runtime.options import _check_name, _period, _short
from ._runtime.tasks import _find
from ._status import Ask, time_of

Key = Union[str, int, uuid.UUID, enum.Enum]


@dataclasses.dataclass(frozen=True)
class Hold:
    """A held key. It belongs either to the limit of a task, or to a throttle in magne.yaml."""

    task: Optional[str]
    throttle: Optional[str]
    key: str
    until: datetime.datetime


def _task_name(task: Any) -> str:
    name: str = _find(task).name if callable(task) else task
    _check_name(name)
    return name


def seconds_of(duration: Union[Seconds, str]) -> float:
    seconds = _period("duration", duration)
    if not seconds:
        raise ValueError(f"duration {duration!r}: want more than 0 seconds. To end a hold, call release")
    return seconds


def request(task: Any, key: Key, seconds: float) -> Dict[str, Any]:
    """Return the arguments of magne.hold. The key is the text that an instance reads from a job's argument."""
    value = key.value if isinstance(key, enum.Enum) else key
    if isinstance(value, bool) or not isinstance(value, (str, int, uuid.UUID)):
        raise TypeError(f"key: want the value of the task's per as a string or an integer, got {type(key).__name__}")
    if value == "":
        raise ValueError("the key is empty: want the value of the task's per")
    return {"task": _task_name(task), "key": _short("key", str(value)), "seconds": seconds}


async def find(ask: Ask, task: Any, blocking: bool) -> List[Hold]:
    reply = await ask("magne.holds", {} if task is None else {"task": _task_name(task)}, blocking)
    return [Hold(h.get("task"), h.get("throttle"), h["key"], time_of(h["until"])) for h in reply["holds"]]
