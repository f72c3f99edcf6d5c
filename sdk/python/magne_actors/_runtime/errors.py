"""The exceptions that a task raises or receives."""

from __future__ import annotations

import datetime
import functools
import logging
import os
import traceback
from typing import Iterator, List, Optional, Union

from .constants import _TEXT
from .retry_after import _retry_after


class Retry(Exception):
    """Raise it to run the task again after some seconds, or a timedelta; 0 uses the pool's backoff.

    This uses up no attempt. The pool's retry.max_snoozes limits how often.
    """

    def __init__(self, message: str = "", after: Union[float, datetime.timedelta] = 0.0) -> None:
        super().__init__(message)
        self.after = after
        if _is_delay(message) and not after:
            _warn_of_delay_as_message()


class RateLimited(Retry):
    """Like Retry, and no other job with the same limit and key starts during that time, on any instance.

    after may also be a datetime, or the text of a Retry-After header: seconds, a duration such as "6m0s", or a date.
    The others wait for at most an hour.
    Unless the task has max_running or rate_limit, or its pool a throttle, this is only a Retry.
    """

    def __init__(
        self, message: str = "", after: Union[float, str, datetime.timedelta, datetime.datetime, None] = None
    ) -> None:
        if _is_delay(message) and after is None:
            raise TypeError("the first argument of RateLimited is a message: write RateLimited(after=SECONDS)")
        super().__init__(str(message), _retry_after(after))


def _is_delay(value: object) -> bool:
    return isinstance(value, (int, float, datetime.timedelta))


@functools.lru_cache(maxsize=None)  # once in each process
def _warn_of_delay_as_message() -> None:
    advice = "the first argument of Retry is a message, so the backoff applies: for a delay, write Retry(after=SECONDS)"
    logging.getLogger("magne_actors").warning(advice)


class Discard(Exception):
    """The task failed and trying again would not help: put it into the dead-letter queue."""


class Cancelled(BaseException):
    """Raised inside a task that is cancelled. reason: timeout, revoked or shutdown.

    Not an Exception, so that `except Exception` in a task does not swallow it.
    """

    def __init__(self, reason: str = "") -> None:
        super().__init__(reason)
        self.reason = reason


class Suspended(BaseException):
    """Ends a task whose job has to wait. The task runs again, from its first line, when the wait is over.

    Not an Exception, so that `except Exception` in a task does not swallow it.
    """


class WaitTimeout(TimeoutError):
    """Raised by Context.wait_for if no signal has arrived in time. A durable task that does not catch it is not retried."""

    _is_recorded = False  # by a durable job, which gets it in every attempt


class StepError(Discard):
    """The task uses steps wrongly, so its job becomes a dead letter."""


class StepFailed(Discard):
    """Raised in a durable task by a step that has failed for good, in this run and in all later ones.

    It is also an instance of the class that the step's function has raised, but has none of that error's
    attributes. If the task does not catch it, the job becomes a dead letter.
    """

    step: str
    kind: str  # the name of the error's class
    message: str

    def __str__(self) -> str:
        return str(self.args[0]) if self.args else ""

    def __repr__(self) -> str:
        return f"{type(self).__name__}({str(self)!r})"


# Tracebacks, pickles, retry policies and recorded failures name these classes by their module.
for _class in Retry, RateLimited, Discard, Cancelled, Suspended, WaitTimeout, StepError, StepFailed:
    _class.__module__ = "magne_actors"


def _stored_class_name(name: str) -> str:
    """Return today's name of an error class. Stored failures may name those above with the module magne_worker."""
    module, _, own = name.partition(".")
    return f"magne_actors.{own}" if module == "magne_worker" else name


def _is_permanent(error: BaseException) -> bool:
    """Whether a retry would not help."""
    return isinstance(error, Discard) or _is_recorded_timeout(error)


def _is_recorded_timeout(error: object) -> bool:
    if type(error).__name__ == "ExceptionGroup":  # from a TaskGroup
        return all(map(_is_recorded_timeout, getattr(error, "exceptions", [None])))
    return isinstance(error, WaitTimeout) and error._is_recorded


def _causes(error: Optional[BaseException]) -> Iterator[BaseException]:
    """Yield an exception, and those that it was raised from or during."""
    for _ in range(16):  # causes can form a cycle
        if error is None:
            return
        yield error
        error = error.__cause__ or error.__context__


def _drop_tracebacks(error: BaseException) -> None:
    """Free the local variables of the calls that an error has ended. Call it once the error is reported.

    The frames that have caught the error form a cycle with it. The garbage collector counts objects and not bytes, so
    it can leave gigabytes in that cycle for thousands of jobs. traceback.clear_frames could close a coroutine that
    other jobs share.
    """
    errors: List[Optional[BaseException]] = [error]
    seen = set()
    while errors:
        cause = errors.pop()
        if cause is not None and id(cause) not in seen:
            seen.add(id(cause))
            BaseException.with_traceback(cause, None)  # the class may forbid assignments, as a frozen dataclass does
            errors += [cause.__cause__, cause.__context__]
            if any(cls.__name__ == "BaseExceptionGroup" for cls in type(cause).__mro__):
                errors += getattr(cause, "exceptions", ())


def _clip(text: str) -> str:
    return text if len(text) <= _TEXT else text[: _TEXT - 3] + "..."


def _text(error: BaseException) -> str:
    try:
        return _clip(str(error))
    except Exception:
        return "an error whose message cannot be read"


def _traceback(error: BaseException) -> str:
    """Format an error with its causes. The frames of this SDK are left out, unless there are no others."""
    try:
        report = traceback.TracebackException.from_exception(error)
    except Exception:  # it reads attributes of the errors, which may raise; the task must still get its reply
        return "".join(traceback.format_tb(error.__traceback__)) + f"{type(error).__name__}: {_text(error)}\n"
    ours = os.path.join(os.path.dirname(os.path.dirname(__file__)), "")
    parts = [report]
    while parts:
        part = parts.pop()
        part.stack[:] = [frame for frame in part.stack if not frame.filename.startswith(ours)] or part.stack
        members = getattr(part, "exceptions", None) or []  # of an ExceptionGroup
        parts += filter(None, [part.__cause__, part.__context__, *members])
    return "".join(report.format())
