"""Creates an execution pool. It is not part of pool.py, because gevent.py imports that module."""

from __future__ import annotations

from typing import Any, Callable, ContextManager, Optional

from magne_actors._frameworks import native
from magne_actors._frameworks.link import Link
from magne_actors._frameworks.pool import Pool, Serial, Threads


def make_pool(name: str, link: Link, lifetime: Optional[Callable[[], ContextManager[Any]]] = None) -> Pool:
    """Return the pool of that name. For lifetime, see pool.Concurrent."""
    threads_are_greenlets = name == "threads" and native.patched()
    if name == "gevent" or threads_are_greenlets:
        from magne_actors._frameworks.gevent import Greenlets

        return Greenlets(link, lifetime)
    if name == "threads":
        return Threads(link, lifetime)
    return Serial(link)
