"""Sends the signals that Celery sends from its main process.

With prefork, the companion sends them. With the other pools Celery's main process also runs the
tasks, so handlers and tasks share their memory, and the process that runs the tasks sends them.
"""

from __future__ import annotations

import threading
import time
from typing import Any

from celery import signals

_HEARTBEAT = 2.0  # seconds, as in Celery
_SIGNALS = signals.worker_ready, signals.heartbeat_sent, signals.worker_shutting_down, signals.worker_shutdown


def sent_by_companion(instance: Any) -> bool:
    return bool(instance.pool_cls == "prefork")


def have_handlers() -> bool:
    return any(each.receivers for each in _SIGNALS)


class WorkerSignals:
    """Sends the worker signals of this process, unless another process is responsible for them."""

    def __init__(self, instance: Any, in_companion: bool) -> None:
        self._instance = instance
        self.enabled = in_companion == sent_by_companion(instance)
        self._told = threading.Lock()

    def ready(self) -> None:
        if not self.enabled:
            return
        signals.worker_ready.send(sender=self._instance)
        if signals.heartbeat_sent.receivers and not self._instance.options["without_heartbeat"]:
            threading.Thread(target=self._heartbeat, daemon=True).start()

    def _heartbeat(self) -> None:
        while True:
            signals.heartbeat_sent.send(sender=self._instance)
            time.sleep(self._instance.options["heartbeat_interval"] or _HEARTBEAT)

    def shutting_down(self) -> None:
        """Send worker_shutting_down, unless it has been sent."""
        if self.enabled and self._told.acquire(blocking=False):
            signals.worker_shutting_down.send(sender=self._instance.hostname, sig="SIGTERM", how="Warm", exitcode=0)

    def shutdown(self) -> None:
        if self.enabled:
            self.shutting_down()
            signals.worker_shutdown.send(sender=self._instance)
