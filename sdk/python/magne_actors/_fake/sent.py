"""The jobs in the fake's list `sent`, and their conversion from messages."""

from __future__ import annotations

import copy
import dataclasses
import datetime
import json
import time
from typing import Any, Dict, List, Optional, Sequence

from .._job import Job


@dataclasses.dataclass(frozen=True)
class Sent:
    """A job recorded by FakeJobs, with its arguments as JSON values."""

    queue: str
    task: str
    args: List[Any]
    kwargs: Dict[str, Any]
    id: str
    delay: float = 0.0
    priority: Optional[int] = None
    expires: Optional[float] = None
    then: List[Dict[str, Any]] = dataclasses.field(default_factory=list)  # the later steps of a chain
    headers: Dict[str, str] = dataclasses.field(default_factory=dict)
    at: Optional[datetime.datetime] = None


@dataclasses.dataclass(frozen=True)
class Done(Sent):
    """A job that FakeJobs.drain has run."""

    result: Any = None  # what the task returned


def _published(job: Job) -> Sent:
    """Convert a job that the application has sent."""
    body = json.loads(job.body)
    o = job.options
    return Sent(
        o.queue,
        job.task,
        body["args"],
        body["kwargs"],
        job.id,
        o.due_in(),
        o.priority,
        o.expires,
        body.get("then", []),
        dict(o.headers),
        o.at,
    )


def _next_step(sent: Sent, result: Any) -> Sent:
    """Return the job that follows in a chain, as the program would make it."""
    steps: List[Dict[str, Any]] = [
        {"queue": sent.queue, "id": f"{sent.id}.{i}", **step} for i, step in enumerate(copy.deepcopy(sent.then), 2)
    ]
    step = steps[0]
    rest = steps[1:]
    into = step.pop("into", "")
    if into.isdigit():
        step["args"][int(into)] = result
    elif into:
        step["kwargs"][into] = result
    return _recorded({**step, "then": rest})


def _recorded(fields: Dict[str, Any]) -> Sent:
    """Convert a child job or a step from its message format."""
    if "expires" in fields:
        fields["expires"] = round(datetime.datetime.fromisoformat(fields["expires"]).timestamp() - time.time())
    return Sent(**fields)


def repeats_last_job(new: Sent, sent: Sequence[Sent]) -> bool:
    """Return whether a job has the task, arguments and later tasks of the last job with its id in its queue."""
    last = next((job for job in reversed(sent) if (job.id, job.queue) == (new.id, new.queue)), new)
    return _identity(last) == _identity(new)


def _identity(job: Sent) -> str:
    return json.dumps([job.task, job.args, job.kwargs, [step["task"] for step in job.then]], sort_keys=True)
