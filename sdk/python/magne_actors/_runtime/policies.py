"""The policies that a task declares: retries, a unique key and limits."""

from __future__ import annotations

import enum
import inspect
import re
import sys
from typing import Any, Callable, Dict, List, Mapping, NamedTuple, Optional, Sequence, Type, Union

from .aliases import Seconds
from .options import _period


class RetryPolicy(NamedTuple):
    """How often and when a failed job runs again. A field that is left out is taken from the pool.

    max_attempts includes the first attempt. The first retry waits for initial, and each further one
    factor times as long, up to max. These times are seconds, a timedelta, or a string such as "15m".
    jitter is the fraction by which each wait varies at random.

    retry_on lists the only errors that are retried, and discard_on errors that never are. A class also
    matches its subclasses, and a string is an error kind such as "timeout".
    """

    max_attempts: Optional[int] = None
    initial: Union[Seconds, str, None] = None
    max: Union[Seconds, str, None] = None
    factor: Optional[float] = None
    jitter: Optional[float] = None
    retry_on: Optional[Sequence[Union[Type[BaseException], str]]] = None
    discard_on: Optional[Sequence[Union[Type[BaseException], str]]] = None
    max_snoozes: Optional[int] = None


# The options of Worker.task that make up a policy.
_POLICY = ("retry", "unique", "rate_limit", "burst", "max_running", "per", "durable")
_KEYS = ("unique", "per")  # those whose value is a key

# What to write in place of the options of other task queues.
_OUR_SPELLING = {
    **dict.fromkeys(("retries", "max_retries"), "retry=N, where N counts the first attempt too"),
    **dict.fromkeys(("attempts", "max_attempts"), "retry=N"),
    **dict.fromkeys(
        ("retry_delay", "default_retry_delay", "retry_backoff", "backoff", "min_backoff"),
        "retry=RetryPolicy(initial=SECONDS)",
    ),
    **dict.fromkeys(("autoretry_for", "retry_on"), "retry=RetryPolicy(retry_on=[...])"),
    **dict.fromkeys(("dont_autoretry_for", "throws", "discard_on"), "retry=RetryPolicy(discard_on=[...])"),
    **dict.fromkeys(("time_limit", "soft_time_limit"), "timeout=SECONDS"),
    **dict.fromkeys(("concurrency", "running"), "max_running=N"),
    "rate": 'rate_limit="10/s"',
    "queue_name": "queue=...",
    "bind": "current() in the task",
}


def _refuse_options(unknown: Mapping[str, object]) -> None:
    """Raise an error for the names that a sender's options() has got and does not know."""
    for name in unknown:
        if name in ("timeout", "decode", *_POLICY):
            raise TypeError(f"{name} is an option of the task, not of one job: write @worker.task({name}=...)")
        if name in _OUR_SPELLING:
            raise TypeError(f"a job has no option {name}: write {_OUR_SPELLING[name]} in @worker.task(...)")
        if name in ("replace", "unless_pending"):
            raise ValueError(f"{name} does not work for a child job: send the job with Jobs")
        raise TypeError(f"options() got an unexpected keyword argument {name!r}")


def _policy_json(function: Callable[..., Any], given: Mapping[str, Any]) -> Dict[str, Any]:
    """Validate a task's policy, and convert it to the form that magne-actors reads."""
    for name in given.keys() - set(_POLICY):
        advice = (
            f"write {_OUR_SPELLING[name]}"
            if name in _OUR_SPELLING
            else f"there are queue, timeout, {', '.join(_POLICY)}"
        )
        raise TypeError(f"a task has no option {name}: {advice}")
    policy = {name: value for name, value in given.items() if value is not None and (name, value) != ("durable", False)}
    if not isinstance(policy.get("durable", True), bool):
        raise TypeError(f"durable {policy['durable']!r}: want True or False")
    if policy.get("durable") and "unique" in policy:
        raise ValueError("a durable task cannot be unique: give its jobs an id instead")
    for name in policy.keys() & {"burst", "max_running"}:
        _check_count(name, policy[name])
    for name in policy.keys() & set(_KEYS):
        _check_key(name, policy[name], function)
    if "rate_limit" in policy:
        rate = policy["rate_limit"]
        if not isinstance(rate, str) or not re.search("/| per ", rate):
            raise ValueError(f'rate_limit {rate!r}: write a count and a period, as in "10/s", "100/15m" or "1000/d"')
    if "retry" in policy:
        policy["retry"] = _retry_json(policy["retry"])
    return policy


def _retry_json(retry: Union[int, RetryPolicy]) -> Dict[str, Any]:
    if not isinstance(retry, RetryPolicy):
        _check_count("retry", retry, "the number of attempts, which is 1 for no retry, or a RetryPolicy")
        return {"max_attempts": retry}
    fields = {name: value for name, value in retry._asdict().items() if value is not None}
    for name in fields.keys() & {"max_attempts", "max_snoozes"}:
        _check_count(name, fields[name])
    for name in fields.keys() & {"initial", "max"}:
        fields[name] = _period(name, fields[name])
        if fields[name] < 0.001:
            raise ValueError(f"{name} {fields[name]:g}: want at least 0.001 seconds")
    for name in fields.keys() & {"retry_on", "discard_on"}:
        fields[name] = _error_names(name, fields[name])
    if fields.get("retry_on") == []:
        raise ValueError("retry_on is empty: write max_attempts=1 to retry nothing")
    return fields


