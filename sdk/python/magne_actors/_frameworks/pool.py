"""Execution pools: how a worker process runs its tasks, and how it interrupts one of them.

Serial runs one task at a time in the main thread. Threads and Greenlets (gevent.py) run many. They
enforce time limits and cancellations for each task, so that no task ends the process of the others.
Readers runs short tasks faster than Threads, but leaves their time limits to the framework.
"""

from __future__ import annotations

import contextlib
import ctypes
import math
import os
import queue
import signal
import sys
import threading
import time
import traceback
from typing import (
    Any,
    Callable,
    ContextManager,
    Dict,
    Iterator,
    List,
    NoReturn,
    Optional,
    Protocol,
    Set,
    Tuple,
    Type,
    TypeVar,
)

from magne_actors._app import Unusable
from magne_actors._frameworks import native
from magne_actors._frameworks.link import Alarm, Link, current_task

from .._runtime.aliases import Frame

T = TypeVar("T")
# Takes the id, headers and body of a task frame, and returns the reply.
Run = Callable[[int, Dict[str, str], bytes], bytes]

# Reasons for an interruption, in addition to "revoked" and "shutdown" from cancel frames.
SOFT_LIMIT = "timeout"  # also the reason in the cancel frame for the pool's timeout.soft
HARD_LIMIT = "time limit"

MOST = 10000  # the most tasks that magne-actors gives one process
_TICK = 0.05  # seconds between checks of the time limits
_GRACE = 1.0  # seconds that an interrupted task has to end before its outcome is recorded without it
_QUIET = 0.02  # seconds; a busy process may wait almost this long for a CPU or its next task

_CELERY_POOLS = {
    "prefork": "prefork",
    "processes": "prefork",
    "solo": "solo",
    "threads": "threads",
    "thread": "threads",
    "gevent": "gevent",
}


def celery_pool(setting: Any) -> str:
    """Return the name of the pool that -P or worker_pool asks for. Celery also takes a class or its path."""
    text = setting if isinstance(setting, str) else f"{setting.__module__}:{setting.__name__}"
    name = text.removeprefix("celery.concurrency.").removesuffix(":TaskPool").removesuffix(".TaskPool")
    if name not in _CELERY_POOLS:
        advice = (
            "use -P gevent, which runs tasks in greenlets too"
            if name == "eventlet"
            else "use -P prefork, solo, threads or gevent"
        )
        raise Unusable(f"the pool {text} (-P or worker_pool) is not supported", advice)
    return _CELERY_POOLS[name]


def patch_gevent() -> None:
    """Make the standard library cooperative. Call it before the framework and the application are imported."""
    try:
        from gevent import monkey
    except ModuleNotFoundError:
        raise Unusable(
            f"{sys.executable} has no gevent", "install gevent in the application's virtual environment"
        ) from None
    monkey.patch_all()


class Interruptible(Protocol):
    """One run of a task, as a pool sees it.

    It may also have a method give_up, which records the outcome of the task and returns its reply. A
    concurrent pool calls it if the task does not end after an exception that it should not catch.
    """

    def exception(self, reason: str, signal: str) -> Optional[Type[BaseException]]:
        """Return the exception to raise in the task, or None to let it run. signal is the name in a cancel frame, or
        "".
        """


class Pool(Protocol):
    concurrency: int  # for the hello frame

    def serve(self, run: Run) -> None:
        """Call run for each task, until magne-actors stops the worker."""

    def call(
        self, id: int, task: Interruptible, function: Callable[[], T], soft: Optional[float], hard: Optional[float]
    ) -> T:
        """Call function from within run.

        Only this call is interrupted, after soft and hard seconds or by a cancel frame.
        """


class Serial:
    """Runs one task at a time in the main thread.

    It leaves the hard time limit to magne-actors, which ends the process.
    """

    concurrency = 1

    def __init__(self, link: Link) -> None:
        self._link = link
        self._alarm = Alarm()
        self._task: Any = None
        self._cancelled = False  # whether the current task has been told of its cancel frame
        link.interrupted = self._interrupt

    def serve(self, run: Run) -> None:
        link = self._link
        for head, body in link.tasks():
            link.answer(run(head["id"], head["hdr"], body))

    def call(
        self, id: int, task: Interruptible, function: Callable[[], T], soft: Optional[float], hard: Optional[float]
    ) -> T:
        link = self._link
        self._task = task
        self._cancelled = False
        link.running = id  # set last, because it lets the signal handler interrupt the task
        try:
            reason = link.cancelled(id)
            if reason:
                self._cancelled = True
                self._raise(reason, "")
            if soft:
                self._alarm.set(time.monotonic() + soft)
            return function()
        finally:
            link.running = 0
            self._alarm.at = self._task = None

    def _interrupt(self, reason: str) -> None:
        """Interrupt the running task. Called from a signal handler in the main thread."""
        if reason and not self._cancelled:
            self._cancelled = True
            self._raise(reason, self._link.cancel_signal(self._link.running))
        elif self._alarm.reached():
            self._alarm.at = None
            self._raise(SOFT_LIMIT, "")

    def _raise(self, reason: str, signal: str) -> None:
        error = self._task.exception(reason, signal)
        if error is not None:
            raise error()


