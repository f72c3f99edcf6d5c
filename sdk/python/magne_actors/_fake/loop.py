"""The event loop on which a blocking fake runs async code."""

from __future__ import annotations

import contextlib
from typing import Any, Iterator


@contextlib.contextmanager
def private_loop() -> Iterator[Any]:
    """Run an event loop in a thread, which also works if the test's thread has a running loop."""
    import asyncio
    import concurrent.futures

    started: concurrent.futures.Future[Any] = concurrent.futures.Future()

    async def serve() -> None:
        stop = asyncio.Event()
        started.set_result((asyncio.get_running_loop(), stop))
        await stop.wait()

    with concurrent.futures.ThreadPoolExecutor(1, "fake") as thread:
        thread.submit(lambda: asyncio.run(serve()))
        loop, stop = started.result()
        try:
            yield loop
        finally:
            loop.call_soon_threadsafe(stop.set)


@contextlib.contextmanager
def entered_on(loop: Any, manager: Any) -> Iterator[None]:
    """Enter an async context manager on another thread's loop.

    It is entered and left in one asyncio task, as task groups require.
    """
    import asyncio
    import concurrent.futures

    entered: concurrent.futures.Future[Any] = concurrent.futures.Future()

    async def hold() -> None:
        async with manager:
            leave = asyncio.Event()
            entered.set_result(leave)
            await leave.wait()

    holding = asyncio.run_coroutine_threadsafe(hold(), loop)
    concurrent.futures.wait([entered, holding], return_when=concurrent.futures.FIRST_COMPLETED)
    if not entered.done():
        holding.result()  # raises the error of the startup code
    try:
        yield
    finally:
        loop.call_soon_threadsafe(entered.result().set)
        holding.result()
