"""Finds the values of message keys in a job, for the fake."""

from __future__ import annotations

import json
from typing import Any

from .._runtime.tasks import _Task

# A run covers a unique job only if it began this many seconds after the job was sent.
CLOCK_MARGIN = 2


def unique_key(task: _Task, sent: Any) -> str:
    """Return an empty string if the job is not unique."""
    value = _value(task, task.policy.get("unique", ""), sent)
    return "" if value is None else json.dumps([sent.task, value], sort_keys=True)


def limit_key(task: _Task, sent: Any) -> str:
    """Return the value of the task's per as an instance reads it, or an empty string if there is none."""
    value = _value(task, task.policy.get("per", ""), sent)
    if value is None:
        return ""
    return value if isinstance(value, str) else json.dumps(value)


def _value(task: _Task, key: str, sent: Any) -> Any:
    where, _, name = key.partition(":")
    positional = {str(i): value for i, value in enumerate(sent.args)}
    if where == "kwarg":
        value = _field(sent.kwargs, name)
    else:
        value = {"task": {"": sent.task}, "header": sent.headers, "arg": positional}.get(where, {}).get(name)
    parameter = task.key_parameters.get(key)
    if value is None and parameter is not None:
        value = sent.kwargs.get(parameter["name"], positional.get(str(parameter["position"]), parameter.get("default")))
        if "field" in parameter:
            argument = value
            value = _field(argument, name)
            if value is None:
                value = _field(argument, name.removeprefix(parameter["name"] + "."))
    return value


def _field(value: Any, name: str) -> Any:
    """If no field has the whole name, the part after its first dot names a nested field."""
    if not isinstance(value, dict):
        return None
    outer, dot, inner = name.partition(".")
    return _field(value.get(outer), inner) if dot and name not in value else value.get(name)
