"""Converts values to and from JSON."""

from __future__ import annotations

import collections
import collections.abc
import datetime
import enum
import json
import re
import sys
from typing import Any, Callable, Deque, Iterable, Mapping, Tuple

_encode = json.JSONEncoder(separators=(",", ":"), allow_nan=False, default=str).encode
_decode = json.JSONDecoder().raw_decode  # for frame headers, which have no surrounding whitespace
_encode_result = json.JSONEncoder(separators=(",", ":"), allow_nan=False).encode
_encode_job = json.JSONEncoder(separators=(",", ":"), allow_nan=False, ensure_ascii=False).encode
_CONVERTED_KEY = re.compile(r'"[-0-9tfn](?:[-+.0-9e]*|rue|alse|ull)":')  # how json writes a key that is not a string
_LONG_STRING = 16 << 10  # bytes from which a JSON string is worth decoding separately; see _load_json


def _is_flat(items: Iterable[Any]) -> bool:
    """Whether all items are JSON's scalars. This is several times as fast as a loop over them."""
    return {type(None), bool, int, float, str}.issuperset(map(type, items))


def _has_string_keys(value: Any) -> bool:
    """Whether JSON keeps all keys. Dataclasses and models are left out, because they declare the types of theirs."""
    if value is None or isinstance(value, (str, int, float)):
        return True
    if isinstance(value, (list, tuple)):
        return _is_flat(value) or all(map(_has_string_keys, value))
    return not isinstance(value, collections.abc.Mapping) or all(
        isinstance(key, str) and _has_string_keys(item) for key, item in value.items()
    )


def _changes_keys(value: Any, text: str, converted: bool) -> bool:
    """Whether text, the JSON of value, has changed a key. converted says that _plain has prepared the value.

    Searching the text first takes a tenth of the time of the encoding. Searching the value would double that time.
    """
    may_change = converted or "{" in text and _CONVERTED_KEY.search(text) is not None
    return may_change and not _has_string_keys(value)


def _result_json(result: Any, decodes: bool, check_keys: Callable[[Any, Any], None] | None = None) -> bytes:
    """Encode a task's result. A task that does not decode may return JSON that it has encoded itself, as bytes."""
    if isinstance(result, bytes) and not decodes:
        return result
    return _result_text(result, decodes, check_keys)[0].encode()


def _result_text(result: Any, decodes: bool, check_keys: Callable[[Any, Any], None] | None) -> Tuple[str, Any]:
    """Return the JSON of a result, and the value that was encoded: the result itself, or its conversion by _plain.

    check_keys gets the result and that value if the JSON has changed a key.
    """
    encoded = result
    try:
        text = _encode_result(encoded)
    except TypeError:
        encoded = _plain(result, decodes, _NumpyValues())
        text = _encode_result(encoded)
    if check_keys and _changes_keys(result, text, encoded is not result):
        check_keys(result, encoded)
    return text, encoded


def _load_json(data: bytes, loads: Callable[..., Any] = json.loads, valid: bool = False) -> Any:
    """Return loads(data.decode()). loads must accept parse_constant. valid says that magne-actors has validated the
    JSON.

    The json module examines a string character by character. So long strings without escapes, such
    as Base64, are replaced with NaN, and parse_constant puts them back. That decodes a string of
    100 KB 3 times as fast, and 7 times if valid is true. Other data takes about the same time.
    """
    if len(data) > _LONG_STRING:
        try:
            rest, strings = _cut_long_strings(data, valid)
            if strings and rest.count("NaN") == len(strings) and "Infinity" not in rest:
                value = loads(rest, parse_constant=lambda _: strings.popleft())
                if not strings:  # otherwise a cut was not a string, but the text between two strings
                    return value
        except Exception:
            pass  # a cut was a key, or the data is invalid and loads reports that below
    return loads(data.decode())


def _cut_long_strings(data: bytes, valid: bool) -> Tuple[str, Deque[str]]:
    """Replace each long run of plain text between two quotes with NaN. Return the resulting text and the runs."""
    special = b"\\" if valid else b"\\" + bytes(range(32))  # JSON forbids control characters in a string
    strings: Deque[str] = collections.deque()
    rest = []
    done = 0
    at = _LONG_STRING
    while (end := data.find(b'"', at)) >= 0:
        start = data.rfind(b'"', done, at) + 1
        if start and end - start >= _LONG_STRING and all(data.find(byte, start, end) < 0 for byte in special):
            strings.append(str(memoryview(data)[start:end], "utf-8"))
            rest.append(data[done : start - 1])
            done = end + 1
        at = end + _LONG_STRING
    return b"NaN".join([*rest, data[done:]]).decode() if strings else "", strings


