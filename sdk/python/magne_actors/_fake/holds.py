"""The held keys of the fake."""

from __future__ import annotations

import datetime
import math
from typing import Dict, List, Optional, Set, Tuple

from .._runtime.tasks import _Task
from .._status import Record
from .durable import Timeline
from .keys import limit_key
from .sent import Sent

Scope = Tuple[str, str]  # a task's name, and a value of its key
Entry = Tuple[float, int, Sent]  # when a job is due, its index in `sent`, and the job


class Holds:
    def __init__(self, clock: Timeline) -> None:
        self.clock = clock
        self._ends: Dict[Scope, float] = {}  # by the timeline's clock

    def change(self, request: Record, task: Optional[_Task]) -> Record:
        """Answer magne.hold. task is None if the fake does not run it."""
        if request["seconds"] and task is not None and "per" not in task.policy:
            raise ValueError(
                f"the task {task.name} has no limit with a key: give it per, and max_running or rate_limit"
            )
        self._ends[request["task"], request["key"]] = self.clock.now + request["seconds"]
        return {}

    def page(self, task: Optional[str]) -> Record:
        """Answer magne.holds."""
        zero = datetime.datetime.now(datetime.timezone.utc) - datetime.timedelta(seconds=self.clock.now)
        return {
            "holds": [
                {"task": name, "key": key, "until": (zero + datetime.timedelta(seconds=end)).isoformat()}
                for (name, key), end in sorted(self._ends.items())
                if end > self.clock.now and task in (None, name)
            ]
        }

    def holding(self, task: Optional[_Task], sent: Sent, at: float) -> Optional[Scope]:
        """Return the hold that keeps a job from starting at that time, if there is one."""
        if task is None or not self._ends:
            return None
        scope = (sent.task, limit_key(task, sent))
        return scope if self.end_of(scope) > max(at, self.clock.now) else None

    def end_of(self, scope: Scope) -> float:
        return self._ends.get(scope, -math.inf)


class HeldJobs:
    """The jobs that one drain has set aside, because their keys are held."""

    def __init__(self, holds: Holds) -> None:
        self._holds = holds
        self._jobs: Dict[Scope, List[Tuple[Sent, Optional[Entry]]]] = {}
        self._ids: Set[int] = set()  # the id() of each job

    def add(self, scope: Scope, sent: Sent, entry: Optional[Entry]) -> None:
        """entry is None for a suspended job, which is not in the drain's heap."""
        self._jobs.setdefault(scope, []).append((sent, entry))
        self._ids.add(id(sent))

    def has(self, sent: Sent) -> bool:
        return id(sent) in self._ids

    def take_freed(self, limit: float) -> Optional[List[Entry]]:
        """Move the clock to the end of the first hold and return the entries of its jobs, unless it ends after limit.

        With an infinite limit, nothing else is left to run. Time then does not pass, so that a test sees the hold.
        """
        clock = self._holds.clock
        scope = min(self._jobs, key=self._holds.end_of, default=None)
        if scope is None or self._holds.end_of(scope) > max(clock.now, 0 if limit == math.inf else limit):
            return None
        clock.now = max(clock.now, self._holds.end_of(scope))
        jobs = self._jobs.pop(scope)
        self._ids.difference_update(id(sent) for sent, _ in jobs)
        return [entry for _, entry in jobs if entry is not None]