def _check_count(name: str, value: Any, want: str = "a whole number of at least 1") -> None:
    if type(value) is not int or value < 1:
        raise ValueError(f"{name} {value!r}: want {want}")


def _is_error_class_or_name(value: Any) -> bool:
    if isinstance(value, str):
        return True
    return isinstance(value, type) and issubclass(value, BaseException)


def _error_names(name: str, errors: Any) -> List[str]:
    if not isinstance(errors, (list, tuple)) or not all(map(_is_error_class_or_name, errors)):
        raise TypeError(f"{name} {errors!r}: want a list of exception classes")
    return [e if isinstance(e, str) else _class_name(e) for e in errors]


def _class_name(cls: type) -> str:
    """The name includes the module, because many libraries have a class such as Error or ConnectionError."""
    return f"{cls.__module__}.{cls.__qualname__}"


def _bases(error: BaseException) -> str:
    """Return the names by which a retry policy can refer to an error's classes."""
    return " ".join(f"{cls.__name__} {_class_name(cls)}" for cls in type(error).__mro__[:-1])[:4096]


def _key_parameters(function: Callable[..., Any], policy: Mapping[str, Any]) -> Dict[str, Dict[str, Any]]:
    """Describe, for each key of a policy, its parameter if a job can pass that by name or by position."""
    described: Dict[str, Dict[str, Any]] = {}
    for key in (policy[option] for option in _KEYS if option in policy):
        where, _, name = key.partition(":")
        parameters = _parameters_of(function) or []
        for position, p in enumerate(parameters):
            if p.kind is not p.POSITIONAL_OR_KEYWORD:
                continue
            is_position = where == "arg" and int(name) == position
            if is_position or key == f"kwarg:{p.name}":
                described[key] = {"name": p.name, "position": position, **_default_json(p.default)}
            elif where == "kwarg" and (len(parameters) == 1 or name.startswith(f"{p.name}.")):
                described[key] = {"name": p.name, "position": position, "field": name}
    return described


def _default_json(default: Any) -> Dict[str, Any]:
    """Other defaults, such as None or a sentinel object, usually mean that the job has no value."""
    value = default.value if isinstance(default, enum.Enum) else default
    return {"default": value} if isinstance(value, (str, int)) else {}


def _signature(function: Callable[..., Any], **options: Any) -> inspect.Signature:
    """Like inspect.signature, but an annotation with an undefined name becomes a forward reference."""
    if sys.version_info >= (3, 14):
        import annotationlib

        options["annotation_format"] = annotationlib.Format.FORWARDREF
    return inspect.signature(function, **options)


def _parameters_of(function: Callable[..., Any]) -> Optional[List[inspect.Parameter]]:
    try:
        return list(_signature(function).parameters.values())
    except ValueError:
        return None  # a builtin has no signature


def _check_key(option: str, key: Any, function: Callable[..., Any]) -> None:
    """Raise ValueError unless the key is valid, and has a value however a job's arguments are passed."""
    if not isinstance(key, str) or not re.fullmatch(r"task|(header|kwarg):\S+|arg:[0-9]{1,4}", key):
        raise ValueError(f'{option} {key!r}: want "kwarg:NAME", "arg:N", "header:NAME" or "task"')
    parameters = _parameters_of(function)
    if parameters is None:
        return
    where, _, name = key.partition(":")
    if where == "kwarg":
        mistake = _named_key_mistake(name, parameters)
    elif where == "arg":
        mistake = _positional_key_mistake(int(name), parameters)
    else:
        return
    if mistake:
        raise ValueError(f"{option} {key!r}: {mistake}")


def _named_key_mistake(name: str, parameters: List[inspect.Parameter]) -> str:
    p = next((p for p in parameters if p.name == name), None)
    if p is not None and p.kind is p.POSITIONAL_ONLY:
        return f'{name} is positional-only; write "arg:{parameters.index(p)}"'
    if p is not None:
        return (
            f"{name} collects several arguments; name one of them"
            if p.kind in (p.VAR_POSITIONAL, p.VAR_KEYWORD)
            else ""
        )
    if any(p.kind is p.VAR_KEYWORD for p in parameters):
        return ""
    outer = name.partition(".")[0]
    if any(p.name == outer and p.kind in (p.POSITIONAL_OR_KEYWORD, p.KEYWORD_ONLY) for p in parameters):
        return ""  # the key is a field of that argument
    if (
        len(parameters) == 1
        and parameters[0].kind is not inspect.Parameter.KEYWORD_ONLY
        and parameters[0].annotation not in (int, str, "int", "str")
    ):
        return ""  # the key may be a field of the only argument
    return f"the task has no parameter {name}"


def _positional_key_mistake(index: int, parameters: List[inspect.Parameter]) -> str:
    for i, p in enumerate(parameters):
        is_named_by_key = i == index and p.kind in (p.POSITIONAL_ONLY, p.POSITIONAL_OR_KEYWORD)
        if is_named_by_key or p.kind is p.VAR_POSITIONAL:
            return ""
    return f"the task has no positional parameter {index}, counted from 0"