class _NumpyValues:
    """Converts the numpy values and tensors of one result. As lists, large ones could exceed the worker's memory."""

    MOST = 1_000_000  # elements in all

    def __init__(self) -> None:
        self.elements = 0

    def plain(self, value: Any, binary: bool) -> Any:
        self.elements += value.numel() if _is_tensor(value) else value.size
        if self.elements > self.MOST:
            raise TypeError(f"its arrays have more than {self.MOST:,} elements: return a reference to the data")
        if _is_tensor(value):
            return value.tolist()
        kind = value.dtype.kind
        if kind == "O":
            return _plain(value.tolist(), binary, self)
        # tolist() turns some times into bare integers, leaves out the names of a record's fields, and keeps a longdouble.
        if kind not in "biufUT" or value.dtype.char == "g":
            raise TypeError(f"numpy's {value.dtype.name} is not JSON serializable: convert it with astype()")
        return value.tolist()


def _plain(value: Any, binary: bool, numpy: _NumpyValues | None = None) -> Any:
    """Convert a value to JSON's types. binary allows bytes, which become Base64, and numpy allows arrays."""
    if isinstance(value, enum.Enum):
        return _plain(value.value, binary, numpy)
    if value is None or isinstance(value, (str, int, float)):
        return value
    if isinstance(value, (list, tuple)):
        return list(value) if _is_flat(value) else [_plain(item, binary, numpy) for item in value]
    if isinstance(value, (set, frozenset)):
        return sorted((_plain(item, binary, numpy) for item in value), key=repr)  # equal sets must give equal messages
    if isinstance(value, Mapping):
        return {_plain(key, binary, numpy): _plain(item, binary, numpy) for key, item in value.items()}
    if isinstance(value, (datetime.date, datetime.time)):
        return value.isoformat()
    if isinstance(value, datetime.timedelta):
        return value.total_seconds()
    if isinstance(value, bytes) and binary:
        import base64

        return base64.b64encode(value).decode()
    for module, name in ("uuid", "UUID"), ("decimal", "Decimal"), ("pathlib", "PurePath"):
        # Importing these modules would slow down every worker's start.
        if isinstance(value, getattr(sys.modules.get(module), name, ())):
            return str(value)
    if _is_numpy(value) or _is_tensor(value):
        if numpy is None:
            name = "a tensor" if _is_tensor(value) else f"numpy's {type(value).__name__}"
            raise TypeError(f"{name} would arrive as another type: convert it with tolist()")
        return numpy.plain(value, binary)
    if hasattr(type(value), "__pydantic_serializer__") or hasattr(type(value), "__get_pydantic_core_schema__"):
        return _plain_pydantic(value)
    if hasattr(type(value), "__dataclass_fields__"):
        return {
            field.name: _plain(getattr(value, field.name), binary, numpy)
            for field in sys.modules["dataclasses"].fields(value)
        }
    advice = (
        "send the primary key of a Django model"
        if hasattr(type(value), "DoesNotExist")
        else "convert it to a dict, a dataclass or a string"
    )
    raise TypeError(f"Object of type {type(value).__name__} is not JSON serializable: {advice}")


def _is_numpy(value: Any) -> bool:
    """Whether value is an array or a scalar of numpy. Only a program that has imported numpy can have one."""
    numpy = sys.modules.get("numpy")
    return isinstance(value, (getattr(numpy, "ndarray", ()), getattr(numpy, "generic", ())))


def _is_tensor(value: Any) -> bool:
    """Whether value is a tensor of PyTorch."""
    return isinstance(value, getattr(sys.modules.get("torch"), "Tensor", ()))


def _plain_pydantic(value: Any) -> Any:
    plain = (
        sys.modules["pydantic"].TypeAdapter(type(value)).dump_python(value, mode="json", by_alias=True, round_trip=True)
    )
    if _has_asterisks(plain) and re.search(r"Secret\w*\(b?'\*{10}'\)", repr(value)):
        raise TypeError("pydantic would replace a secret in it with asterisks")
    return plain


def _has_asterisks(plain: Any) -> bool:
    """Whether a JSON value contains the text that pydantic writes for a secret."""
    if isinstance(plain, dict):
        plain = [*plain, *plain.values()]
    if isinstance(plain, list):
        return not {int, float}.issuperset(map(type, plain)) and any(map(_has_asterisks, plain))
    return isinstance(plain, str) and "**********" in plain
