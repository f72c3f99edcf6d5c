"""Chains: jobs that run in sequence. A chain is sent as one message."""

from __future__ import annotations

import dataclasses
import enum
import json
from typing import TYPE_CHECKING, Any, Dict, List, Optional, Sequence, Tuple

from magne_worker import Seconds, _check_name, _json, _options, current

from ._job import Job, Options, encode

if TYPE_CHECKING:
    from ._jobs import Jobs

_STEPS = 64


class _Result(enum.Enum):
    RESULT = enum.auto()


RESULT = _Result.RESULT
"""Placeholder argument that is replaced by the previous step's result."""


@dataclasses.dataclass(frozen=True)
class Step:
    """One step of a chain, created by `job`."""

    _fields: Dict[str, Any]
    _changes: Tuple[Dict[str, Any], ...] = ()

    def options(
        self, *, queue: Optional[str] = None, delay: Optional[Seconds] = None, id: Optional[str] = None,
        priority: Optional[int] = None, expires: Optional[Seconds] = None,
    ) -> Step:  # fmt: skip
        """As Jobs.options. delay counts from the end of the step before, expires from when the chain is sent."""
        return Step(self._fields, (*self._changes, dict(queue=queue, delay=delay, id=id, priority=priority, expires=expires)))

    def _over(self, options: Options, priorities: int) -> Options:
        for change in self._changes:
            options = options.changed(**change)
        options.check(priorities)
        return options

    def _written(self, o: Options) -> Dict[str, Any]:
        return {**self._fields, **_options(o.queue, o.delay, o.id, o.priority, o.expires)}


def job(task: str, /, *args: Any, **kwargs: Any) -> Step:
    """Create a step for Jobs.chain. The arguments are copied now; one of them may be RESULT."""
    _check_name(task)
    into = [str(place) for place, value in [*enumerate(args), *kwargs.items()] if value is RESULT]
    if len(into) > 1:
        raise ValueError(f"task {task}: RESULT may be one of its arguments, not {len(into)}")
    if any(value is RESULT and not name.isidentifier() for name, value in kwargs.items()):
        raise ValueError(f"task {task}: RESULT needs an argument whose name is an identifier")
    fields = {
        "task": task,
        "args": [_copy(i, value) for i, value in enumerate(args, 1)],
        "kwargs": {name: _copy(name, value) for name, value in kwargs.items()},
    }
    return Step({**fields, "into": into[0]} if into else fields)


def _copy(name: object, value: Any) -> Any:
    return None if value is RESULT else json.loads(_json(name, value))


class Chain:
    """A chain created by Jobs.chain. Its id is the first step's id; the second step's id has ".2" appended, and so on."""

    def __init__(self, jobs: Jobs, steps: Sequence[Step]) -> None:
        if not all(isinstance(step, Step) for step in steps):
            raise TypeError("the steps of a chain are made by job(task, ...), and each is an argument of its own")
        if not 1 <= len(steps) <= _STEPS:
            raise ValueError(f"a chain of {len(steps)} steps: want 1 to {_STEPS}")
        if "into" in steps[0]._fields:
            raise ValueError("the first step cannot take RESULT: there is no step before it")
        self._jobs, self._first = jobs, steps[0]
        self._options = steps[0]._over(jobs._options, jobs._priorities)
        base = Options(jobs._options.queue or self._options.queue)
        self._later = [(step, step._over(base, jobs._priorities)) for step in steps[1:]]

    def send(self) -> str:
        """Send the chain, like Jobs.send."""
        made = self._job()
        self._jobs._deliver(made)
        return made.id

    def call(self) -> Any:
        """Like Jobs.call: return the last step's result, or raise JobFailed for the step that failed."""
        return self._jobs._call(self._job())

    def on_commit(self) -> str:
        """Send the chain when Django's transaction commits, like Jobs.on_commit."""
        return self._jobs._on_commit(self._job())

    def on_success(self) -> str:
        """Inside a task, like current().send: the chain is sent if the task succeeds. It needs no broker connection."""
        return current()._send({**self._first._written(self._options), "then": self._then()})

    def _then(self) -> List[Dict[str, Any]]:
        return [step._written(options) for step, options in self._later]

    def _job(self) -> Job:
        return encode(**self._first._fields, options=self._options, then=self._then())
