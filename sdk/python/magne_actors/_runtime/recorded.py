"""The state of a durable run that its scheduler and its threads share."""

from __future__ import annotations

from typing import Any, Dict, Optional

from .history import _History
from .steps import _Steps
from .stopped import _StoppedOperations


class _RecordedSteps(_Steps):
    """start has what earlier runs have recorded."""

    def __init__(self, plain: _Steps, start: Dict[str, Any]) -> None:
        super().__init__(plain.ctx, plain.task, plain.ask)
        self.history = _History(start)
        # Suspended, or the error for a misuse. The task may catch it, so it is kept to prevent further operations.
        self.stop: Optional[BaseException] = None
        self.stopped = _StoppedOperations(self.history.values)

    async def until_retry(self, blocking: bool) -> Optional[float]:
        """Return the seconds until a step is retried in this run, or None if the job should be suspended."""
        milliseconds = await self.request("idle", "", blocking)
        return int(milliseconds) / 1000 if milliseconds else None
