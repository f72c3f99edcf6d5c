"""The job records of the fake, with the lists and counts that an instance would make of them."""

from __future__ import annotations

import datetime
import itertools
import json
from typing import Any, Dict, Tuple

from ._status import Record


class Records(Dict[str, Record]):
    """Records by job id. It notes when each was last replaced."""

    def __init__(self) -> None:
        super().__init__()
        self._countdown = itertools.count(10**12 - 1, -1)  # as text, later changes sort first
        self._changes: Dict[str, Tuple[str, datetime.datetime]] = {}

    def __setitem__(self, id: str, record: Record) -> None:
        super().__setitem__(id, record)
        self._changes[id] = (str(next(self._countdown)), datetime.datetime.now(datetime.timezone.utc))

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
