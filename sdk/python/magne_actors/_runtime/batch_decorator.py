"""The decorator batched. It is apart from the module batches, which imports asyncio."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Callable, List, Protocol, TypeVar, Union, overload

from .aliases import Seconds
from .options import _period

if TYPE_CHECKING:
    from .batches import _Batched

_Item = TypeVar("_Item")


def batched(size: int, *, timeout: Union[Seconds, str] = "5m") -> _BatchDecorator:
    """Turn a function from a list of items to a list of their results into a function of one item.

    An async task awaits function(item), and a plain task calls function.blocking(item). One call runs at a time, with
    up to size of the items that have arrived meanwhile. A plain function runs in a thread of its own.

    An exception among the results is raised for its item alone. If the function raises, it is called again with fewer
    items, so it must be safe to repeat. A call that exceeds the timeout fails its jobs, and the process is replaced.
    """
    if type(size) is not int or size < 1:
        raise ValueError("batched needs the most items in a batch, at least 1, as in @batched(64)")
    seconds = _period("timeout", timeout)
    if not seconds:
        raise ValueError("timeout 0: want more than 0 seconds")

    def decorate(function: Any) -> Any:
        from .batches import _Batched, _BatchFunction

        return _Batched(_BatchFunction(function, size, seconds), None)

    return decorate


class _BatchDecorator(Protocol):
    """The type of the results is Any, because the function may return an array, a tensor or exceptions."""

    @overload
    def __call__(self, function: Callable[[List[_Item]], object], /) -> _Batched[_Item]: ...

    @overload
    def __call__(self, method: Callable[[Any, List[_Item]], object], /) -> _Batched[_Item]: ...
