"""The pipes to magne-actors, shared by the Celery and Dramatiq workers.

Unlike with magne_actors.Worker, messages arrive as they were published, and the framework runs
them.
"""

from __future__ import annotations

import contextlib
import contextvars
import inspect
import json
import logging
import math
import os
import re
import select
import signal
import sys
import threading
import time
from typing import Any, Callable, Dict, Iterator, List, Optional, Set

from magne_actors._frameworks import native

from .._runtime.aliases import Frame
from .._runtime.constants import _TEXT, _TRACE
from .._runtime.errors import _text
from .._runtime.logs import LogHandler, _console, _mark
from .._runtime.protocol import _beat, _connect, _hello

_HELLO = 60000  # bytes of task names: a header may have 65,536
_SHOWN = 4096  # characters of a result or traceback that go into a job's record
_PLAIN = logging.Formatter()  # writes the message and the traceback

current_task = contextvars.ContextVar("magne_task_id", default=0)  # set by the pools that run tasks concurrently


class Link:
    """Reads tasks and writes replies, for one task at a time in the main thread.

    A reply is buffered until the next task begins or none is waiting, so that two frames need only
    one write. A concurrent pool reads with frames() instead, and writes to the channel itself.
    """

    def __init__(self) -> None:
        channel = _connect()
        if channel is None:
            sys.exit(
                "This program is a worker of magne-actors: start it with `magne-actors celery`, `magne-actors dramatiq` or `magne-actors run`."
            )
        _console()
        self.channel = channel
        self.ready = False  # whether the hello frame has been sent
        self._task = 0  # the id of the task that tasks() has yielded; 0 for none
        self.running = 0  # the id of the current task while it may be interrupted; otherwise 0
        self.interrupted: Callable[[str], None] = lambda reason: None  # raises inside the running task
        self.on_cancel: Optional[Callable[[Dict[str, Any]], None]] = None  # gets the cancel frames that tasks() reads
        self.busy: Callable[[], bool] = lambda: self._task != 0  # for the watchdog
        self.unconfirmed: Set[int] = set()  # the tasks that have published a message without getting a confirm
        self._held = b""
        self._cancels = False  # there may be a cancel frame for a task that waits
        self._beat_every = self._beat_at = math.inf  # heartbeats of frames(), in seconds and time.monotonic
        self._reading = True  # whether frames() has not yet seen the end of the pipe

    @property
    def task(self) -> int:
        """The id of the caller's task; 0 for none."""
        return current_task.get() or self._task

    def step(self, message: str) -> None:
        """Report the current stage of the worker's startup."""
        self.channel.send({"t": "step", "msg": message[:_TEXT]})

    def hello(
        self, tasks: List[str], concurrency: int = 1, stopping: Optional[Callable[[], object]] = None, pull: bool = True
    ) -> None:
        """Say that the worker is ready. stopping is called in the main thread when its pool begins to stop.

        pull is False for a worker that reads with frames().
        """
        caps = ["beat", "pull"] if pull else ["beat", "cancel", "keep"]
        if stopping is not None:
            call = stopping
            signal.signal(signal.SIGINT, lambda *_: call())
            caps.append("stop-signal")
        if callable(signal.getsignal(signal.SIGURG)):
            caps.append("term-signal")
        if concurrency == 1:
            signal.signal(signal.SIGUSR1, self._signalled)
        if concurrency == 1 or self.on_cancel:
            caps += ["cancel", "cancel-signal"]
        if sum(len(json.dumps(name)) + 1 for name in tasks) > _HELLO:
            tasks = []  # the list is only for display, so it can be omitted
        _hello(self.channel, tasks, concurrency, caps)
        self.ready = True

    def tasks(self) -> Iterator[Frame]:
        """Yield task frames until the supervisor stops the worker."""
        channel = self.channel
        os.set_blocking(channel.fd_in, False)
        for frame in iter(self._next, None):
            head = frame[0]
            kind = head["t"]
            if kind == "task":
                self._task = head["id"]
                if "mark" in head:
                    _mark(head["mark"])
                yield frame
                if "mark" in head:
                    _mark("")
                self._task = 0
            elif kind == "cancel" and self.on_cancel:
                self.on_cancel(head)
            elif kind == "welcome":
                _beat(channel, head, self.busy)
            elif kind == "drain":
                self.flush()
                return

    def frames(self, timeout: Optional[float]) -> Iterator[Frame]:
        """Wait up to timeout seconds, and yield the task, cancel and drain frames that have arrived.

        It also sends heartbeats.
        """
        channel = self.channel
        readable = native.poll()
        if self._reading:
            readable.register(channel.fd_in, select.POLLIN)
        if readable.poll(None if timeout is None else timeout * 1000):
            channel.fill()
        for head, body in iter(channel.take, None):
            if head["t"] == "welcome":
                self._beat_every = (head.get("beat_ms") or math.inf) / 1000
                self._beat_at = time.monotonic() + self._beat_every
            else:
                yield head, body
        if self._reading and channel.ended:
            self._reading = False
            yield {"t": "drain"}, b""
        if self._reading and time.monotonic() >= self._beat_at and self.busy():
            self._beat_at = time.monotonic() + self._beat_every
            channel.send({"t": "beat"})

    def _next(self) -> Optional[Frame]:
        """Return the next frame, or None at the end of the pipe. Flushes buffered replies before it blocks."""
        channel = self.channel
        while (frame := channel.take()) is None and not channel.ended:
            try:
                channel.fill()
            except BlockingIOError:
                self.flush()
                readable = select.poll()
                readable.register(channel.fd_in, select.POLLIN)
                readable.poll()
        return frame

    def begin(self, frame: bytes = b"") -> None:
        """Write the buffered replies and frame. Call it before any application code runs for a task."""
        if frame or self._held:
            held, self._held = self._held, b""
            self.channel.write(held + frame)

    flush = begin

    def answer(self, frame: bytes) -> None:
        """Buffer a task's reply frame."""
        self._held += frame

    def completed(self, id: int, frame: bytes) -> bytes:
        """Return a task's reply frame, with `unconfirmed` added if that applies."""
        if id not in self.unconfirmed:
            return frame
        self.unconfirmed.discard(id)
        return b'{"unconfirmed":true,' + frame[1:]

    def cancelled(self, id: int) -> Optional[str]:
        """Return the reason if the task has been cancelled, or None."""
        if not self._cancels:
            return None
        self._cancels = bool(self._read_cancels())
        return self.channel.cancelled(id)

    def take_cancels(self) -> Iterator[Dict[str, Any]]:
        """Yield the cancel frames that have arrived, without waiting. No other thread may read meanwhile."""
        for frame in self._read_cancels():
            self.channel._frames.remove(frame)
            yield frame[0]

    def _read_cancels(self) -> List[Frame]:
        channel = self.channel
        readable = native.poll()  # gevent's poll cannot be called from a signal handler
        readable.register(channel.fd_in, select.POLLIN)
        while not channel.ended and readable.poll(0):
            with contextlib.suppress(BlockingIOError):  # magne-actors has taken a task back
                channel.fill()
        return [frame for frame in channel._frames if frame[0]["t"] == "cancel"]

    def cancel_signal(self, id: int) -> str:
        """Return the name of the signal that a cancelled task was terminated with, or ""."""
        return next(
            (
                head.get("signal") or ""
                for head, _ in self.channel._frames
                if head["t"] == "cancel" and head.get("id") == id
            ),
            "",
        )

    def _signalled(self, *_: Any) -> None:
        """Handle SIGUSR1, which means that a cancel frame has arrived or an Alarm has fired."""
        if self.channel.writing:
            self.channel.after_write = self._signalled
            return
        self._cancels = True
        id = self.running
        if id:
            try:
                self.interrupted(self.cancelled(id) or "")
            except BaseException as e:
                native.raise_in_main(e, lambda: self.running == id)


