"""Checks that this version of asyncio has the private parts that branches.py relies on."""

from __future__ import annotations

import asyncio
import math
import sys
from typing import Any, Set

from .branches import _Branches, _wakeups, _watch_gather

_checked_loops: Set[type] = set()


async def _check_asyncio() -> None:
    """Raise RuntimeError if the SDK cannot follow a small task through each construct that it knows."""
    loop = type(asyncio.get_running_loop())
    if loop in _checked_loops:
        return
    for name in ("gather", "wait", "as_completed", "wait_for", "timeout", "TaskGroup"):
        try:
            if hasattr(asyncio, name) and not await _can_follow(name):
                raise LookupError("its branches or its timer are not visible")
        except Exception as e:
            raise RuntimeError(
                f"async durable tasks cannot keep their order on Python {sys.version.split()[0]}, because the SDK cannot follow "
                f"asyncio.{name} ({e}): upgrade the SDK, or use an earlier Python"
            ) from e
    _checked_loops.add(loop)


async def _can_follow(name: str) -> bool:
    _watch_gather()
    branches = _Branches(lambda: None, lambda _: None)
    end = branches.loop.create_future()
    shows_callbacks = isinstance(branches.loop, asyncio.BaseEventLoop)  # uvloop does not

    async def branch() -> None:
        await end

    root = branches.start(_use_construct(name, branch))
    try:
        for _ in range(20):
            await asyncio.tasks.sleep(0)  # a user's test may have mocked asyncio.sleep
        branches.find(root)
        checks = [root in branches.path(end), bool(_wakeups(root))]
        if shows_callbacks:
            has_timer = branches.deadlines([end])[0] < math.inf
            checks += [branches.is_settled(), has_timer == (name in ("wait", "wait_for", "timeout"))]
        if name == "wait":
            checks.append(any(race.timer for race in branches.races_of(end)))
        if name == "gather":
            checks += ["set_exception" in vars(type(root._fut_waiter)), not root._fut_waiter._cancel_requested]
        return all(checks)
    finally:
        end.set_result(None)
        await root


async def _use_construct(name: str, branch: Any) -> None:
    construct = getattr(asyncio, name)
    if name == "gather":
        await construct(branch())
    elif name == "wait":
        await construct([asyncio.ensure_future(branch())], timeout=3600)
    elif name == "as_completed":
        await next(iter(construct([branch()])))
    elif name == "wait_for":
        await construct(branch(), 3600)
    elif name == "timeout":
        async with construct(3600):
            await branch()
    else:
        async with construct() as group:
            group.create_task(branch())
