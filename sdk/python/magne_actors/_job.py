"""Job encoding, and the errors for sending and calling jobs."""

from __future__ import annotations

import dataclasses
import json
import uuid
from typing import Any, Dict, Optional, Sequence

from magne_worker import Seconds, _check_name, _encode_job, _json, _seconds, _short

_LARGEST = 16 << 20  # bytes


class SendError(Exception):
    """Base class of errors for a job that the broker has not confirmed. id is the job's id."""

    def __init__(self, message: str, id: str = "") -> None:
        super().__init__(message)
        self.id = id


class Unsent(SendError):
    """The job was not sent."""


class Unroutable(Unsent):
    """The job was not sent: there is no such queue."""


class Unknown(SendError):
    """The job may have arrived.

    You can send it again with the same id, task and arguments. The two run once only if the
    same instance still holds the first: a job that has ended runs again.
    """


class JobFailed(Exception):
    """Raised by `call` if the job ended without a result.

    state is failed or cancelled (dead-lettered; see reason), expired, or done (but the result could
    not be sent). kind is the error's kind. For a chain, id is the id of the step that failed.
    """

    def __init__(self, id: str, state: str, kind: str = "", message: str = "", reason: str = "") -> None:
        super().__init__(id, state, kind, message, reason)
        self.id, self.state, self.kind, self.message, self.reason = id, state, kind, message, reason

    def __str__(self) -> str:
        return f"job {self.id}: " + ": ".join([text for text in (self.state, self.kind, self.message) if text])


@dataclasses.dataclass(frozen=True)
class Options:
    """How a job is sent."""

    queue: str = ""
    delay: float = 0.0
    id: Optional[str] = None
    priority: Optional[int] = None
    expires: Optional[float] = None
    wait: float = 10.0

    def changed(self, queue: Optional[str], id: Optional[str], priority: Optional[int], **times: Optional[Seconds]) -> Options:
        """Return a copy in which the arguments that are not None replace the current values."""
        given: Dict[str, Any] = {"queue": queue, "id": id, "priority": priority}
        given.update({name: _seconds(name, value) for name, value in times.items() if value is not None})
        return dataclasses.replace(self, **{name: value for name, value in given.items() if value is not None})

    def check(self, priorities: int) -> None:
        """Raise ValueError if these options are invalid."""
        _short("queue", self.queue)
        if not self.queue:
            raise ValueError("no queue: name one, with Jobs(url, queue=...) or options(queue=...)")
        if self.id is not None:
            _short("id", self.id)
        if self.priority is not None and (type(self.priority) is not int or not 0 <= self.priority <= priorities):
            raise ValueError(
                f"priority {self.priority!r}: "
                + (f"the queue has 0 to {priorities}" if priorities else "the queue has none")
                + "; Jobs(url, priorities=...) says how many it was declared with (x-max-priority)"
            )
        if self.expires is not None and self.expires <= self.delay:
            raise ValueError(f"expires after {self.expires:g} s, but is not due before {self.delay:g} s")
        if self.delay and (len(self.queue.encode()) > 241 or {"", "*", "#"} & set(self.queue.split("."))):
            raise ValueError(f"queue {self.queue!r}: jobs for a queue of that name cannot be delayed")


@dataclasses.dataclass(frozen=True)
class Job:
    """One message that asks for a task."""

    task: str
    id: str
    body: bytes
    options: Options
    chain: bool = False


def encode(task: str, args: Sequence[Any], kwargs: Dict[str, Any], options: Options, then: Sequence[Dict[str, Any]] = ()) -> Job:
    """Encode a job. Raise TypeError if an argument cannot be encoded as JSON, and ValueError for a bad name or size."""
    _check_name(task)
    positional = ",".join([_json(i, value) for i, value in enumerate(args, 1)])
    named = ",".join([f"{_encode_job(name)}:{_json(name, value)}" for name, value in kwargs.items()])
    id = options.id or str(uuid.uuid4())
    steps = f',"then":{_encode_job(then)}' if then else ""
    text = f'{{"task":"{task}","id":{_encode_job(id)},"args":[{positional}],"kwargs":{{{named}}}{steps}}}'
    body = text.encode()
    if len(body) > _LARGEST:
        raise ValueError(f"a job of {len(body)} bytes, where workers take {_LARGEST} at most: store the data elsewhere and send a reference")
    return Job(task, id, body, options, bool(then))


def result(id: str, answer: bytes) -> Any:
    """Return the task's result from a reply, or raise JobFailed."""
    data = json.loads(answer)
    error = data.get("error") or {}
    if error or data["state"] != "done":
        raise JobFailed(data.get("id") or id, data["state"], error.get("kind", ""), error.get("message", ""), error.get("reason", ""))
    return data.get("result")
