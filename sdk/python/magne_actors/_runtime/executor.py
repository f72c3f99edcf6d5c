"""Passes calls between threads and the event loop."""

from __future__ import annotations

import contextvars
import sys
from typing import TYPE_CHECKING, Any, Awaitable, Callable, Coroutine, Dict, List, Optional, Protocol, Tuple

if TYPE_CHECKING:
    import asyncio
    import concurrent.futures

    from .protocol import _Channel
    from .tasks import _Task


class _TaskSet(Protocol):
    """What a running task needs of its Worker."""

    concurrency: int
    _channel: Optional[_Channel]
    _tasks: Dict[str, _Task]
    _hooks: List[Tuple[Callable[..., Any], bool]]

    @property
    def _load_task(self) -> Callable[[str], None]: ...

    def bye(self, reason: str) -> None: ...


class _Interruptible(Protocol):
    """What an executor needs of a Context."""

    _interrupt: Optional[Callable[[], object]]


class _Executor:
    """Lets blocking code wait for a coroutine, and a coroutine wait for blocking code.

    All tasks share one event loop, because clients that they cache are bound to it. manage_django is
    false in unit tests, where closing a connection would end the test's transaction.
    """

    def __init__(
        self, worker: _TaskSet, loop: Optional[asyncio.AbstractEventLoop] = None, manage_django: bool = True
    ) -> None:
        self.worker = worker
        self.loop = loop
        self.manage_django = manage_django
        self.context = contextvars.copy_context()  # has what the lifespans have set, and nothing of any job
        self.threads: Optional[concurrent.futures.ThreadPoolExecutor] = None

    def wait(self, ctx: _Interruptible, coroutine: Coroutine[Any, Any, Any]) -> Any:
        """Block until the coroutine has finished on the event loop."""
        import asyncio

        self.loop = self.loop or asyncio.new_event_loop()
        if not self.loop.is_running():
            ctx._interrupt = lambda: None  # an exception from the signal handler would break the loop
            return _unpack(self.loop.run_until_complete(_outcome(coroutine)))
        if asyncio._get_running_loop() is self.loop:
            coroutine.close()
            raise RuntimeError("a plain around hook has called run() on the event loop: define the hook with async def")
        return _unpack(asyncio.run_coroutine_threadsafe(_outcome(coroutine), self.loop).result())

    def pool(self) -> concurrent.futures.ThreadPoolExecutor:
        """Return the threads for blocking functions. Call it on the event loop."""
        import concurrent.futures

        if self.threads is None:  # each plain hook of a running task can occupy a thread of its own
            self.threads = concurrent.futures.ThreadPoolExecutor(
                self.worker.concurrency * (1 + len(self.worker._hooks)), "task"
            )
        return self.threads

    async def thread(self, function: Callable[..., Any], *args: Any) -> Any:
        """Call a blocking function in a thread."""
        import asyncio

        def call() -> Tuple[Any, Optional[BaseException]]:
            try:
                return function(*args), None
            except BaseException as e:
                return None, e

        return _unpack(
            await asyncio.get_running_loop().run_in_executor(self.pool(), contextvars.copy_context().run, call)
        )

    def django(self) -> Any:
        """Return the module django.db if the application uses it, and otherwise None."""
        db = sys.modules.get("django.db")
        return db if db and self.manage_django and sys.modules["django.conf"].settings.configured else None


async def _outcome(awaitable: Awaitable[Any]) -> Tuple[Any, Optional[BaseException]]:
    """Return a result or an exception as a pair, because asyncio stops its loop if a task raises SystemExit."""
    try:
        return await awaitable, None
    except BaseException as e:
        return None, e


def _unpack(outcome: Tuple[Any, Optional[BaseException]]) -> Any:
    if outcome[1] is not None:
        raise outcome[1]
    return outcome[0]
