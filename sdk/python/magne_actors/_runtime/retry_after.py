"""Reads a Retry-After header by the same rules as the program; sdk/testdata/retry-after.json has the cases."""

from __future__ import annotations

import contextlib
import datetime
import logging
import re
import time
from typing import Any, Optional, Union

_LONGEST_AFTER = 86400.0  # seconds; some servers send the year 9999
_DURATION_PART = r"([0-9]+(?:\.[0-9]+)?)(ms|[smhdw])"
_UNIT_SECONDS = {"ms": 0.001, "s": 1, "m": 60, "h": 3600, "d": 86400, "w": 604800}
_warned_of_after = False


def _retry_after(after: Any) -> Union[float, datetime.timedelta]:
    """Convert the after of RateLimited to a delay. 0 means the pool's backoff."""
    if isinstance(after, (int, float, datetime.timedelta)):
        return after
    if isinstance(after, datetime.datetime):
        seconds: Optional[float] = after.timestamp() - time.time()
    else:
        text = after.decode("latin-1") if isinstance(after, bytes) else str(after or 0)
        seconds = _header_seconds(text.strip())
    if seconds is None:
        _warn_of_after(after)
    return min(max(seconds or 0.0, 0.0), _LONGEST_AFTER)


def _header_seconds(text: str) -> Optional[float]:
    """Return the seconds that a header asks for, or None if it is invalid."""
    if re.fullmatch(r"[0-9]+(\.[0-9]+)?|", text):
        return float(text or 0)
    if re.fullmatch(f"({_DURATION_PART})+", text):
        return sum(float(number) * _UNIT_SECONDS[unit] for number, unit in re.findall(_DURATION_PART, text))
    import email.utils  # here, because it slows the start of a worker

    with contextlib.suppress(ValueError, OverflowError, IndexError):
        # Before 3.11, fromisoformat reads no Z, and only fractions of three or six digits.
        if parts := re.fullmatch(r"([0-9-]{10}T[0-9:]{8})(\.[0-9]+)?(Z|[+-][0-9:]{5})", text):
            whole = datetime.datetime.fromisoformat(parts[1] + parts[3].replace("Z", "+00:00"))
            return whole.timestamp() + float(parts[2] or 0) - time.time()
        if date := email.utils.parsedate_tz(text):
            return email.utils.mktime_tz(date) - time.time()
    return None


def _warn_of_after(after: object) -> None:
    global _warned_of_after
    if not _warned_of_after:
        _warned_of_after = True
        logging.getLogger("magne_actors").warning(
            "RateLimited(after=%.40r) is not a delay or a date, so the backoff applies: pass seconds", after
        )
