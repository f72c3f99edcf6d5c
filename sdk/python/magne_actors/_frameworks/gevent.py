"""The execution pool that runs each task in a greenlet."""

from __future__ import annotations

import collections
import signal
from types import FrameType
from typing import Any, Callable, ContextManager, Deque, Dict, Optional, Tuple

import gevent
from gevent.hub import Waiter

from magne_actors._frameworks import native
from magne_actors._frameworks.link import Link
from magne_actors._frameworks.pool import Concurrent, Job, Run, crash

# The signal handler must not raise in these modules, which may be switching greenlets or writing a frame.
_OURS = "gevent", "magne_"


class Greenlets(Concurrent):
    """Runs the tasks in the main thread's event loop. The reader is a second, real thread.

    Without lifetime, each task gets a new greenlet, as in Celery.
    """

    def __init__(self, link: Link, lifetime: Optional[Callable[[], ContextManager[Any]]]) -> None:
        super().__init__(link, lifetime)
        # The calls that the reader passes to the event loop.
        self._calls: Deque[Tuple[Callable[..., Any], Tuple[Any, ...]]] = collections.deque()
        self._wake = gevent.get_hub().loop.async_()
        self._main = native.thread_id()
        self._blocking: Dict[Any, Job] = {}  # by greenlet: interrupted tasks that do not yield

    def serve(self, run: Run) -> None:
        self._run = run
        ended = Waiter()
        signal.signal(signal.SIGUSR1, self._signalled)
        self._wake.start(self._run_calls)
        native.start_thread(self._reader, (ended,))
        ended.get()
        while self._idle:  # each runner exits its lifetime context manager
            inbox = self._idle.pop()
            runner = inbox.greenlet
            gevent.get_hub().loop.run_callback(inbox.switch, None)
            runner.join()

    def _reader(self, ended: Any) -> None:
        try:
            self._read()
        except BaseException:
            crash()
        self._in_loop(ended.switch, None)

    def _in_loop(self, function: Callable[..., Any], *args: Any) -> None:
        self._calls.append((function, args))
        self._wake.send()

    def _run_calls(self) -> None:
        # Later calls wait for the next turn of the loop, so that timers and sockets are served.
        for _ in range(len(self._calls)):
            function, args = self._calls.popleft()
            function(*args)

    def _start(self, job: Job) -> None:
        self._in_loop(self._begin, job)

    def _begin(self, job: Job) -> None:
        if self._idle:
            self._idle.pop().switch(job)
        else:
            gevent.spawn(self._work if self._lifetime else self._work_once, job)

    def _work_once(self, job: Job) -> None:
        self._reply(job, self._execute(job))

    def _spawn(self, function: Callable[..., None], *args: Any) -> None:
        self._in_loop(gevent.spawn, function, *args)

    def _throw(self, job: Job) -> None:
        if job.runner.gr_frame is None:  # it is running, and the event loop has to wait until it yields
            self._blocking = {job.runner: job}
            signal.pthread_kill(self._main, signal.SIGUSR1)
        if len(self._calls) < 2 * self.concurrency:  # the reader repeats this for as long as the loop is blocked
            self._in_loop(self._deliver, job)

    def _deliver(self, job: Job) -> None:
        error, job.error = job.error, None
        if error is not None and job.task is not None:
            job.runner.throw(error())

    def _signalled(self, _: int, frame: Optional[FrameType]) -> None:
        job = self._blocking.get(gevent.getcurrent())
        if job is None or job.task is None or frame is None or frame.f_globals.get("__name__", "").startswith(_OURS):
            return
        error, job.error = job.error, None
        if error is not None:
            raise error()

    def _current(self) -> Any:
        return gevent.getcurrent()

    def _inbox(self) -> Any:
        return Waiter()
