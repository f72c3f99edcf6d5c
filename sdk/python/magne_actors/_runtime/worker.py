"""The base class of Worker, and the main loop that runs one task at a time."""

from __future__ import annotations

import contextlib
import gc
import inspect
import json
import logging
import os
import signal
import sys
from typing import Any, AsyncIterator, Callable, Dict, Iterator, List, Optional, Tuple, TypeVar, Union

from .aliases import Seconds
from .constants import _HOOK
from .context import Context, _current, _idle
from .errors import _clip, _drop_tracebacks
from .executor import _Executor
from .hooks import _raise_if_cancelled, _Run
from .logs import _capture_logging, _console, _mark
from .mistakes import _creator, _explain_celery_calls, _hook_mistakes, _is_handling_request, _is_loading
from .options import _check_name
from .protocol import _beat, _Channel, _connect, _hello
from .replies import _reply
from .schedules import _check_schedule_args, _schedule_json
from .tasks import _json, _key, _registry, _Task
from .tracing import _attach_trace, _flushing_spans

Hook = TypeVar("Hook", bound=Callable[[Context, Callable[[], Any]], Any])
Lifespan = TypeVar("Lifespan", bound=Callable[[], Any])


class BaseWorker:
    """The part of Worker that runs tasks. It knows nothing of Jobs and of decoding."""

    def __init__(self, concurrency: int = 1, heartbeat: bool = True) -> None:
        if concurrency < 1:
            raise ValueError(f"concurrency {concurrency}, want at least 1")
        self.concurrency = concurrency
        self.heartbeat = heartbeat
        self._tasks: Dict[str, _Task] = {}
        self._hooks: List[Tuple[Callable[..., Any], bool]] = []  # outermost first, each with whether it is async
        self._lifespans: List[Callable[[], Any]] = []  # each returns a context manager
        self._async_lifespans: List[Callable[[], Any]] = []
        self._schedules: List[Dict[str, Any]] = []
        self._described: Dict[str, Any] = {}  # what a framework adds to the description
        self._settings: Dict[str, Any] = {}  # what a framework adds to the settings in the hello frame
        self._has_started = False
        self._creator = _creator()
        self._load_task: Callable[[str], None] = lambda name: None  # may register a task that is not known yet
        self._running: Optional[Context] = None  # the task running in the main thread
        self._draining = False
        self._channel = _connect()

    def _register(self, task: _Task) -> None:
        if hasattr(type(task.function), "_is_batched"):
            raise TypeError(f"{task.name} is batched, so it cannot be a task: write a task that calls it with one item")
        if task.name in self._tasks:
            raise ValueError(f"two tasks {task.name!r}")
        _check_name(task.name)
        self._tasks[task.name] = task
        _explain_celery_calls(task.function)
        first = _registry.get(_key(task.function))
        # A function with two names is sent under the first.
        if first is None or self._tasks.get(first.name) is not first:
            _registry[_key(task.function)] = task

    def around(self, hook: Hook) -> Hook:
        """Register hook(task, run), which is called for each task and returns the result of run().

        task is the Context. run() runs the task, and raises what the task raises. An async hook runs
        on the event loop and awaits run(). A plain hook runs in a thread, which is the task's own if
        the task is a plain function. The hook that is registered first is the outermost. If a hook
        returns None without calling run, the attempt fails.
        """
        inner = inspect.unwrap(hook)
        if inspect.isgeneratorfunction(inner) or inspect.isasyncgenfunction(inner):
            raise TypeError("an around hook takes (task, run) and calls run(): it cannot use yield")
        self._hooks.append((hook, any(inspect.iscoroutinefunction(f) for f in (hook, inner, type(inner).__call__))))
        return hook

    def lifespan(self, function: Lifespan) -> Lifespan:
        """Register a function with one yield, or a context manager that contextlib has made of one.

        The code before the yield runs before the process takes its first task, and the code after
        it runs after the last task. An async function runs on the same event loop as the tasks.
        """
        manager: Any = function
        if inspect.isasyncgenfunction(function):
            manager = contextlib.asynccontextmanager(manager)
        elif inspect.isgeneratorfunction(function):
            manager = contextlib.contextmanager(manager)
        if inspect.isasyncgenfunction(inspect.unwrap(function)):
            self._async_lifespans.append(manager)
        elif inspect.isgeneratorfunction(inspect.unwrap(function)):
            self._lifespans.append(manager)
        else:
            raise TypeError("a lifespan function needs a yield between its startup code and its shutdown code")
        return function

    @contextlib.contextmanager
    def _started(self) -> Iterator[None]:
        """Enter the plain lifespans. They run outside the event loop, where blocking code is allowed."""
        with contextlib.ExitStack() as stack:
            for lifespan in self._lifespans:
                stack.enter_context(lifespan())
            yield

    @contextlib.asynccontextmanager
    async def _started_on_loop(self) -> AsyncIterator[None]:
        async with contextlib.AsyncExitStack() as stack:
            for lifespan in self._async_lifespans:
                await stack.enter_async_context(lifespan())
            yield

    def schedule(
        self,
        task: Union[str, Callable[..., Any]],
        *,
        cron: Optional[str] = None,
        timezone: Optional[str] = None,
        every: Union[Seconds, str, None] = None,
        args: Union[List[Any], Tuple[Any, ...]] = (),
        kwargs: Optional[Dict[str, Any]] = None,
        name: Optional[str] = None,
        queue: Optional[str] = None,
        jitter: Union[Seconds, str] = 0,
        missed: str = "once",
        expires: Union[Seconds, str, None] = None,
        priority: int = 0,
        headers: Optional[Dict[str, str]] = None,
        enabled: bool = True,
    ) -> None:
        """Define a periodic job. Each job is sent once, however many workers and instances run.

        The options are the keys of a schedule in magne.yaml. name defaults to the task's name, and
        queue to the task's own queue. If the task has none, the jobs go to the queue of Jobs if a pool
        runs this program there, and else to the worker's pool. A period is a number of seconds, a timedelta,
        or a string such as "15m" or "1d". An invalid schedule prevents the worker from starting.

        Raises RuntimeError in a request or a task, where it would have no effect. Use Jobs.schedule there.
        """
        if self._has_started or not _is_loading(self._creator):
            advice = (
                "call it where the worker is defined, while its module loads. "
                "In a request or a task, create a schedule with jobs.schedule, or send a job with the option at or delay"
            )
            if self._has_started or _is_handling_request():
                raise RuntimeError(f"worker.schedule cannot be used here: {advice}")
            # This may be the start of a web process, whose code the worker's process runs too.
            logging.getLogger("magne_actors").warning("worker.schedule has no effect in this process: %s", advice)
        if callable(task):
            task = next((known.name for known in self._tasks.values() if known.function is task), task.__name__)
        _check_name(task)
        _check_schedule_args(args)
        schedule = _schedule_json(
            {"task": task, "name": name, "queue": queue, "args": args, "kwargs": kwargs},
            cron=cron,
            timezone=timezone,
            every=every,
            jitter=jitter,
            missed=missed,
            expires=expires,
            priority=priority,
            headers=headers,
            enabled=enabled,
        )
        self._schedules.append(json.loads(_json(f"of the schedule {name or task!r}", schedule)))

    def step(self, message: str) -> None:
        """Report the current startup stage, for `magne-actors tree` and crash reports."""
        if self._channel is not None:
            self._channel.send({"t": "step", "msg": _clip(message)})

    def bye(self, reason: str) -> None:
        """Ask to be replaced: the running tasks finish, new ones go to the successor."""
        if self._channel is not None:
            self._channel.send({"t": "bye", "reason": _clip(reason)})

    def run(self) -> None:
        """Run tasks until the supervisor stops the worker. Blocks; call it in the main thread."""
        channel = self._channel
        if channel is None:
            self._describe_if_asked()
            sys.exit(
                "This program is a worker of magne-actors: start it with `magne-actors run FILE`, or name it in the process.command of a pool."
            )
        # The welcome frame comes too late: with a concurrency of 1, tasks run in the main thread.
        self.concurrency = min(self.concurrency, int(os.environ.get("MAGNE_MAX_CONCURRENCY") or self.concurrency))
        _console()
        _capture_logging(channel)
        with _flushing_spans(), self._started():
            _capture_logging(channel)  # a lifespan may have configured logging
            if self._needs_loop():
                import asyncio

                from .loop import _Loop

                self._import_scheduler()
                asyncio.run(_Loop(self, channel).serve())
            else:
                self._import_scheduler()
                signal.signal(signal.SIGUSR1, self._cancel_signal)
                self._ready(channel, ["cancel", "cancel-signal", "pull"])
                self._serve(channel)
        gc.freeze()  # skips the garbage collection at exit, which takes longer than the rest of the shutdown

    def _import_scheduler(self) -> None:
        """Import what async durable tasks need, because a deployment may replace the files before their first job."""
        if "asyncio" in sys.modules and any(task.durable for task in self._tasks.values()):
            from . import asyncio_check, scheduler  # noqa: F401

    def _describe_if_asked(self) -> None:
        """Tell `magne-actors run FILE` which queues the tasks need, and exit without waiting for the application's
        threads.
        """
        path = os.environ.get("MAGNE_DESCRIBE")
        if path:
            with open(path, "w", encoding="utf-8") as file:
                json.dump(self._description(), file)
            sys.stdout.flush()
            os._exit(0)

    def _description(self) -> Dict[str, Any]:
        tasks = {name: task.queue for name, task in self._tasks.items() if not name.endswith(_HOOK)}
        variables = {name: os.environ.get(name) for name in ("MAGNE_BROKER_URL", "MAGNE_BROKER_EMBEDDED_LISTEN")}
        return {"queues": list(tasks.values()), "tasks": tasks, "variables": variables, **self._described}

    def _needs_loop(self) -> bool:
        is_async = [task.is_async for task in self._tasks.values()] + [is_async for _, is_async in self._hooks]
        return self.concurrency > 1 or any(is_async) or bool(self._async_lifespans)

    def _default_queue(self) -> str:
        """Return the queue of the tasks that name none, as `magne-actors run FILE` would choose it."""
        return "work"

    def _reported_settings(self) -> Dict[str, Any]:
        """Return the values in the code that apply unless magne.yaml sets them."""
        return self._settings

    def _declarations(self) -> Dict[str, Any]:
        """Return the body of the hello frame."""
        tasks = self._tasks.items()
        queues = {name: task.queue for name, task in tasks if task.queue}
        policies = {name: task.policy for name, task in tasks if task.policy}
        # A schedule may have been defined before its task.
        schedules = [{"queue": queues[s["task"]], **s} if s["task"] in queues else s for s in self._schedules]
        return {
            "schedules": schedules,
            "policies": policies,
            "parameters": {name: task.key_parameters for name, task in tasks if task.key_parameters},
            "queues": queues,
            "default_queue": self._default_queue(),
            **({"settings": self._reported_settings()} if os.environ.get("MAGNE_REPORT_SETTINGS") else {}),
        }

    def _ready(self, channel: _Channel, caps: List[str]) -> None:
        self._has_started = True
        caps = caps + (["beat"] if self.heartbeat else []) + ["partial", "policies"]
        _hello(channel, sorted(self._tasks), self.concurrency, caps, self._declarations())
        for mistake in _hook_mistakes(self._tasks):
            channel.send({"t": "log", "level": "warning", "msg": _clip(mistake)})

    # One task at a time, in the main thread.

    def _serve(self, channel: _Channel) -> None:
        executor = _Executor(self)
        while not self._draining:
            frame = channel.receive()
            if frame is None:
                return
            head, body = frame
            kind = head["t"]
            if kind == "task":
                self._run_here(channel, _Run(executor, Context(head, body, channel)))
            elif kind == "welcome" and self.heartbeat:
                _beat(channel, head, lambda: self._running is not None)
            elif kind == "drain":
                self._draining = True

    def _run_here(self, channel: _Channel, run: _Run) -> None:
        ctx = run.ctx
        _current.set(ctx)
        if ctx._mark:
            _mark(ctx._mark)
        result: Any = None
        error: Optional[BaseException] = None
        trace_token = _attach_trace(ctx)
        try:
            try:
                _check_cancelled(channel, ctx)
                run.prepare()
                self._running = ctx  # from here on the signal may raise Cancelled
                result = run.in_thread(run.blocking, 0)
            finally:
                self._running = None
        except BaseException as e:
            self._running = None
            error = run.failure(e)
        channel.after_write = None
        if ctx._steps is not None:
            with channel.reading:  # a thread of the task may still be reading
                ctx._replied = True
        if ctx._mark:
            _mark("")
        _reply(channel, ctx, result, error, run.encode_result)
        _current.set(_idle)
        if trace_token is not None:
            sys.modules["opentelemetry.context"].detach(trace_token)
        if isinstance(error, KeyboardInterrupt):
            raise error
        if error is not None:
            _drop_tracebacks(error)

    def _cancel_signal(self, *_: Any) -> None:
        """Handle SIGUSR1, which announces a cancel frame. Only the running task is interrupted."""
        channel = self._channel
        ctx = self._running
        if channel is None or ctx is None:
            return  # no task is running, so there is nothing to interrupt
        if channel.writing:
            channel.after_write = lambda: self._cancel_signal()
            return
        channel.signalled = True
        if not channel.reading.acquire(blocking=False):
            return  # the reader repeats the signal
        try:
            channel.signalled = False
            channel.poll()
        finally:
            channel.reading.release()
        if ctx._notice_cancellation() is None:
            if ctx._interrupt is None:
                _check_cancelled(channel, ctx)
                return
            ctx.cancelled = channel.cancelled(ctx.id)
            if ctx._notice_cancellation() is not None:
                ctx._interrupt()


def _check_cancelled(channel: _Channel, ctx: Context) -> None:
    ctx.cancelled = channel.cancelled(ctx.id)
    _raise_if_cancelled(ctx)
