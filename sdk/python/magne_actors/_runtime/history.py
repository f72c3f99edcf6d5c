"""What the earlier runs of a durable job have recorded, and how far this run has repeated it."""

from __future__ import annotations

import collections
import zlib
from typing import Any, Dict, List, Optional, Sequence, Set

from .errors import StepError
from .steps import _numbering


class _Operation:
    """The nth use of a name in a run. kind is that of its request."""

    def __init__(self, kind: str, name: str, n: int, signals: Sequence[str] = ()) -> None:
        self.kind = kind
        self.signals = signals
        self.title = f"{'signal' if kind == 'wait' else kind} {name!r}"
        self.label = _occurrence(self.title, n)  # its name in the record of stopped branches
        self.name = f"{name}#{n}" if kind == "wait" else _occurrence(name, n)
        # The scheduler of an async task sets these.
        self.state = ""
        self.turn = 0
        self.task: Any = None
        self.wakeup: Any = None

    @property
    def key(self) -> str:
        return f"{self.kind}:{self.name}"


def _occurrence(name: str, n: int) -> str:
    return name if n == 1 else f"{name}#{n}"


class _History:
    def __init__(self, start: Dict[str, Any]) -> None:
        self.values: Dict[str, Any] = start.get("values") or {}
        self.failures: Dict[str, Dict[str, str]] = start.get("failures") or {}
        self.checksums: Dict[str, int] = start.get("checksums") or {}
        self.order: List[str] = start.get("order") or []
        self.positions = {key: i for i, key in enumerate(self.order)}
        self.open: Set[str] = set(start.get("open") or [])
        self.cursor = 0  # the position of the outcome that the task should get next
        self.passed: Set[str] = set()
        self.unused_waits = dict.fromkeys(key for key in self.order if key.startswith("wait:"))
        self.uses: Dict[str, int] = collections.defaultdict(int)
        self.displaced: Set[Any] = set()  # the names and checksums of recorded steps whose results other calls have got

    def count(self, key: str) -> int:
        with _numbering:
            self.uses[key] += 1
            return self.uses[key]

    def expected(self) -> Optional[str]:
        """Return the key of the next recorded outcome, if one is left."""
        while self.cursor < len(self.order) and self.order[self.cursor] in self.passed:
            self.cursor += 1
        return self.order[self.cursor] if self.cursor < len(self.order) else None

    def has_reached(self, key: str) -> bool:
        return key in self.passed or key == self.expected()

    def earlier_key(self, wait: _Operation) -> str:
        """If the wait's list of signals has changed, return the key under which it has ended."""
        if not wait.signals or wait.key in self.positions or wait.key in self.open:
            return ""
        for key in list(self.unused_waits):
            counter, _, n = key.rpartition("#")
            is_next = int(n) == self.uses[counter] + 1
            is_own = counter == wait.key.rpartition("#")[0]
            if (
                is_next
                and not is_own
                and _accepts_outcome(wait.signals, counter[len("wait:") :].split("|"), self.values.get(key))
            ):
                return key
        return ""

    def adopt(self, wait: _Operation) -> bool:
        """Give a wait its earlier key, and return whether it has one."""
        key = self.earlier_key(wait)
        if key:
            self.count(key.rpartition("#")[0])
            self.unused_waits.pop(key, None)
            wait.name = key[len("wait:") :]
        return bool(key)

    def check_arguments(self, step: _Operation, checksum: int) -> None:
        """Refuse a new step that has the arguments of a recorded one whose result has gone to another call."""
        recorded = self.checksums.get(step.name)
        if recorded is not None and recorded != checksum:
            self.displaced.add((step.title, recorded))
        elif step.key not in self.positions and (step.title, checksum) in self.displaced:
            raise StepError(
                f"{step.title} would run again with the arguments of an earlier use, because its calls have other arguments "
                "than in an earlier run. In a loop over a set, sort the items, or put the item into the step's name. "
                "Choose a random or changing argument inside a step"
            )


def _accepts_outcome(signals: Sequence[str], earlier: List[str], outcome: Optional[Dict[str, Any]]) -> bool:
    """Whether a wait for signals could have had the outcome of a wait for the earlier ones."""
    if outcome is None:  # it was too large for the start of the run
        return set(earlier) <= set(signals)
    return outcome["name"] in signals if outcome else not set(earlier).isdisjoint(signals)


def _checksum(args: Sequence[Any], kwargs: Dict[str, Any]) -> int:
    """Summarize the arguments that usually identify an item. The result is 0 if there are none."""
    parts = []
    for value in [*args, *kwargs.values()]:
        if type(value) is int:
            parts.append(hex(value))
        elif type(value).__name__ in ("str", "UUID"):
            parts.append(str(value)[:1000])
    return zlib.crc32(ascii(parts).encode()) >> 1 if parts else 0
