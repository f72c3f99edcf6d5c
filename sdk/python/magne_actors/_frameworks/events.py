"""Task events of a Celery application, for monitors such as Flower.

In Celery, the main process sends them. Here each worker process sends them, from its tasks'
signals. A background thread publishes them, so tasks never wait.
"""

from __future__ import annotations

import atexit
import contextvars
import logging
import os
import queue
import threading
import time
from typing import Any, Dict, Optional, Tuple

from celery import signals
from kombu.utils.encoding import safe_repr

_log = logging.getLogger("magne_actors._events")  # logging configurations may use this name
_WAITING = 100000  # queued events; further ones are dropped, for example while the broker is unreachable

# The state of the task in the current thread or greenlet.
_announced = contextvars.ContextVar("announced", default=False)  # whether task-received has already been sent
_started = contextvars.ContextVar("started", default=(0.0, ""))  # its start time and id


class Events:
    """Sends the events while node, the name of the worker that monitors see, is set."""

    def __init__(self, app: Any) -> None:
        self._app = app
        self._queue: queue.Queue[Any] = queue.Queue(_WAITING)
        self._node: Optional[str] = None
        self._starting = threading.Lock()
        self._pid = 0  # the process that publishes; processes forked by a task do not

    @property
    def node(self) -> Optional[str]:
        return self._node

    def begin(self, node: Optional[str], announced: bool) -> None:
        """Prepare for a task. announced says whether its task-received event has already been sent."""
        self._node = node
        _announced.set(announced)
        with self._starting:
            if node and not self._pid:
                self._start()

    def started_elsewhere(self) -> None:
        """Say that the outcome of a task is recorded in another thread or greenlet than the one in which it started."""
        _announced.set(True)

    def _start(self) -> None:
        self._pid = os.getpid()
        threading.Thread(target=self._publish, daemon=True).start()
        atexit.register(self._flush)
        for signal in "prerun", "success", "failure", "retry", "revoked", "unknown", "postrun":
            getattr(signals, f"task_{signal}").connect(getattr(self, f"_on_{signal}"), weak=False)

    def _send(self, kind: str, uuid: str, **fields: Any) -> None:
        if self._node and self._pid == os.getpid():
            try:
                self._queue.put_nowait((self._node, "task-" + kind, dict(fields, uuid=uuid, timestamp=time.time())))
            except queue.Full:
                pass

    def _received(self, task: Any, request: Any) -> None:
        if _announced.get():
            return
        self._send(
            "received",
            request.id,
            name=request.shadow or task.name,
            args=_shown(request.get("argsrepr"), request.args),
            kwargs=_shown(request.get("kwargsrepr"), request.kwargs),
            root_id=request.root_id,
            parent_id=request.parent_id,
            retries=request.retries or 0,
            eta=request.eta,
            expires=request.expires,
        )

    def _on_prerun(self, task: Any, **_: Any) -> None:
        _started.set((time.monotonic(), task.request.id))
        self._received(task, task.request)
        self._send("started", task.request.id)

    def _on_success(self, sender: Any, result: Any, **_: Any) -> None:
        self._send(
            "succeeded",
            sender.request.id,
            result=safe_repr(result)[:1024],
            runtime=time.monotonic() - _started.get()[0],
        )

    def _on_failure(self, sender: Any, task_id: str, exception: Any, einfo: Any, **_: Any) -> None:
        # The task's process died, possibly before it sent task-received.
        if task_id != _started.get()[1] and sender.request.id == task_id:
            self._received(sender, sender.request)
        self._send(
            "failed",
            task_id,
            exception=safe_repr(getattr(exception, "exc", None) or exception),
            traceback=str(getattr(einfo, "traceback", "")),
        )

    def _on_retry(self, request: Any, reason: Any, einfo: Any, **_: Any) -> None:
        self._send(
            "retried",
            request.id,
            exception=safe_repr(getattr(reason, "exc", None) or reason),
            traceback=str(getattr(einfo, "traceback", "")),
        )

    def _on_revoked(self, sender: Any, request: Any, terminated: bool, signum: Any, expired: bool, **_: Any) -> None:
        if request.id != _started.get()[1]:
            self._received(sender, request)
        self._send("revoked", request.id, terminated=terminated, signum=signum and int(signum), expired=expired)

    def _on_unknown(self, name: str, id: str, **_: Any) -> None:
        self._send("failed", id, exception=f"NotRegistered({name!r})")

    def _on_postrun(self, task_id: str, state: Any, retval: Any, **_: Any) -> None:
        if state == "REJECTED":
            self._send("rejected", task_id, requeue=bool(getattr(retval, "requeue", False)))

    def _publish(self) -> None:
        sender: Optional[Tuple[str, Any]] = None
        connection = None
        while True:
            node, kind, fields = self._queue.get()
            try:
                if sender is None or sender[0] != node:
                    connection = connection or self._app.connection_for_write()
                    sender = node, self._app.events.Dispatcher(connection, hostname=node, buffer_while_offline=False)
                sender[1].send(kind, **_plain(fields))
            except Exception as e:
                _log.warning("an event for monitors could not be sent: %s", e)
                if connection is not None:
                    connection.release()
                sender = connection = None
            finally:
                self._queue.task_done()

    def _flush(self) -> None:
        """At exit, wait up to a second for the queued events to be published."""
        end = time.monotonic() + 1
        while self._pid == os.getpid() and self._queue.unfinished_tasks and time.monotonic() < end:
            time.sleep(0.01)


def _shown(header: Optional[str], arguments: Any) -> str:
    """Return the text for arguments. An empty argsrepr or kwargsrepr hides them too."""
    return str(safe_repr(arguments)) if header is None else header


def _plain(fields: Dict[str, Any]) -> Dict[str, Any]:
    return {name: value.isoformat() if hasattr(value, "isoformat") else value for name, value in fields.items()}
