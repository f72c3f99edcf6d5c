"""The login that an instance gives its workers if its embedded broker has a password or TLS."""

from __future__ import annotations

import dataclasses
import os
from typing import Optional

from .. import _url


def instance_url() -> Optional[str]:
    """Return the URL with that login, or None if the worker has got none."""
    return os.environ.get("MAGNE_APP_BROKER_URL") or None


def is_guest_of_instance(url: str) -> bool:
    """Return whether a URL of the application names the embedded broker, without TLS and without a login of its own."""
    try:
        theirs = _url.parse(url)
    except ValueError:  # such as the URL of another kind of broker
        return False
    if theirs.host in ("0.0.0.0", "::"):  # --embedded passes the listen address on
        theirs = dataclasses.replace(theirs, host="127.0.0.1")
    is_guest = (theirs.user, theirs.password) == ("guest", "guest")
    return is_guest and theirs.tls is None and theirs.is_same_broker(_url.parse(f"amqp://{_url.embedded_address()}/"))
