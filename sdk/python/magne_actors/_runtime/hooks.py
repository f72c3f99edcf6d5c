"""Runs one attempt at a job, inside the around hooks and Django's handling of connections."""

from __future__ import annotations

import inspect
import logging
import sys
import time
from typing import TYPE_CHECKING, Any, Awaitable, Callable, Coroutine, Dict, List, Optional, Tuple

from .errors import Cancelled, Discard
from .forks import _call, _end
from .options import _milliseconds
from .policies import _signature
from .steps import _block

if TYPE_CHECKING:
    from .context import Context
    from .executor import _Executor
    from .tasks import _Task


class _Run:
    """One attempt at a job. It calls the around hooks and then the task, each on the loop or in a thread.

    depth is the index of the hook to call. The task comes after the last hook.
    """

    task: _Task
    decodes = False
    _given: Optional[Tuple[List[Any], Dict[str, Any]]] = None  # the arguments, once the function has been called
    _in_django = False
    _depth = 0  # that of the hook or the task that was called last

    def __init__(self, executor: _Executor, ctx: Context) -> None:
        self.executor = executor
        self.ctx = ctx
        self.hooks = executor.worker._hooks

    def prepare(self) -> None:
        tasks = self.executor.worker._tasks
        if self.ctx.name not in tasks:
            self.executor.worker._load_task(self.ctx.name)
        if self.ctx.name not in tasks:
            raise Discard(f"no task {self.ctx.name!r} here")  # magne-actors appends the worker's tasks
        self.task = self.ctx._task = tasks[self.ctx.name]
        self.decodes = self.task.decodes
        ctx = self.ctx
        ctx._executor = self.executor
        timeout = self.task.timeout
        if timeout is not None and ctx._channel is not None:
            ctx._ends = time.monotonic() + timeout
            ctx._channel.send({"t": "begin", "id": ctx.id, "timeout_ms": max(1, _milliseconds(timeout))})

    def encode_result(self, result: Any) -> bytes:
        return self.task.encode_result(result)

    def blocking(self, depth: int) -> Any:
        """Run the hooks from depth on, and the task, from a thread that may block."""
        self._depth = depth
        hook, is_async = self.hooks[depth] if depth < len(self.hooks) else (None, self.task.is_async)
        if is_async:
            return self.executor.wait(self.ctx, self.on_loop(depth))
        if hook is not None:
            result = hook(self.ctx, lambda: self.blocking(depth + 1))
        else:
            result = self._call()
        if result is not None and inspect.isawaitable(result):
            result = self.executor.wait(self.ctx, self._with_django(self._finish(result)))
        self._check_hook(depth, result)
        return result

    def _check_hook(self, depth: int, result: Any) -> None:
        """Raise if the hook at this depth has forgotten to call run."""
        if result is None and depth < len(self.hooks) and self._depth == depth:
            raise RuntimeError(
                f"an around hook has returned None without calling run(), so the task {self.ctx.name} has not run: "
                "to skip a task, return another value, such as False"
            )

    def start(self) -> Awaitable[Any]:
        """Like on_loop(0), but without its coroutine if there is no hook.

        That saves 8 % of the memory of a waiting async task.
        """
        if self.hooks or not self.task.is_async:
            return self.on_loop(0)
        return self._with_django(self._finish(self._call()))

    async def on_loop(self, depth: int) -> Any:
        """Run the hooks from depth on, and the task, from the event loop."""
        self._depth = depth
        if depth < len(self.hooks):
            if self.hooks[depth][1]:
                return await self._with_django(self._async_hook(depth))
            return await self.executor.thread(self.in_thread, self.blocking, depth)
        result = self._call() if self.task.is_async else await self.executor.thread(self.call_in_thread)
        return await self.resolve(result)

    def call_in_thread(self) -> Any:
        """Call a plain function without the hooks."""
        return self.in_thread(self._call)

    async def resolve(self, result: Any) -> Any:
        """Await what the function has returned, if it is awaitable."""
        return await self._with_django(self._finish(result)) if inspect.isawaitable(result) else result

    async def _async_hook(self, depth: int) -> Any:
        runs: List[Coroutine[Any, Any, Any]] = []

        def run() -> Awaitable[Any]:
            runs.append(self.on_loop(depth + 1))
            return runs[-1]

        result = self.hooks[depth][0](self.ctx, run)
        while inspect.isawaitable(result):
            result = await result
        if any(inspect.getcoroutinestate(coroutine) != inspect.CORO_CLOSED for coroutine in runs):
            raise RuntimeError(
                "an async around hook has returned before the task has finished: write `return await run()`"
            )
        self._check_hook(depth, result)
        return result

    def _call(self) -> Any:
        ctx = self.ctx
        _raise_if_cancelled(ctx)
        if not self.task.durable:
            return self._call_function()
        if self.task.is_async:
            return self._call_durable_async()
        steps = _block(ctx._start(blocking=True))
        return steps.run(self._call_function) if steps else self._call_function()

    async def _call_durable_async(self) -> Any:
        steps = await self.ctx._start(blocking=False)
        return await (steps.run_async(self._call_function()) if steps else self._call_function())

    def _call_function(self) -> Any:
        ctx = self.ctx
        given = ctx._arguments()
        if self.decodes and ctx.content_type == "application/json":
            given = self.task.decode(*given)
        self._given = given
        result = _call(ctx._channel, self.task.function, *given)
        if result is not None:
            _check_not_generator(ctx, result)
        if ctx._has_seen_stop and not inspect.isawaitable(result):  # it may have done only a part of its work
            _raise_if_cancelled(ctx)
        return result

    async def _finish(self, result: Any) -> Any:
        """Await what a task has returned, until it is a plain value. Raises Cancelled if the task is."""
        import asyncio

        ctx = self.ctx
        interrupt = _Interrupt()
        before, ctx._interrupt = ctx._interrupt, interrupt
        try:
            try:
                while result is not None and inspect.isawaitable(result):
                    if reason := ctx._notice_cancellation():
                        if inspect.iscoroutine(result):
                            result.close()
                        raise Cancelled(reason)
                    result = await result
            except asyncio.CancelledError:
                if reason := ctx._notice_cancellation():
                    raise Cancelled(reason) from None
                raise
            finally:
                interrupt.task = None  # a late cancellation must not interrupt the hooks
                ctx._interrupt = before
        except BaseException as e:
            self._end_if_forked(e)
            raise
        self._end_if_forked(None)
        if ctx._has_seen_stop:
            _raise_if_cancelled(ctx)
        if result is not None:
            _check_not_generator(ctx, result)
        return result

    def _end_if_forked(self, error: Optional[BaseException]) -> None:
        if self.ctx._channel is not None and self.ctx._channel.forked:
            _end(error)

    def in_thread(self, function: Callable[..., Any], *args: Any) -> Any:
        """Call a function, and handle this thread's Django connections as around a request."""
        db = self.executor.django()
        if db is None:
            return function(*args)
        db.reset_queries()
        db.close_old_connections()
        try:
            return function(*args)
        finally:
            _close_connections(db.close_old_connections)

    def _with_django(self, coroutine: Coroutine[Any, Any, Any]) -> Coroutine[Any, Any, Any]:
        """Wrap a coroutine in _as_request if the application uses Django."""
        db = None if self._in_django else self.executor.django()
        asgiref: Any = db and sys.modules.get("asgiref.sync")  # async code needs it for queries
        return (
            self._as_request(coroutine, db, asgiref) if db and hasattr(asgiref, "ThreadSensitiveContext") else coroutine
        )

    async def _as_request(self, coroutine: Coroutine[Any, Any, Any], db: Any, asgiref: Any) -> Any:
        """Await a coroutine.

        As under ASGI, its Django queries get their own thread, whose connections are closed afterwards.
        """
        self._in_django = True
        async with asgiref.ThreadSensitiveContext():
            try:
                return await coroutine
            finally:
                self._in_django = False
                await asgiref.sync_to_async(_close_connections)(db.connections.close_all)

    def failure(self, error: BaseException) -> BaseException:
        """Turn a TypeError into Discard if the arguments do not match the function's signature, since a retry would
        fail too.
        """
        if isinstance(error, TypeError) and self._given is not None:
            try:
                _signature(self.task.function).bind(*self._given[0], **self._given[1])
            except TypeError as e:
                return Discard(str(e)).with_traceback(error.__traceback__)
            except ValueError:
                pass  # a builtin without a signature
        return error


