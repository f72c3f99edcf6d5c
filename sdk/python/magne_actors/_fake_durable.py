"""What the fake keeps for the jobs of durable tasks. It decides as an instance does, by a clock of its own."""

from __future__ import annotations

import dataclasses
import fnmatch
import json
import math
from typing import Any, Callable, Dict, List, Optional, Set, Tuple

from magne_worker import _LONGEST, _STOPPED_STEP, Frame, _sent_id

from ._status import _UNFINISHED, Record

_SUSPENDED: Frame = {"kind": "suspended", "msg": "the job is suspended until its wait is over"}, b""
_DEFAULT_RETRY: Dict[str, Any] = {"max_attempts": 5, "initial": 1, "factor": 2, "max": 30, "max_snoozes": 100}  # that of a pool


@dataclasses.dataclass
class Signal:
    name: str
    value: Any
    expires: float


@dataclasses.dataclass
class Timeline:
    """The state that all jobs of a fake share."""

    now: float = 0.0
    signals: Dict[str, List[Signal]] = dataclasses.field(default_factory=dict)  # those that are unread, by the id of a job
    keys: Set[Tuple[str, str, str]] = dataclasses.field(default_factory=set)  # the id, name and key of each signal with a key
    steps: List[str] = dataclasses.field(default_factory=list)
    records: Dict[str, Record] = dataclasses.field(default_factory=dict)

    def signal(self, id: str, name: str, value: Any, options: Dict[str, Any]) -> None:
        if "key" in options and (id, name, options["key"]) in self.keys:
            return
        self.keys.add((id, name, options.get("key", "")))
        self.signals.setdefault(id, []).append(Signal(name, value, self.now + options.get("expires", math.inf)))

    def continue_chain(self, id: str, following: str) -> None:
        self.signals[following] = self.signals.pop(id, [])
        self.keys |= {(following, name, key) for job, name, key in self.keys if job == id}


