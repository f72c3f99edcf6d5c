"""Warns about jobs that the broker accepts, but that will become dead letters."""

from __future__ import annotations

import logging
from typing import Mapping

_MAX_DEPTH = 64  # codec.MaxDepth
_MAX_HEADERS = 65536  # the limit of a frame's header in the worker protocol
_AS_LISTS = bytes.maketrans(b"{}", b"[]")
_OTHER_BYTES = bytes(set(range(256)) - set(b'"[]{}'))


def warn_if_exceeded(task: str, body: bytes, headers: Mapping[str, str]) -> None:
    if _is_too_deep(body):
        logging.getLogger("magne_actors").warning(
            "a job of %s will fail: it is nested deeper than 64 levels. Pass that argument as a JSON string", task
        )
    if headers and sum(len(f"{name}{value}".encode()) for name, value in headers.items()) > _MAX_HEADERS:
        logging.getLogger("magne_actors").warning(
            "a job of %s will fail in a worker process: its headers exceed 64 KiB. Pass the data as an argument", task
        )


def _is_too_deep(body: bytes) -> bool:
    """Work on the JSON text, because a walk through large arguments would slow down each send."""
    if body.count(b"[") + body.count(b"{") <= _MAX_DEPTH:
        return False
    marks = body.replace(b"\\\\", b"").replace(b'\\"', b"").translate(_AS_LISTS, _OTHER_BYTES)
    brackets = b"".join(marks.replace(b'""', b"").split(b'"')[::2])  # without those in strings
    for _ in range(_MAX_DEPTH):
        brackets = brackets.replace(b"[]", b"")  # removes the innermost level
    return bool(brackets)
