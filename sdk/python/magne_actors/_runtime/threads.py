"""Carries out the steps and waits that block their thread. Their order is not repeated in later runs."""

from __future__ import annotations

import threading
import time
from typing import Any, Awaitable, Callable, Set

from .errors import StepError, Suspended
from .history import _Operation
from .recorded import _RecordedSteps
from .steps import _numbering

_RECHECK = 0.05  # seconds between the requests of a thread that waits. The others have as long to begin their next step


class _Threads:
    def __init__(self, steps: _RecordedSteps) -> None:
        self.steps = steps
        self.own = threading.get_ident()
        self.in_use: Set[str] = set()
        self.paused: Set[str] = set()
        self.busy_until = 0.0
        self.began = time.monotonic()

    def is_own(self) -> bool:
        """Whether the caller is the thread that has called the task."""
        return threading.get_ident() == self.own

    async def carry_out(
        self, operation: _Operation, attempt: Callable[[_Operation], Awaitable[Any]], may_wait: bool
    ) -> Any:
        history = self.steps.history
        with _numbering:
            if operation.title in self.in_use:
                raise StepError(
                    f"{operation.title} is used by two threads at the same time: give each thread its own names"
                )
            self.in_use.add(operation.title)
        try:
            if self.is_own() and history.earlier_key(operation):
                # That wait may belong to another thread.
                time.sleep(max(0, self.began + 5 * _RECHECK - time.monotonic()))
                history.adopt(operation)
            history.passed.add(operation.key)
            self.expect_others()
            while True:
                try:
                    return await attempt(operation)
                except Suspended:
                    if not may_wait or not await self.pause(operation):
                        raise
        finally:
            self.expect_others()
            self.in_use.discard(operation.title)

    def expect_others(self) -> None:
        if len(self.in_use) > 1 or not self.is_own():
            self.busy_until = time.monotonic() + _RECHECK

    def is_idle(self) -> bool:
        return self.paused == self.in_use and time.monotonic() >= self.busy_until

    async def pause(self, operation: _Operation) -> bool:
        """Wait a moment, and return whether the run continues."""
        self.paused.add(operation.title)
        try:
            seconds = await self.steps.until_retry(True) if self.is_idle() else _RECHECK
            if seconds is None and self.is_idle():
                return False
            time.sleep(min(seconds or 0, _RECHECK))
            return self.steps.stop is None
        finally:
            self.paused.discard(operation.title)
