"""Refuses jobs that the broker would accept, but that would become dead letters."""

from __future__ import annotations

from typing import Mapping, Optional

_DEFAULT_MAX_BODY = 1 << 20  # the default of a pool's max_body
_MAX_DEPTH = 64  # codec.MaxDepth
_MAX_HEADERS = 65536  # the limit of a frame's header in the worker protocol
_AS_LISTS = bytes.maketrans(b"{}", b"[]")
_OTHER_BYTES = bytes(set(range(256)) - set(b'"[]{}'))


def check_limits(task: str, body: bytes, headers: Mapping[str, str], max_body: Optional[int]) -> None:
    limit = max_body or _DEFAULT_MAX_BODY
    if len(body) > limit:
        raise ValueError(
            f"a job of {len(body)} bytes, where the limit is {limit}: store the data elsewhere and send a reference, "
            "or raise max_body in both the pool and Jobs"
        )
    if _is_too_deep(body):
        raise ValueError(f"a job of {task} is nested deeper than 64 levels: pass that argument as a JSON string")
    if headers and sum(len(f"{name}{value}".encode()) for name, value in headers.items()) > _MAX_HEADERS:
        raise ValueError(f"the headers of a job of {task} exceed 64 KiB: pass the data as an argument")


def _is_too_deep(body: bytes) -> bool:
    """Work on the JSON text, because a walk through large arguments would slow down each send."""
    if body.count(b"[") + body.count(b"{") <= _MAX_DEPTH:
        return False
    marks = body.replace(b"\\\\", b"").replace(b'\\"', b"").translate(_AS_LISTS, _OTHER_BYTES)
    brackets = b"".join(marks.replace(b'""', b"").split(b'"')[::2])  # without those in strings
    for _ in range(_MAX_DEPTH):
        brackets = brackets.replace(b"[]", b"")  # removes the innermost level
    return bool(brackets)
