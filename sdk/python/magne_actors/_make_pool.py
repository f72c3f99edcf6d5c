"""Creates an execution pool. It is not part of _pool, because _gevent imports that module."""

from __future__ import annotations

from typing import Any, Callable, ContextManager, Optional

from magne_actors import _native
from magne_actors._link import Link
from magne_actors._pool import Pool, Serial, Threads


def make_pool(name: str, link: Link, lifetime: Optional[Callable[[], ContextManager[Any]]] = None) -> Pool:
    """Return the pool of that name. For lifetime, see _pool.Concurrent."""
    threads_are_greenlets = name == "threads" and _native.patched()
    if name == "gevent" or threads_are_greenlets:
        from magne_actors._gevent import Greenlets

        return Greenlets(link, lifetime)
    if name == "threads":
        return Threads(link, lifetime)
    return Serial(link)
