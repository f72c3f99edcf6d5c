"""Registered tasks, and the arguments of the jobs that are sent to them."""

from __future__ import annotations

import inspect
import json
import math
from typing import Any, Callable, Dict, Hashable, List, Optional, Tuple, Union

from .aliases import Seconds
from .encoding import _changes_keys, _encode_job, _has_string_keys, _plain, _result_json
from .options import _check_name, _period, _short
from .policies import _key_parameters, _policy_json


class _Task:
    """A registered function. A subclass decodes arguments."""

    decodes = False

    def __init__(
        self,
        function: Callable[..., Any],
        name: str,
        queue: Optional[str],
        timeout: Union[Seconds, str, None] = None,
        policy: Optional[Dict[str, Any]] = None,
    ) -> None:
        self.function = function
        self.name = name
        self.queue = _short("queue", queue or "")
        self.is_async = inspect.iscoroutinefunction(function)
        self.timeout = None if timeout is None else _period("timeout", timeout)
        if self.timeout == 0:
            raise ValueError("timeout 0: want more than 0 seconds, or None for the pool's timeout")
        self.policy = _policy_json(function, policy or {})
        self.key_parameters = _key_parameters(function, self.policy)
        self.durable: bool = self.policy.get("durable", False)

    def encode(self, args: Any, kwargs: Dict[str, Any], placeholder: str = "") -> Tuple[List[Any], Dict[str, Any]]:
        """Return a JSON copy of a job's arguments. placeholder is the position or name of one that a chain replaces."""
        return _copies(args, kwargs, self)

    def encode_result(self, result: Any) -> bytes:
        """Return the JSON of what the function has returned."""
        return _result_json(result, self.decodes, self.check_result_keys)

    def check_result_keys(self, result: Any, encoded: Any) -> None:
        """Raise TypeError unless a caller gets back the keys of a result that are not strings."""
        raise TypeError("the keys of the result would arrive as strings: convert them")

    def result_type(self, function: Callable[..., Any]) -> Any:
        """Return the type of a step's result."""
        return Any

    def encode_value(self, hint: Any, value: Any) -> str:
        """Return the JSON of a step's result, or raise TypeError if decode_value would return another value."""
        advice = "return plain JSON, or annotate the function's return type and use magne_actors.Worker(decode=True)"
        if not _has_string_keys(value):
            raise TypeError(f"the keys of its result become strings: {advice}")
        try:
            return _encode_job(value)
        except TypeError:
            raise TypeError(f"its result changes its type: {advice}") from None

    def decode_value(self, hint: Any, value: Any) -> Any:
        """Convert the JSON value of a step or a signal, or raise TypeError."""
        if hint is not Any:
            raise TypeError("converting a value needs magne_actors.Worker(decode=True)")
        return value

    def check(self, args: Any, kwargs: Dict[str, Any]) -> None:
        """Raise TypeError if a job with these arguments is known to fail."""

    def decode(self, args: List[Any], kwargs: Dict[str, Any]) -> Tuple[List[Any], Dict[str, Any]]:
        """Convert a job's JSON arguments to those of the function."""
        return args, kwargs


_registry: Dict[Any, _Task] = {}  # the tasks of all Workers by function, for sending by function


def _key(function: Any) -> Any:
    return function if isinstance(function, Hashable) else id(function)


def _find(function: Any) -> _Task:
    """Return the task of a registered function, or of a decorator's wrapper around one."""
    task = _registry.get(_key(inspect.unwrap(function, stop=lambda f: _key(f) in _registry)))
    if task is None:
        raise ValueError(
            f"{getattr(function, '__qualname__', 'the function')} is not a task: add @worker.task to it, or send the job by name"
        )
    return task


def _copies(args: Any, kwargs: Dict[str, Any], task: Optional[_Task]) -> Tuple[List[Any], Dict[str, Any]]:
    return [_copy(i, value, task) for i, value in enumerate(args, 1)], {
        key: _copy(key, value, task) for key, value in kwargs.items()
    }


def _job_fields(task: Any, args: Any, kwargs: Dict[str, Any], placeholder: str = "") -> Dict[str, Any]:
    """Return a job's task name, a JSON copy of its arguments, and the task's own queue if it has one."""
    known = _find(task) if callable(task) else None
    name = known.name if known else task
    _check_name(name)
    args, kwargs = known.encode(args, kwargs, placeholder) if known else _copies(args, kwargs, None)
    fields = {"task": name, "args": args, "kwargs": kwargs}
    return {**fields, "queue": known.queue} if known and known.queue else fields


def _copy(name: object, value: Any, task: Optional[_Task]) -> Any:
    """Return an argument as the task will receive it."""
    # JSON does not change these. Returning them as they are saves a quarter of the CPU time of send_many.
    if type(value) is str and value.isascii():
        return value
    if type(value) is int and value.bit_length() < 64:
        return value
    if type(value) is float and math.isfinite(value):
        return value
    if value is None or type(value) is bool:
        return value
    return json.loads(_json(name, value, task))


def _json(name: object, value: Any, task: Optional[_Task] = None) -> str:
    """Encode an argument. task is the receiver, if it is known."""
    converted = False
    try:
        try:
            text = _encode_job(value)
        except TypeError:
            text = _encode_job(_plain(value, task is not None and task.decodes))
            converted = True
        text.encode()  # raises for an unpaired surrogate
    except (TypeError, ValueError, RecursionError) as e:
        raise TypeError(f"argument {name} is no JSON: {e}") from None
    if task is None and _changes_keys(value, text, converted):
        raise TypeError(f"the keys in argument {name} would arrive as strings: convert them")
    if converted and task is not None and not task.decodes:
        raise TypeError(
            f"the task {task.name} would receive argument {name} as plain JSON, not as {type(value).__name__}: "
            "create its worker with magne_actors.Worker(decode=True)"
        )
    if task is not None and not task.decodes and _changes_keys(value, text, converted):
        raise TypeError(
            f"the task {task.name} would receive the keys in argument {name} as strings: convert them, or use Worker(decode=True)"
        )
    return text
