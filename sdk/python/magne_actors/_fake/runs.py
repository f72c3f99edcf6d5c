"""The jobs that the fake is running, so that several threads or coroutines can wait for the same one."""

from __future__ import annotations

import contextlib
import threading
import time
from typing import TYPE_CHECKING, AsyncIterator, Callable, Dict, Iterator, List

from .._job import timed_out

if TYPE_CHECKING:
    from concurrent.futures import Future

# It is never held while a task runs. It belongs to the module, because a fake with a lock could not be copied.
LOCK = threading.RLock()


class Runs:
    def __init__(self) -> None:
        self._ids: Dict[Future[None], str] = {}  # by a future that is done when the run has ended

    @contextlib.contextmanager
    def running(self, id: str) -> Iterator[None]:
        """Mark a job as running."""
        from concurrent.futures import Future

        ended: Future[None] = Future()
        ended.set_running_or_notify_cancel()  # so that no waiter can cancel it
        with LOCK:
            self._ids[ended] = id
        try:
            yield
        finally:
            with LOCK:
                del self._ids[ended]
            ended.set_result(None)

    @contextlib.asynccontextmanager
    async def exclusive(
        self, id: str, steps_of: Callable[[str], List[str]], timeout: float, blocking: bool
    ) -> AsyncIterator[None]:
        """Like running, but first wait until no step of the job's chain is running. Raise JobTimeout."""
        deadline = time.monotonic() + timeout
        with contextlib.ExitStack() as stack:
            while True:
                with LOCK:
                    others = [ended for ended, other in self._ids.items() if other in steps_of(id)]
                    if not others:
                        stack.enter_context(self.running(id))
                        break
                if time.monotonic() >= deadline:
                    raise timed_out(id, timeout, "its state is running")
                await _wait(others[0], deadline - time.monotonic(), blocking)
            yield


async def _wait(ended: Future[None], timeout: float, blocking: bool) -> None:
    import asyncio
    import concurrent.futures

    if blocking:
        concurrent.futures.wait([ended], timeout)
        return
    with contextlib.suppress(asyncio.TimeoutError):
        await asyncio.wait_for(asyncio.wrap_future(ended), timeout)
