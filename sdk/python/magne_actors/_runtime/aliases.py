"""Type variables and type aliases."""

from __future__ import annotations

import datetime
from typing import TYPE_CHECKING, Any, Callable, Dict, Tuple, TypeVar, Union

if TYPE_CHECKING:
    from typing_extensions import ParamSpec  # type checkers include this module

    P = ParamSpec("P")

T = TypeVar("T")
T_co = TypeVar("T_co", covariant=True)
F = TypeVar("F", bound=Callable[..., Any])
Frame = Tuple[Dict[str, Any], bytes]
Seconds = Union[float, datetime.timedelta]
