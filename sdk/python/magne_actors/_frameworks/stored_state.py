"""Notes the state that a Celery task stores for itself. That state is the task's outcome if it then raises Ignore.

Asking the result backend instead would cost a request, and the rpc backend cannot answer it.
"""

from __future__ import annotations

import contextvars
import functools
from typing import Any, NamedTuple, Set

from celery import current_task


class Stored(NamedTuple):
    state: str = ""
    error: Any = None  # with the state FAILURE: an exception, or any data


latest = contextvars.ContextVar("magne_stored_state", default=Stored())
NOTHING = Stored()
_watched: Set[Any] = set()


def watch(backend: Any) -> None:
    """Watch the class of a result backend, because each thread has its own instance."""
    kind = backend.__class__
    if kind in _watched:
        return
    _watched.add(kind)
    store_result = kind.store_result

    @functools.wraps(store_result)
    def watched(self: Any, *args: Any, **kwargs: Any) -> Any:
        given = dict(zip(("task_id", "result", "state"), args), **kwargs)
        state = given.get("state") or ""
        matters = state != "SUCCESS" or latest.get() is not NOTHING
        if matters and current_task and current_task.request.id == given.get("task_id"):
            latest.set(Stored(state, given.get("result") if state == "FAILURE" else None))
        return store_result(self, *args, **kwargs)

    kind.store_result = watched
