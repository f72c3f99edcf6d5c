"""The schedules of the fake. Only an instance computes their times, so a test triggers their jobs itself."""

from __future__ import annotations

import copy
import datetime
import json
import re
import uuid
from typing import Any, Dict

from .._status import Record
from .sent import Sent

_NAME = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_.:/-]{0,199}")  # calendar.NamePattern
_MAX_ARGUMENTS = 16 << 10  # fleet.MaxArguments


class Schedules:
    def __init__(self) -> None:
        self._definitions: Dict[str, Record] = {}  # by name

    def change(self, request: Dict[str, Any]) -> Record:
        """Answer magne.schedule."""
        name = request["name"]
        definition = request.get("definition")
        mistake = _name_mistake(name) or (definition and _definition_mistake(definition))
        if mistake:
            raise ValueError(f"schedule {name!r}: {mistake}")
        if definition is None:
            self._definitions.pop(name, None)
            return {}
        self._definitions[name] = definition
        return {"schedule": _shown(name, definition)}

    def page(self, prefix: str) -> Record:
        """Answer magne.schedules."""
        return {
            "schedules": [_shown(name, d) for name, d in sorted(self._definitions.items()) if name.startswith(prefix)]
        }

    def job(self, name: str) -> Sent:
        """Return the job of a run that is triggered now."""
        if name not in self._definitions:
            raise ValueError(f"there is no schedule {name!r}: create it with schedule")
        d = copy.deepcopy(self._definitions[name])
        now = datetime.datetime.now(datetime.timezone.utc)
        return Sent(
            d["queue"],
            d["task"],
            d.get("args", []),
            d.get("kwargs", {}),
            f"{name}/{now:%Y-%m-%dT%H:%M:%SZ}/{uuid.uuid4().hex[:8]}",
            priority=d.get("priority"),
            expires=d.get("expires"),
            headers=d.get("headers", {}),
        )


def _shown(name: str, definition: Record) -> Record:
    return {
        **definition,
        "name": name,
        "state": "active" if definition.get("enabled", True) else "disabled",
        "every_seconds": int(definition.get("every", 0)) or None,
    }


def _name_mistake(name: str) -> str:
    if not _NAME.fullmatch(name):
        return "name: use letters, digits and _.:/-, at most 200"
    if f"{name}/".startswith("schedule/"):
        return "name: the ids that begin with schedule/ belong to the schedules of workers and of magne.yaml"
    return ""


def _definition_mistake(d: Record) -> str:
    if "cron" not in d and "every" not in d:
        return "say when, with cron or with every"
    if "cron" in d and not d["cron"].startswith("@") and len(d["cron"].split()) != 5:
        return f"cron: {d['cron']!r} is not five fields"
    if any(d.get(key, 0) % 1 for key in ("every", "jitter", "expires")):
        return "every, jitter and expires are whole seconds"
    if "every" in d and "timezone" in d:
        return "timezone: every does not use a time zone: for a time of day use cron"
    if "every" in d and d.get("jitter", 0) > d["every"]:
        return "jitter: it is more than the time between two runs"
    if d.get("missed", "once") not in ("once", "skip"):
        return "missed: want once or skip"
    texts = [json.dumps(d[key], ensure_ascii=False, separators=(",", ":")) for key in ("args", "kwargs") if key in d]
    if len("".join(texts).encode()) > _MAX_ARGUMENTS:
        return f"its arguments may have {_MAX_ARGUMENTS} bytes: pass a reference to the data instead"
    return ""
