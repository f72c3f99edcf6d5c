"""What one run of a job does, for the Python and Celery workers. worker.js does the same for Node.js."""

import json
import os
import time
from typing import Any, Dict, Iterator, Mapping

DIRECTORY = os.environ["SCENARIO_DIR"]
JOURNAL = os.open(os.path.join(DIRECTORY, "journal"), os.O_WRONLY | os.O_APPEND)


class Failure(Exception):
    """A failed attempt that the job asked for."""


def marker(kind: str, key: str) -> str:
    return os.path.join(DIRECTORY, f"{kind}-{key.replace('/', '_')}")


def create(path: str) -> bool:
    """Create the file, and report whether it is new."""
    try:
        open(path, "x").close()
    except FileExistsError:
        return False
    return True


class Run:
    """Writes a start event to the journal when it is created, and an end event in end()."""

    def __init__(
        self, spec: Dict[str, Any], padding: str, previous: Any, headers: Mapping[str, Any], attempt: int
    ) -> None:
        self.spec, self.attempt, self.key = spec, attempt, spec["key"]
        self.round = 1  # all rounds have the same message, so files count them
        while self.round < spec.get("rounds", 1) and os.path.exists(marker("round", self.key)):
            self.round += 1
            self.key = f"{spec['key']}~{self.round}"
        self.action: str = spec["plan"][min(attempt, len(spec["plan"])) - 1]
        self.note(
            "start",
            body=len(padding),
            header=len(headers.get("padding", "")),
            tenant=headers.get("tenant", ""),
            input=previous,
        )
        if self.action.endswith("-once"):
            self.action = self.action[: -len("-once")] if create(marker("once", self.key)) else "ok"

    def note(self, kind: str, **fields: Any) -> None:
        fields.update(
            kind=kind,
            time=time.time_ns() // 1000,
            key=self.key,
            attempt=self.attempt,
            pid=os.getpid(),
            instance=int(os.environ["INSTANCE"]),
        )
        os.write(JOURNAL, json.dumps(fields).encode() + b"\n")

    def sleeps(self) -> Iterator[float]:
        """The seconds that the run has to sleep, one after the other."""
        if self.spec.get("ms"):
            yield self.spec["ms"] / 1000
        while self.action in ("hang", "ignore-cancel"):
            yield 0.02
        while self.action == "wait" and not os.path.exists(marker("release", self.key)):
            yield 0.02

    def interrupted(self) -> bool:
        """Record a cancellation, and report whether the run ends because of it."""
        if self.action == "ignore-cancel":
            return False
        self.note("end", result="interrupted")
        return True

    def end(self) -> None:
        self.note("end", result="ok" if self.action == "wait" else self.action)
        if self.action == "crash":
            os._exit(1)
        if self.action == "fail":
            raise Failure(self.key)
        if "rounds" in self.spec:
            create(marker("round", self.key))
