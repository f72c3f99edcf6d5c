"""Records where the failure of a branch has stopped the other branches, so that later runs stop them at the same steps and waits."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any, Dict, List, Optional, Set

from .steps import _Steps

if TYPE_CHECKING:
    import asyncio

_STOPPED_STEP = "(stopped branches)"  # magne-actors knows this name


class _StoppedOperations:
    """values has what earlier runs have recorded."""

    def __init__(self, values: Dict[str, Any]) -> None:
        self.recorded: Set[str] = set()
        self.unsaved: List[str] = []
        self.saving: Optional[asyncio.Future[None]] = None
        self.steps = 0
        while f"step:{_STOPPED_STEP}#{self.steps + 1}" in values:
            self.steps += 1
            self.recorded.update(values[f"step:{_STOPPED_STEP}#{self.steps}"])

    def add(self, operation: str) -> None:
        if operation not in self.recorded:
            self.unsaved.append(operation)

    async def save(self, steps: _Steps, blocking: bool) -> None:
        """Called only when the task continues after the failure, because a replay does not try a failed step again if anything was recorded after it."""
        if self.unsaved:
            self.steps += 1
            recording = self.record(steps, f"{_STOPPED_STEP}#{self.steps}", json.dumps(self.unsaved).encode(), blocking)
            self.unsaved = []
            if blocking:
                return await recording
            self.saving = asyncio.ensure_future(recording)  # other branches have to wait for it too
        if self.saving is not None and not blocking:
            await asyncio.shield(self.saving)

    async def record(self, steps: _Steps, name: str, value: bytes, blocking: bool) -> None:
        await steps.request("step", name, blocking)
        await steps.request("record", name, blocking, body=value)