class DurableJob:
    """One job. send_member records a member of a gather, which it gets in its message format."""

    def __init__(self, id: str, retry: Dict[str, Any], timeline: Timeline, send_member: Callable[[Dict[str, Any]], None]) -> None:
        self.id, self.retry, self.timeline, self.send_member = id, retry, timeline, send_member
        self.sent: Set[str] = set()  # the ids of its child jobs
        self.start: Dict[str, Any] = {"durable": True, "round": -1}
        self.next_round()

    def next_round(self) -> None:
        self.start.update(round=self.start["round"] + 1, values={}, failures={})
        self.due: Dict[str, float] = {}  # by the kind of request and the name
        self.attempts: Dict[Tuple[str, bool], int] = {}  # by step, and by whether they were snoozes
        self.members: Dict[str, List[str]] = {}  # by gather
        self.waits: Dict[str, List[Dict[str, str]]] = {}  # those of the last run, as in a status

    def wakes_at(self) -> float:
        """Return when the job continues, unless a signal arrives or a member ends before."""
        over = (key for key in self.waits if self.find_signal(key) or key in self.members and not self.unfinished(self.members[key]))
        return self.timeline.now if any(over) else min((self.due[key] for key in self.waits), default=self.timeline.now)

    def unfinished(self, ids: Optional[List[str]] = None) -> List[str]:
        """Return the members that have not ended."""
        ids = [id for members in self.members.values() for id in members] if ids is None else ids
        return [id for id in ids if self.timeline.records.get(id, {}).get("state", "unknown") in _UNFINISHED]

    def results(self) -> Dict[str, Any]:
        steps = {key[len("step:") :]: value for key, value in self.start["values"].items() if key.startswith("step:")}
        return {name: value for name, value in steps.items() if not name.startswith(_STOPPED_STEP)}

    def answer(self, head: Dict[str, Any], body: bytes) -> Frame:
        kind, name, timeout = head["kind"], head["name"], head["timeout_ms"] / 1000
        key, value = f"{kind}:{name}", json.loads(body) if body else None
        names = value if kind == "wait" else [] if kind in ("start", "suspend", "restart", "reject") else [name.rpartition("#")[0] or name]
        if timeout > _LONGEST or not all(0 < len(name.encode()) <= 100 for name in names):
            return {"kind": "refused", "msg": f"{kind} {name!r}: a name has 1 to 100 bytes, and a job can wait for at most 366 days at a time"}, b""
        if kind == "start":
            self.waits = {}
            return _ok(self.start)
        if kind == "restart":
            self.start["arguments"] = value
            self.next_round()
        elif kind == "step" and self.is_open(key, 0, "retry", [name], first=False):
            return _SUSPENDED
        elif kind == "record":
            return self.end(f"step:{name}", f"step {name}", value)
        elif kind == "failed":
            return self.failed(name, value, head["msg"], timeout)
        elif kind == "sleep":
            return _SUSPENDED if self.is_open(key, timeout, "sleep", [name]) else self.end(key, f"sleep {name}", None)
        elif kind == "wait":
            return self.wait(key, value, timeout)
        elif kind == "gather":
            return self.gather(name, value, timeout)
        return {"kind": "ok"}, b""

    def is_open(self, key: str, timeout: float, kind: str, names: List[str], first: bool = True) -> bool:
        """Note a wait unless it is over. With first, a new wait suspends the job whatever its timeout is."""
        new = first and key not in self.due
        if new:
            self.due[key] = self.timeline.now + timeout
        if new or self.due.get(key, 0) > self.timeline.now:
            self.waits[key] = [{"kind": kind, "name": name} for name in names]
        return key in self.waits

    def end(self, key: str, shown: str, value: Any) -> Frame:
        self.start["values"][key] = value
        if not key.startswith(f"step:{_STOPPED_STEP}"):
            self.timeline.steps.append(shown)
        return _ok(value)

    def failed(self, name: str, attempt: Dict[str, Any], message: str, after: float) -> Frame:
        policy, snooze = {**_DEFAULT_RETRY, **self.retry, **(attempt.get("retry") or {})}, attempt["snooze"]
        n = self.attempts[name, snooze] = self.attempts.get((name, snooze), 0) + 1

        def listed(patterns: List[str]) -> bool:
            return any(fnmatch.fnmatchcase(attempt["kind"], pattern) or pattern in attempt["bases"].split() for pattern in patterns)

        retried = not attempt["permanent"] and not listed(policy.get("discard_on", [])) and listed(policy.get("retry_on") or ["*"])
        if n <= policy["max_snoozes"] if snooze else retried and n < policy["max_attempts"]:
            self.due.pop(f"step:{name}", None)
            backoff = min(policy["initial"] * policy["factor"] ** min(n - 1, 64), max(policy["max"], policy["initial"]))
            self.is_open(f"step:{name}", after or backoff, "retry", [name])
            return _SUSPENDED
        failure = self.start["failures"][name] = {"kind": attempt["kind"], "class": attempt["class"], "message": message}
        self.timeline.steps.append(f"failure {name}")
        return _ok(failure)

    def find_signal(self, key: str) -> Optional[Signal]:
        names = key[len("wait:") :].rpartition("#")[0].split("|") if key.startswith("wait:") else []
        return next((s for s in self.timeline.signals.get(self.id, []) if s.name in names and s.expires >= self.timeline.now), None)

    def wait(self, key: str, names: List[str], timeout: float) -> Frame:
        signal = self.find_signal(key)
        # Even with a signal, a new wait suspends the job, which reveals code that wrongly runs again.
        if (key not in self.due or signal is None) and self.is_open(key, timeout, "signal", names):
            return _SUSPENDED
        if signal is None:
            return self.end(key, f"signal {'|'.join(names)}", {})
        self.timeline.signals[self.id].remove(signal)
        return self.end(key, f"signal {'|'.join(names)}", {"name": signal.name, "value": signal.value})

    def gather(self, name: str, jobs: List[Dict[str, Any]], timeout: float) -> Frame:
        key, round = f"gather:{name}", self.start["round"]
        if key in self.start["values"]:
            return _ok(self.start["values"][key])
        if len(jobs) > 1000 or any("id" in fields for fields in jobs) or len(jobs) != len(self.members.get(key, jobs)):
            return {"kind": "refused", "msg": f"gather {name!r}: it can have 1000 members without ids of their own, and as many in every run"}, b""
        if key not in self.members:
            self.members[key] = [_sent_id(f"{self.id}/{name}@{round}" if round else f"{self.id}/{name}", n + 1) for n in range(len(jobs))]
            for fields, id in zip(jobs, self.members[key]):
                self.send_member({**fields, "id": id})
        left = self.unfinished(self.members[key])
        if (key not in self.due or left) and self.is_open(key, timeout, "gather", [name]):
            return _SUSPENDED
        return self.end(key, f"gather {name}", [{**({"state": "unknown"} if id in left else self.timeline.records[id]), "id": id} for id in self.members[key]])


def _ok(value: Any) -> Frame:
    return {"kind": "ok"}, json.dumps(value).encode()