def failure(
    link: Link,
    id: int,
    kind: str,
    message: str,
    trace: str = "",
    permanent: bool = True,
    reject: bool = False,
    expected: bool = False,
) -> bytes:
    """Return an `error` reply frame."""
    head = {"t": "error", "id": id, "kind": kind[:256], "msg": message[:_TEXT], "permanent": permanent}
    if reject:
        head["reject"] = True
    if expected:
        head["expected"] = True
    return link.channel.frame(head, trace[-_TRACE:].encode(errors="replace")[-link.channel.max_body :])


def done(id: int, result: Optional[str]) -> bytes:
    """Return an `ok` reply frame, with the text that the job's record shows as its result."""
    if not result:
        return b'{"t":"ok","id":%d}\n' % id
    if len(result) > _SHOWN:
        result = result[: _SHOWN - 3] + "..."
    body = result.encode(errors="replace")
    return b'{"t":"ok","id":%d,"len":%d}\n%b' % (id, len(body), body)


def traceback_body(trace: str) -> bytes:
    """Return the body with which `retried` passes a traceback on to the job's record."""
    if len(trace) > _SHOWN:
        trace = "..." + trace[3 - _SHOWN :]
    return json.dumps(trace).encode()


def retried(link: Link, id: int, error: BaseException, seconds: float, body: bytes = b"") -> bytes:
    """Return the reply for a failed attempt whose retry the framework has already published."""
    kind = type(error).__name__[:256]
    text = _text(error)[:_TEXT]
    return link.channel.frame(
        {"t": "ok", "id": id, "kind": kind, "msg": text, "after_ms": math.ceil(min(max(seconds, 0), 1e9) * 1000)}, body
    )


