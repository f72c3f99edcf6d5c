"""Progress reports."""

from __future__ import annotations

import threading
import time
from typing import TYPE_CHECKING, Any, Dict, Optional

if TYPE_CHECKING:
    from .protocol import _Channel


class _Progress:
    """Sends a task's progress reports, at most ten per second. The newest report waits for its turn."""

    def __init__(self, channel: _Channel) -> None:
        self.channel = channel
        self.lock = threading.Lock()
        self.newest: Optional[Dict[str, Any]] = None
        self.timer: Optional[threading.Timer] = None
        self.next = 0.0  # when the next report may be sent

    def report(self, head: Dict[str, Any]) -> None:
        with self.lock:
            wait = self.next - time.monotonic()
            self.newest = head
            if wait > 0 and self.timer is None:
                self.timer = threading.Timer(wait, self.flush)
                self.timer.daemon = True
                self.timer.start()
        if wait <= 0:
            self.flush()

    def flush(self) -> None:
        with self.lock:
            if self.timer is not None:
                self.timer.cancel()
            head, self.newest = self.newest, None
            self.timer = None
            if head is not None:
                self.next = time.monotonic() + 0.1
                self.channel.send(head)
