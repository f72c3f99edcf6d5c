"""The job records of the fake, with the lists and counts that an instance would make of them."""

from __future__ import annotations

import datetime
import itertools
import json
from typing import Any, Dict, List, Set, Tuple

from .._job import Job
from .._status import Record

_CORRECTED = (
    "a failed job with other arguments has recorded steps under its id: "
    "use another id to start from the beginning, or edit and replay its dead letter to keep those steps"
)


class Records(Dict[str, Record]):
    """Records by job id. It notes when each was last replaced."""

    def __init__(self) -> None:
        super().__init__()
        self._countdown = itertools.count(10**12 - 1, -1)  # as text, later changes sort first
        self._changes: Dict[str, Tuple[str, datetime.datetime]] = {}
        self._revised: Set[str] = set()  # the ids that were sent with replace or unless_pending

    def __setitem__(self, id: str, record: Record) -> None:
        if record["state"] != "waiting":
            record.pop("due", None)
        super().__setitem__(id, record)
        self._changes[id] = (str(next(self._countdown)), datetime.datetime.now(datetime.timezone.utc))

    def note_queued(self, job: Job, has_steps_or_signals: bool) -> None:
        """Record a job when it is sent. Of the existing records, only a failed or dropped one can change."""
        earlier = self.get(job.id)
        may_reset = not has_steps_or_signals and job.id not in self._revised
        if earlier is None or earlier["state"] == "failed" or (earlier["state"] == "dropped" and may_reset):
            self[job.id] = _waiting(job)

    def refusal(self, job: Job, is_repeat: bool, has_steps: bool) -> str:
        """Return why an instance would refuse a job because of its id, or "".

        is_repeat: it equals the earlier job. has_steps: that job has recorded steps and has not restarted.
        """
        earlier = self.get(job.id, {})
        if earlier.get("cancel_requested") and _state(earlier) != "done":
            return "its id has been cancelled: use another id, or replace that job"
        if earlier.get("queue") != job.options.queue:
            return ""
        if earlier["state"] == "failed":
            return _CORRECTED if has_steps and not is_repeat and earlier.get("task") == job.task else ""
        if not is_repeat:
            return "a job with another task or other arguments has its id: use another id, or replace that job"
        step = self.steps_of(job.id)[-1]
        state = self.get(step, {}).get("state")
        if step != job.id and state in ("failed", "cancelled", "dropped"):
            return (
                f"the chain with its id has ended in the step {step}, whose state is {state}: "
                "replay that step's dead letter, or use another id"
            )
        return ""

    def note_revised(self, job: Job) -> None:
        """Record a new job that was sent with replace or unless_pending."""
        self._revised.add(job.id)
        self[job.id] = _waiting(job)

    def is_pending(self, id: str) -> bool:
        """Return whether a send with unless_pending shares the job of this id."""
        record = self.get(id, {})
        if "task" not in record:  # a signal creates a record without a job
            return False
        return _state(record) in ("waiting", "running") and not record.get("cancel_requested")

    def steps_of(self, id: str) -> List[str]:
        """Return the id, and those of the later steps of its chain that have been sent."""
        following = self.get(id, {}).get("next")
        return [id] if following is None else [id, *self.steps_of(following)]

    def counts(self, queue: str) -> Record:
        states = [_state(record) for record in self.values() if record.get("queue") == queue]
        return {state: states.count(state) for state in ("running", "waiting", "failed")}

    def page(self, filters: Dict[str, Any], arguments: Dict[str, Any]) -> Record:
        found: Dict[str, Record] = {}  # by a position that sorts in the order of the list
        for id, (order, updated) in self._changes.items():
            position = id if "id_prefix" in filters else order
            record = {**self[id], "id": id, "state": _state(self[id]), "updated": updated.isoformat(), "waits_for": []}
            searched = [arguments.get(id), record.pop("result", None), record.get("error")]
            recent = "since" not in filters or updated >= datetime.datetime.fromisoformat(filters["since"])
            if position > filters.get("after", "") and recent and _matches(filters, record, searched):
                found[position] = record
        positions = sorted(found)[: filters["limit"]]
        return {
            "jobs": [found[position] for position in positions],
            "next": positions[-1] if len(found) > len(positions) else None,
        }


def _waiting(job: Job) -> Record:
    record = {"state": "waiting", "task": job.task, "queue": job.options.queue}
    if delay := job.options.due_in():
        due = job.options.at or datetime.datetime.now(datetime.timezone.utc) + datetime.timedelta(seconds=delay)
        record["due"] = due.isoformat()
    return record


def _state(record: Record) -> str:
    return "done" if "next" in record else str(record["state"])  # each step of a chain has its own record


def _matches(filters: Dict[str, Any], record: Record, searched: Any) -> bool:
    text = json.dumps([part for part in searched if part is not None], ensure_ascii=False, separators=(",", ":"))
    same = all(filters[name] == record.get(name) for name in ("state", "queue", "task") if name in filters)
    return (
        same
        and record["id"].startswith(filters.get("id_prefix", ""))
        and filters.get("grep", "").lower() in text.lower()
    )
