"""The main loop of a worker that has async tasks or a concurrency above 1."""

from __future__ import annotations

import asyncio
import collections
import concurrent.futures
import inspect
from typing import Any, AsyncContextManager, Callable, Coroutine, Deque, Dict, List, Optional, Protocol, Set, Tuple

from .aliases import Frame
from .context import Context, _current
from .errors import Cancelled, _drop_tracebacks
from .executor import _Executor, _TaskSet
from .hooks import _raise_if_cancelled, _Run
from .logs import _mark
from .protocol import _TASK_ENDED, _Channel
from .replies import _reply
from .tracing import _attach_trace

_RECORD_GRACE = 2.0  # seconds for which the reply to a task that has timed out waits for the job store


class _LoopWorker(_TaskSet, Protocol):
    """What the loop needs of its Worker."""

    heartbeat: bool

    def _started_on_loop(self) -> AsyncContextManager[None]: ...

    def _ready(self, channel: _Channel, caps: List[str]) -> None: ...


class _Loop:
    """Several tasks at a time, or async ones, on an asyncio loop."""

    def __init__(self, worker: _LoopWorker, channel: _Channel) -> None:
        self.worker = worker
        self.channel = channel
        self.concurrency = worker.concurrency
        self.waiting: Deque[Context] = collections.deque()
        self.running: Dict[int, Tuple[Context, Optional[asyncio.Task[None]]]] = {}
        self.background: Set[asyncio.Task[None]] = set()
        self.draining = False
        self.responses: Dict[int, concurrent.futures.Future[Frame]] = {}
        channel.responses = self.responses
        channel.running = self.running

    async def serve(self) -> None:
        self.over = asyncio.Event()
        self.loop = loop = asyncio.get_running_loop()
        async with self.worker._started_on_loop():
            self.executor = _Executor(self.worker, loop)
            self.worker._ready(self.channel, ["cancel"])
            loop.add_reader(self.channel.fd_in, self._readable)
            try:
                await self.over.wait()
            finally:
                loop.remove_reader(self.channel.fd_in)
                for task in self.background:
                    task.cancel()

    def _readable(self) -> None:
        self.channel.fill()
        for frame in iter(self.channel.take, None):
            self._take(*frame)
        if self.channel.ended:
            asyncio.get_running_loop().remove_reader(self.channel.fd_in)
            self.draining = True
            while self.responses:
                self.responses.popitem()[1].set_result(_TASK_ENDED)
        self._advance()

    def _take(self, head: Dict[str, Any], body: bytes) -> None:
        kind = head["t"]
        if kind == "task" and not self.draining:
            self.waiting.append(Context(head, body, self.channel))
        elif kind == "welcome":
            self.concurrency = min(self.concurrency, head.get("concurrency") or self.concurrency)
            if self.worker.heartbeat and head.get("beat_ms"):
                self.background.add(asyncio.ensure_future(self._beat(head["beat_ms"] / 1000)))
        elif kind == "cancel":
            self._cancel(head)
        elif kind == "response" and head.get("n") in self.responses:
            self.responses.pop(head["n"]).set_result((head, body))
        elif kind == "drain":
            self.draining = True

    def _advance(self) -> None:
        while self.waiting and len(self.running) < self.concurrency:
            ctx = self.waiting.popleft()
            task = self.worker._tasks.get(ctx.name)
            if task is None or task.is_async or self.worker._hooks:
                self.executor.context.run(self._start, ctx, self._run(ctx))  # not that of the job that has just ended
            else:
                self.running[ctx.id] = ctx, None
                run_in_copy: Callable[..., None] = self.executor.context.copy().run
                self.executor.pool().submit(run_in_copy, self._run_in_thread, ctx)
        if self.draining and not self.running:
            self.over.set()

    def _cancel(self, head: Dict[str, Any]) -> None:
        reason = head.get("reason") or "cancelled"
        for ctx in list(self.waiting):
            if ctx.id == head.get("id"):
                self.waiting.remove(ctx)
                _reply(self.channel, ctx, None, Cancelled(reason))
        running = self.running.get(head.get("id", 0))
        if running is not None:
            running[0].cancelled = reason
            if running[0]._interrupt is not None:  # otherwise the task has not started, or runs in a thread
                running[0]._may_stop_early = True
                running[0]._interrupt()

    def _begin(self, ctx: Context) -> _Run:
        _current.set(ctx)  # in the context of this job alone
        _attach_trace(ctx)  # also local to this job, so it need not be detached
        if ctx._mark:
            _mark(ctx._mark)
        ctx.begun = True
        return _Run(self.executor, ctx)

    async def _run(self, ctx: Context) -> None:
        run = self._begin(ctx)
        result: Any = None
        error: Optional[BaseException] = None
        try:
            _raise_if_cancelled(ctx)
            run.prepare()
            result = await run.start()
        except BaseException as e:
            error = run.failure(e)
        await self._end(run, result, error)

    def _run_in_thread(self, ctx: Context) -> None:
        """Run a plain function without hooks. Its reply usually needs no event loop, which halves the CPU time."""
        run = self._begin(ctx)
        try:
            run.prepare()
            result = run.call_in_thread()
        except BaseException as e:
            self.loop.call_soon_threadsafe(self._start, ctx, self._end(run, None, run.failure(e)))
            return
        if ctx._steps is not None or (result is not None and inspect.isawaitable(result)):
            self.loop.call_soon_threadsafe(self._start, ctx, self._continue(run, result))
            return
        self._answer(run, result, None)
        if self.waiting or self.draining:  # otherwise the loop finds the free slot when a frame arrives
            self.loop.call_soon_threadsafe(self._advance)

    def _start(self, ctx: Context, coroutine: Coroutine[Any, Any, None]) -> None:
        self.running[ctx.id] = ctx, self.loop.create_task(coroutine)

    async def _continue(self, run: _Run, result: Any) -> None:
        error: Optional[BaseException] = None
        try:
            result = await run.resolve(result)
        except BaseException as e:
            error = run.failure(e)
        await self._end(run, result, error)

    async def _end(self, run: _Run, result: Any, error: Optional[BaseException]) -> None:
        ctx = run.ctx
        if ctx._steps is not None and ctx._notice_cancellation() is None:
            await ctx._steps.finish()
        elif ctx._notice_cancellation() == "timeout":
            await self._await_records(ctx)
        self._answer(run, result, error)
        if error is not None:
            self.loop.call_soon(_drop_tracebacks, error)  # other jobs that have awaited the same error report it first
        self._advance()
        if isinstance(error, KeyboardInterrupt):
            raise error

    def _answer(self, run: _Run, result: Any, error: Optional[BaseException]) -> None:
        """Reply, and free the job's slot. Any thread may call it."""
        if run.ctx._mark:
            _mark("")
        _reply(self.channel, run.ctx, result, error, run.encode_result)
        del self.running[run.ctx.id]

    async def _await_records(self, ctx: Context) -> None:
        """A timeout can cancel a step whose result is being recorded. An earlier reply could lose that result."""
        responses = [
            asyncio.wrap_future(response) for response, id in self.channel.records.copy().items() if id == ctx.id
        ]
        if responses:
            await asyncio.wait(responses, timeout=_RECORD_GRACE)

    async def _beat(self, every: float) -> None:
        while True:
            await asyncio.sleep(every)
            if self.running:
                self.channel.send({"t": "beat"})