def _raise_if_cancelled(ctx: Context) -> None:
    if reason := ctx._notice_cancellation():
        raise Cancelled(reason)


def _close_connections(close: Callable[[], None]) -> None:
    try:
        close()
    except Exception:  # the task has finished, and must not run again because of this
        logging.getLogger("magne_actors").warning("cannot close Django's database connections", exc_info=True)


class _Interrupt:
    """Cancels the asyncio task that has created it. It takes a tenth of the memory of the equivalent closures."""

    __slots__ = ("task",)

    def __init__(self) -> None:
        import asyncio

        self.task = asyncio.current_task()  # None once the job's function has returned

    def __call__(self) -> None:
        task = self.task
        if task is not None:
            task.get_loop().call_soon_threadsafe(self._cancel)  # the caller may be a signal handler

    def _cancel(self) -> None:
        if self.task is not None:
            self.task.cancel()


def _check_not_generator(ctx: Context, result: Any) -> None:
    """Calling a function with yield runs none of its code, so the task must not count as done."""
    if inspect.isasyncgen(result):
        code = result.ag_code
    elif inspect.isgenerator(result):
        code = result.gi_code
    else:
        return
    if code.co_name != "<genexpr>":
        raise Discard(
            f"the task {ctx.name} has returned a generator, whose code has not run: remove its yield, or iterate over it in the task"
        )
