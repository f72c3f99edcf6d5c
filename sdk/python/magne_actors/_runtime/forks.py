"""Ends a process that a task has forked, so that it never acts as a worker."""

from __future__ import annotations

import os
import sys
import traceback
from typing import TYPE_CHECKING, Any, Callable, Dict, List, Optional

if TYPE_CHECKING:
    from .protocol import _Channel


def _call(channel: Optional[_Channel], function: Callable[..., Any], args: List[Any], kwargs: Dict[str, Any]) -> Any:
    error: Optional[BaseException] = None
    try:
        return function(*args, **kwargs)
    except BaseException as e:
        error = e
        raise
    finally:
        if channel is not None and channel.forked:
            _end(error)


def _end(error: Optional[BaseException]) -> None:
    """Exit a process that a task forked and that has returned from the task.

    It must skip the normal cleanup, because it shares the event loop's selector and the atexit
    resources with the worker.
    """
    code = 0
    if isinstance(error, SystemExit):
        if error.code is None or isinstance(error.code, int):
            code = error.code or 0
        else:
            print(error.code, file=sys.stderr)
            code = 1
    elif error is not None:
        traceback.print_exception(type(error), error, error.__traceback__)
        code = 1
    try:
        sys.stdout.flush()
        sys.stderr.flush()
    finally:
        os._exit(code & 255)
