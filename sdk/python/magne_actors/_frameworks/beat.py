"""Runs Celery's beat (-B) in a thread of the companion, while magne-actors assigns it to this instance."""

from __future__ import annotations

import logging
import threading
import time
from datetime import timedelta
from typing import Any, Optional

from celery import beat, schedules, signals

from .._runtime.errors import _text

_log = logging.getLogger("celery.beat")
_LEASE = 10.0  # seconds for which an assignment holds. The fleet needs longer to replace an instance that hangs
_RETRY = 5.0  # seconds between a failure and the next attempt


def service(instance: Any) -> Any:
    """Return a new beat service with the worker's --scheduler and --schedule."""
    return beat.Service(instance.app, schedule_filename=instance.schedule_filename, scheduler_cls=instance.scheduler)


def skip_sent(scheduler: Any, ago: timedelta) -> None:
    """Count the runs that were due until that long ago as sent, because another instance has sent them.

    This is needed only for the default scheduler, whose file each instance has to itself.
    """
    for entry in scheduler.schedule.values():
        until = entry.default_now() - ago
        behind = until - entry.schedule.maybe_make_aware(entry.last_run_at)
        if behind <= timedelta():
            continue
        if type(entry.schedule) is schedules.schedule and entry.schedule.run_every:
            # Stay on the original schedule, or frequent takeovers would postpone the task for ever.
            until -= behind % entry.schedule.run_every
        entry.last_run_at = until


class Beat:
    """Starts and stops the scheduler as assign says."""

    def __init__(self, instance: Any) -> None:
        self._instance = instance
        self._until = 0.0  # the end of the assignment; time.monotonic
        self._elsewhere: Optional[float] = None  # when beat was last known to run on another instance
        self._error = ""
        self._changed = threading.Event()
        self._thread: Optional[threading.Thread] = None

    def assign(self, where: str) -> str:
        """Note where beat is to run: "here", "elsewhere" or "nowhere". Return why it fails here, or ""."""
        now = time.monotonic()
        self._until = now + _LEASE if where == "here" else 0
        if where == "elsewhere":
            self._elsewhere = now
        if where != "here":
            self._changed.set()
        elif self._thread is None or not self._thread.is_alive():
            self._thread = threading.Thread(target=self._run, name="Beat", daemon=True)
            self._thread.start()
        return self._error

    def stop(self) -> None:
        """Stop the scheduler, and give it a moment to save its state."""
        self.assign("nowhere")
        if self._thread is not None:
            self._thread.join(2)

    def _assigned(self) -> bool:
        return time.monotonic() < self._until

    def _wait(self, seconds: float) -> None:
        self._changed.wait(seconds)
        self._changed.clear()

    def _run(self) -> None:
        self._instance.app.set_current()
        while self._assigned():
            try:
                self._schedule()
            except Exception as e:
                _log.exception("beat has failed, and starts again in %d s", _RETRY)
                self._error = f"{type(e).__name__}: {_text(e)}"
                self._wait(_RETRY)
        self._error = ""

    def _schedule(self) -> None:
        """Do what celery.beat.Service.start does, which cannot be interrupted while it sleeps."""
        _log.info("beat: Starting...")
        sender = service(self._instance)
        scheduler = sender.scheduler
        try:
            if self._elsewhere is not None and isinstance(scheduler, beat.PersistentScheduler):
                skip_sent(scheduler, timedelta(seconds=time.monotonic() - self._elsewhere))
            signals.beat_init.send(sender=sender)
            signals.beat_embedded_init.send(sender=sender)
            while self._assigned():
                interval = scheduler.tick()
                self._error = ""
                if interval and interval > 0:
                    self._wait(interval)
                    if scheduler.should_sync():
                        scheduler._do_sync()
        finally:
            _log.info("beat: Shutting down...")
            scheduler.close()