def not_run(name: str, result: Any) -> Optional[TypeError]:
    """Return an error if a task returned a coroutine or generator, whose code never ran; otherwise None."""
    if inspect.iscoroutine(result):
        result.close()  # or Python warns that it was never awaited
        return TypeError(
            f"{name} has returned a coroutine, whose code has not run: call it with asyncio.run in a plain function"
        )
    if inspect.isgenerator(result):
        code = result.gi_code
    elif inspect.isasyncgen(result):
        code = result.ag_code
    else:
        return None
    if code.co_name != "<genexpr>":
        return TypeError(
            f"{name} has returned a generator, whose code has not run: remove its yield, or iterate over it in a plain function"
        )
    return None


def on_term(handler: Callable[[], object]) -> None:
    """Handle SIGTERM in this process only.

    Forked children keep the default, because multiprocessing stops them with it.
    """
    signal.signal(signal.SIGTERM, lambda *_: handler())
    os.register_at_fork(after_in_child=lambda: signal.signal(signal.SIGTERM, signal.SIG_DFL))


def later(link: Link, id: int, seconds: float) -> bytes:
    """Return the reply that defers a task until its eta, which magne-actors could not read or check."""
    return link.channel.frame(
        {
            "t": "retry",
            "id": id,
            "kind": "NotDue",
            "after_ms": math.ceil(min(seconds, 1e9) * 1000),
            "msg": "its eta has not come",
        }
    )


class Log(LogHandler):
    """Replaces a framework's default log handler. Like that handler, it shortens no record.

    It writes to the original stderr where it cannot send frames: before the hello frame, in a process
    that a task has forked, and in a signal handler that has interrupted a write.
    """

    _standard = LogHandler._standard | {"data"}  # Celery's message already includes this field

    def __init__(self, link: Link, task: Callable[[], int]) -> None:
        super().__init__(link.channel, task)
        self._link = link

    def emit(self, record: logging.LogRecord) -> None:
        channel = self._link.channel
        try:
            interrupts_write = channel.writing and threading.get_ident() == channel._main
            if not self._link.ready or channel.forked or interrupts_write:
                print(record.levelname, self.format(record), file=sys.__stderr__, flush=True)
            elif record not in self._sent:
                for part in _parts(record):
                    super().emit(part)
                self._sent.add(record)
        except Exception:
            self.handleError(record)


def _parts(record: logging.LogRecord) -> Iterator[logging.LogRecord]:
    """Split a record that is too long for a log frame, at the ends of lines if possible."""
    text = _PLAIN.format(record)
    most = _TEXT
    if len(text) <= most:
        yield record
        return
    for part in re.findall(r".{1,%d}(?:\n|\Z)|.{%d}" % (most - 1, most), text, re.DOTALL):
        yield logging.makeLogRecord(
            {
                **vars(record),
                "msg": part.removesuffix("\n"),
                "args": (),
                "exc_info": None,
                "exc_text": None,
                "stack_info": None,
            }
        )


class Alarm:
    """Interrupts the main thread with SIGUSR1 at a given time.

    It uses a thread instead of setitimer, because the application may use SIGALRM. The thread
    rarely wakes up, so a limit that is not reached costs no system call.
    """

    def __init__(self) -> None:
        self.at: Optional[float] = None  # time.monotonic
        self._wakes: Optional[float] = None
        self._changed = native.Lock()  # released to tell the thread that the time has changed
        self._main = 0

    def set(self, at: float) -> None:
        """Call it in the main thread."""
        if not self._main:
            self._main = native.thread_id()
            native.start_thread(self._run, ())
        self.at = at
        wakes = self._wakes
        wakes_too_late = wakes is None or at < wakes
        if wakes_too_late and self._changed.locked():
            self._changed.release()

    def reached(self) -> bool:
        return self.at is not None and time.monotonic() >= self.at

    def _run(self) -> None:
        while True:
            self._wakes = None  # so that a concurrent set() notifies this thread
            self._wakes = at = self.at
            left = -1 if at is None else at - time.monotonic()
            if at is not None and left <= 0:
                signal.pthread_kill(self._main, signal.SIGUSR1)
                left = 0.1  # signal again: this one may have arrived during a write or between two tasks
            self._changed.acquire(True, min(left, 3600))