def _raise_in_thread(thread: int, error: Optional[Type[BaseException]]) -> None:
    """Raise error when the thread next runs Python code. None discards an exception that has not been raised yet."""
    ctypes.pythonapi.PyThreadState_SetAsyncExc(ctypes.c_ulong(thread), error and ctypes.py_object(error))


def _has_handler(signum: int) -> bool:
    """Return whether a signal is handled. signal.getsignal would miss the handler of faulthandler.register."""
    getsig = ctypes.PYFUNCTYPE(ctypes.c_size_t, ctypes.c_int)(("PyOS_getsig", ctypes.pythonapi))
    return getsig(signum) not in (signal.SIG_DFL, signal.SIG_IGN)


class Readers:
    """Runs tasks in a fixed number of threads. It interrupts a cancelled task as Threads does.

    A free thread reads the next task itself. The tasks therefore wait in the pipe, where magne-actors
    can take them back, and none is handed from one thread to another. The whole life of each thread is
    wrapped in the context manager lifetime.
    """

    def __init__(self, link: Link, threads: int, lifetime: Callable[[], ContextManager[Any]]) -> None:
        self.concurrency = threads
        self._link = link
        self._lifetime = lifetime
        self._tasks: Iterator[Frame] = link.tasks()
        self._reading = threading.Lock()
        self._spare = threading.Lock()
        self._replying = threading.Lock()  # held by a thread that is about to become free
        self._finished = threading.Barrier(threads)
        self._open: Set[int] = set()  # the ids of the tasks that have not been replied to
        self._taken = self._seen = 0  # the number of reads, and its value when a spare thread last checked
        self._since = 0.0  # when _seen last changed
        # The tasks that may be interrupted, with their threads.
        self._running: Dict[int, Tuple[Interruptible, int]] = {}
        self._cancelled: Dict[int, str] = {}  # the reasons, by task
        # Guards _running and _cancelled, so that no exception reaches a thread after its task has ended.
        self._lock = native.Lock()
        self._signalled = False  # whether a cancel frame may be waiting in the pipe
        link.busy = lambda: bool(self._open)

    def accept_cancels(self) -> None:
        """Let cancellations interrupt tasks, if that is safe. Call it after the application has booted, before the
        hello frame.

        If gevent has patched the threads, the signal handler could wait for a lock that its own thread holds.
        """
        if not native.patched() and not _has_handler(signal.SIGUSR1):
            self._link.on_cancel = self._cancel
            signal.signal(signal.SIGUSR1, self._on_signal)

    def serve(self, run: Run) -> None:
        threads = [threading.Thread(target=self._work, args=(run,), daemon=True) for _ in range(self.concurrency)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()  # magne-actors enforces the shutdown timeout

    def call(
        self, id: int, task: Interruptible, function: Callable[[], T], soft: Optional[float], hard: Optional[float]
    ) -> T:
        try:
            try:
                with self._lock:
                    self._running[id] = task, threading.get_ident()
                    reason = self._cancelled.get(id)
                error = reason and task.exception(reason, "")
                if error:
                    raise error()
                return function()
            finally:
                self._leave(id)
        finally:
            if id in self._running:  # the exception arrived inside _leave
                self._leave(id)

    def _leave(self, id: int) -> None:
        if self._link.channel.forked:  # another thread may have held the lock when the task forked
            return
        with self._lock:
            if id in self._cancelled:
                _raise_in_thread(threading.get_ident(), None)
            self._running.pop(id, None)

    def _cancel(self, head: Dict[str, Any]) -> None:
        id = head["id"]
        with self._lock:
            self._cancelled[id] = head.get("reason") or "cancelled"
            if id in self._running:
                task, thread = self._running[id]
                error = task.exception(self._cancelled[id], "")
                if error:
                    _raise_in_thread(thread, error)

    def _on_signal(self, *_: Any) -> None:
        """Handle the SIGUSR1 that follows a cancel frame, because no thread reads while all are busy."""
        self._signalled = not self._link.channel.forked
        self._apply_cancels()

    def _apply_cancels(self) -> None:
        """Read the cancel frames. If another thread is reading, that one finds them or calls this afterwards."""
        while self._signalled and self._reading.acquire(blocking=False):
            try:
                self._signalled = False
                for head in self._link.take_cancels():
                    self._cancel(head)
            finally:
                self._reading.release()

    def _work(self, run: Run) -> None:
        try:
            with self._lifetime():
                for head, body in iter(self._take, None):
                    id = head["id"]
                    self._open.add(id)
                    reply = run(id, head["hdr"], body)
                    with self._replying:
                        self._link.channel.write(reply)
                    self._open.discard(id)
                    self._cancelled.pop(id, None)
                self._finished.wait()
        except BaseException:
            crash()

    def _take(self) -> Optional[Frame]:
        if self._attended():
            self._stand_by()
        with self._reading:
            self._taken += 1
            frame = next(self._tasks, None)
        if self._signalled:
            self._apply_cancels()
        return frame

    def _attended(self) -> bool:
        return self._reading.locked() or self._replying.locked()

    def _stand_by(self) -> None:
        """Keep a spare thread waiting while the other threads keep up.

        Passing the GIL between threads takes longer than a short task. Spare threads resume one by one
        when all others are running tasks. They all resume when no task has come for a while, so that an
        idle process does not poll.
        """
        with self._spare:
            pause = 0.001
            while True:
                if self._taken != self._seen:
                    self._seen = self._taken
                    self._since = time.monotonic()
                elif time.monotonic() - self._since > _QUIET:
                    return
                time.sleep(pause)
                if not self._attended():
                    return
                pause = min(2 * pause, 0.008)


class Abandoned(BaseException):
    """Ends the run of a task whose outcome has been recorded without it."""


class Job:
    """A task that a concurrent pool has received and not yet replied to."""

    __slots__ = (
        "id",
        "headers",
        "body",
        "task",
        "runner",
        "cancel",
        "error",
        "soft_at",
        "hard_at",
        "give_up_at",
        "interrupted",
        "abandoned",
    )

    def __init__(self, id: int, headers: Dict[str, str], body: bytes) -> None:
        self.id = id
        self.headers = headers
        self.body = body
        self.task: Optional[Interruptible] = None  # set while the task may be interrupted
        self.runner: Any = None  # its thread's id, or its greenlet
        self.cancel: Optional[str] = None  # the reason, if it was cancelled before it began
        self.error: Optional[Type[BaseException]] = None  # the exception that has yet to be raised in the task
        self.soft_at = self.hard_at = self.give_up_at = math.inf  # time.monotonic
        self.interrupted = self.abandoned = False


class Concurrent:
    """The common part of the pools that run many tasks at once.

    A real thread reads the frames and watches the time limits, so it works even while a task blocks
    all others. It passes each task to a runner, which is a thread or a greenlet. With lifetime, a runner
    stays for further tasks, and its whole life is wrapped in that context manager.
    """

    concurrency = MOST

    def __init__(self, link: Link, lifetime: Optional[Callable[[], ContextManager[Any]]]) -> None:
        self._link = link
        self._lifetime = lifetime
        self._run: Run
        self._jobs: Dict[int, Job] = {}
        self._idle: List[Any] = []  # the inboxes of runners that wait for a task
        # Guards Job.task, so that no exception reaches a runner after its task has ended.
        self._lock = native.Lock()
        self._check_at = math.inf  # no job needs attention before this time
        link.busy = lambda: bool(self._jobs)

    # A subclass implements these.

    def _start(self, job: Job) -> None:
        """Have a runner take the job. Called by the reader."""
        raise NotImplementedError

    def _spawn(self, function: Callable[..., None], *args: Any) -> None:
        """Call function in a new runner. Called by the reader."""
        raise NotImplementedError

    def _throw(self, job: Job) -> None:
        """Raise job.error in the job's runner.

        Called by the reader with the lock held, and again while job.error is set.
        """
        raise NotImplementedError

    def _current(self) -> Any:
        """Return the value for Job.runner."""
        raise NotImplementedError

    def _inbox(self) -> Any:
        """Return an object whose get method waits for the runner's next job, or for None."""
        raise NotImplementedError

    def _forget(self, job: Job) -> None:
        """Discard an exception that has not reached the runner yet."""

    # The reader.

    def _read(self) -> None:
        """Read frames until magne-actors stops the worker and all tasks have been replied to."""
        link = self._link
        draining = False
        while self._jobs or not draining:
            for head, body in link.frames(_TICK if self._jobs or draining else None):
                kind = head["t"]
                if kind == "task":
                    job = self._jobs[head["id"]] = Job(head["id"], head["hdr"], body)
                    self._start(job)
                elif kind == "cancel":
                    self._cancel(head)
                elif kind == "drain":
                    draining = True
            now = time.monotonic()
            if now >= self._check_at:
                self._check(now)

    def _cancel(self, head: Dict[str, Any]) -> None:
        job = self._jobs.get(head["id"])
        if job is not None:
            with self._lock:
                job.cancel = head.get("reason") or "cancelled"
                self._interrupt(job, job.cancel, head.get("signal") or "")

    def _interrupt(self, job: Job, reason: str, signal: str = "") -> None:
        error = job.task and job.task.exception(reason, signal)
        if error:
            job.error = error
            job.interrupted = True
            self._throw(job)
            # A task may catch an ordinary exception and go on.
            if not issubclass(error, Exception) and hasattr(job.task, "give_up"):
                job.give_up_at = min(job.give_up_at, time.monotonic() + _GRACE)
            self._check_at = 0

    def _check(self, now: float) -> None:
        """Interrupt the tasks that have reached a time limit, and give up on those that do not end."""
        self._check_at = now + 1  # a runner may lower it at the same time, and its update could be lost
        soonest = math.inf
        for job in list(self._jobs.values()):
            if job.error or min(job.soft_at, job.hard_at, job.give_up_at) <= now:
                with self._lock:
                    self._attend(job, now)
            soonest = min(soonest, job.soft_at, job.hard_at, job.give_up_at, now if job.error else math.inf)
        self._check_at = min(self._check_at, max(soonest, now + _TICK))

    def _attend(self, job: Job, now: float) -> None:
        if job.task is None:
            return
        if job.give_up_at <= now and not job.abandoned:
            job.give_up_at = math.inf
            job.abandoned = True
            self._spawn(self._give_up, job, job.task)
        elif job.hard_at <= now:
            job.soft_at = job.hard_at = math.inf
            self._interrupt(job, HARD_LIMIT)
        elif job.soft_at <= now:
            job.soft_at = math.inf
            self._interrupt(job, SOFT_LIMIT)
        elif job.error:
            self._throw(job)

    # The runners.

    def _work(self, job: Optional[Job]) -> None:
        """Run jobs in a thread or greenlet that is reused, until its inbox returns None."""
        inbox = self._inbox()
        with (self._lifetime or contextlib.nullcontext)():
            while job is not None:
                reply = self._execute(job)
                self._idle.append(inbox)  # before the reply, which makes magne-actors send the next task
                self._reply(job, reply)
                job = inbox.get()

    def _execute(self, job: Job) -> bytes:
        current_task.set(job.id)
        try:
            return self._run(job.id, job.headers, job.body)
        except Abandoned:
            return b""
        except BaseException:
            crash()
        finally:
            current_task.set(0)

    def _reply(self, job: Job, reply: bytes) -> None:
        if reply:
            try:
                self._link.channel.write(reply)
            finally:
                del self._jobs[job.id]

    def _give_up(self, job: Job, task: Any) -> None:
        current_task.set(job.id)
        try:
            self._reply(job, task.give_up())
        except BaseException:
            crash()

    def call(
        self, id: int, task: Interruptible, function: Callable[[], T], soft: Optional[float], hard: Optional[float]
    ) -> T:
        job = self._jobs[id]
        if soft or hard:
            now = time.monotonic()
            job.soft_at = now + (soft or math.inf)
            job.hard_at = now + (hard or math.inf)
            self._check_at = min(self._check_at, job.soft_at, job.hard_at)
        job.runner = self._current()
        try:
            try:
                with self._lock:
                    cancel = job.cancel
                    job.task = task
                error = cancel and task.exception(cancel, "")
                if error:
                    raise error()
                return function()
            finally:
                self._leave(job)
        finally:
            if job.task is not None:  # the exception arrived inside _leave
                self._leave(job)
            if job.abandoned:
                raise Abandoned()

    def _leave(self, job: Job) -> None:
        if self._link.channel.forked:  # the reader may have held the lock when the task forked
            job.task = None
            return
        with self._lock:
            if job.interrupted:
                self._forget(job)
            job.task = job.error = None
            job.soft_at = job.hard_at = job.give_up_at = math.inf


def crash() -> NoReturn:
    """End the process after an unexpected error in the pool itself. Otherwise a task would never get its reply."""
    traceback.print_exc(file=sys.__stderr__)
    os._exit(1)


class Threads(Concurrent):
    """Runs each task in a thread, and starts threads as they are needed. The main thread is the reader.

    Python raises an exception in another thread only when that thread runs Python code. A task that
    waits in a system call gets it afterwards, and keeps its thread until then.
    """

    def serve(self, run: Run) -> None:
        self._run = run
        self._read()

    def _start(self, job: Job) -> None:
        if self._idle:
            self._idle.pop().put(job)
        else:
            self._spawn(self._work, job)

    def _spawn(self, function: Callable[..., None], *args: Any) -> None:
        threading.Thread(target=function, args=args, daemon=True).start()

    def _throw(self, job: Job) -> None:
        _raise_in_thread(job.runner, job.error)
        job.error = None

    def _forget(self, job: Job) -> None:
        _raise_in_thread(job.runner, None)

    def _current(self) -> Any:
        return threading.get_ident()

    def _inbox(self) -> Any:
        return queue.SimpleQueue()
