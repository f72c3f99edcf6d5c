"""Records the steps and waits that a task has cancelled, so that later runs stop at them too.

The same steps hold a few notes about the order of outcomes, each a word and a value:
"late LABEL" has lost a race against a timer, "added LABEL" was added to the code before recorded steps,
and "after SECONDS" is how long a run has taken to cancel something.
"""

from __future__ import annotations

import json
from typing import Any, Dict, List

from .steps import _numbering, _Steps

_STOPPED_STEP = "(stopped branches)"  # magne-actors knows this name
_ENTRIES_IN_STEP = 100  # keeps the value small


class _StoppedOperations:
    """values has what earlier runs have recorded."""

    def __init__(self, values: Dict[str, Any]) -> None:
        self.recorded: Dict[str, str] = {}  # with the key of the step that has each entry
        self.unsaved: List[str] = []
        self.steps = 0
        while (key := f"step:{_STOPPED_STEP}#{self.steps + 1}") in values:
            self.steps += 1
            self.recorded.update(dict.fromkeys(values[key], key))
        self.longest_timeout = max(
            (int(entry.split()[1]) for entry in self.recorded if entry.startswith("after ")), default=0
        )

    def add(self, entry: str) -> None:
        if entry not in self.recorded:
            self.unsaved.append(entry)

    async def save(self, steps: _Steps, blocking: bool) -> None:
        """Called before the job starts anything else, or is suspended."""
        while self.unsaved:
            with _numbering:
                entries = self.unsaved[:_ENTRIES_IN_STEP]
                del self.unsaved[: len(entries)]
                self.steps += 1
                name = f"{_STOPPED_STEP}#{self.steps}"
            await steps.request("step", name, blocking)
            await steps.request("record", name, blocking, body=json.dumps(entries).encode())
