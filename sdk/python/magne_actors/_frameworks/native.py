"""The standard library's blocking primitives, as they are without gevent's monkey patching.

An application may call gevent.monkey.patch_all(). Threads then become greenlets, which run only when
the current one yields. Code that has to interrupt a task needs a real thread.
"""

from __future__ import annotations

import importlib
import sys
from typing import Any, Callable


def _original(module: str, name: str) -> Any:
    monkey = sys.modules.get("gevent.monkey")
    return monkey.get_original(module, name) if monkey else getattr(importlib.import_module(module), name)


start_thread: Callable[..., int] = _original("_thread", "start_new_thread")
thread_id: Callable[[], int] = _original("_thread", "get_ident")
Lock: Callable[[], Any] = _original("_thread", "allocate_lock")
poll: Callable[[], Any] = _original("select", "poll")


def patched() -> bool:
    """Whether gevent has replaced threads with greenlets."""
    monkey = sys.modules.get("gevent.monkey")
    return bool(monkey and monkey.is_module_patched("threading"))


def raise_in_main(error: BaseException, still_wanted: Callable[[], bool]) -> None:
    """Raise error in the main greenlet. Call it from a signal handler.

    While the main greenlet waits, the handler runs in gevent's event loop, which would only log the error.
    """
    gevent = sys.modules.get("gevent")
    if gevent is None or gevent.getcurrent().parent is None:
        raise error
    hub = gevent.get_hub()
    hub.loop.run_callback(lambda: still_wanted() and hub.parent.throw(error))
