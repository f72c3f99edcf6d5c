"""Tells magne-actors which of a Django project's databases have an outbox."""

from __future__ import annotations

import contextlib
import os
import sys
import threading
import time
from typing import Any, Callable, Dict, List, Set
from urllib.parse import quote, urlencode

from django.apps import apps
from django.db import DEFAULT_DB_ALIAS, Error, connections, router

# The OPTIONS that say how to connect. The others configure psycopg.
_OPTIONS = (
    "host",
    "port",
    "user",
    "password",
    "dbname",
    "service",
    "passfile",
    "options",
    "sslmode",
    "sslcert",
    "sslkey",
    "sslrootcert",
    "sslpassword",
)
_REPORT_TIME = 2  # seconds for which a starting worker waits for all databases together


def outboxes() -> Dict[str, str]:
    """Return the URLs of the databases that need a relay, by their alias."""
    return _find(_may_have_own_table)


def reported_outboxes() -> Dict[str, str]:
    """Like outboxes, but for the hello frame: without passwords, and without the databases that do not answer."""
    try:
        known = _known_to_have_own_table([c for c in _candidates() if c.alias != DEFAULT_DB_ALIAS])
        found = _find(lambda connection: connection.alias in known)
        return {alias: _public_url(connections[alias]) for alias in found}
    except Exception:  # such as the missing driver of an unused database; the report must not stop a worker
        return {}


def _public_url(connection: Any) -> str:
    settings = connection.settings_dict
    options = {key: value for key, value in settings["OPTIONS"].items() if key in ("host", "port", "user")}
    return url_of(connection.vendor, {**settings, "PASSWORD": "", "OPTIONS": options})


def _candidates() -> List[Any]:
    """Return the connections whose databases a relay can read, and which may have the outbox's table."""
    if not apps.is_installed("magne_actors.django"):
        return []
    readable = [c for c in connections.all() if url_of(c.vendor, c.settings_dict)]
    return [c for c in readable if router.allow_migrate(c.alias, "magne_actors")]


def _find(has_table: Callable[[Any], bool]) -> Dict[str, str]:
    urls: Dict[str, str] = {}
    for connection in _candidates():
        url = url_of(connection.vendor, connection.settings_dict)
        if url in urls.values():
            continue
        if connection.alias == DEFAULT_DB_ALIAS or has_table(connection):
            urls[connection.alias] = url
    return urls


def url_of(vendor: str, settings: Dict[str, Any]) -> str:
    """Return the URL of an entry of DATABASES, or "" if no relay can read that database."""
    name = str(settings["NAME"] or "")
    if vendor == "sqlite":
        in_memory = name in ("", ":memory:") or "mode=memory" in name
        path = name[len("file:") :].partition("?")[0] if name.startswith("file:") else name
        return "" if in_memory else "sqlite:" + os.path.realpath(path)
    if vendor != "postgresql":
        return ""
    given = {key: str(value) for key, value in settings["OPTIONS"].items() if key in _OPTIONS}
    given.update(
        {key: str(settings[key.upper()]) for key in ("host", "port", "user", "password") if settings[key.upper()]}
    )
    login = quote(given.pop("user", ""), safe="")
    if "password" in given:
        login += ":" + quote(given.pop("password"), safe="")
    address = ""
    # A socket, a list or an IPv6 address stays a parameter.
    if given.get("host") and not set("/,:") & set(given["host"]):
        address = given.pop("host")
        if "port" in given:
            address += ":" + given.pop("port")
    return f"postgres://{login and login + '@'}{address}/{quote(name, safe='')}?{urlencode(given, quote_via=quote)}".rstrip(
        "?"
    )


def _has_own_table(connection: Any) -> bool:
    """Return whether a further database has been migrated, and is no read replica."""
    if connection.settings_dict["TEST"]["MIRROR"]:
        return False
    if connection.vendor == "sqlite" and not os.path.exists(connection.settings_dict["NAME"]):
        return False  # connecting would create it
    if connection.vendor == "postgresql":
        connection.settings_dict["OPTIONS"].setdefault("connect_timeout", 5)
    with connection.cursor() as cursor:
        if "magne_outbox" not in connection.introspection.table_names(cursor):
            return False
        if connection.vendor == "sqlite":
            return True
        cursor.execute(
            "SELECT current_setting('transaction_read_only') = 'off' AND has_table_privilege('magne_outbox', 'DELETE')"
        )
        return bool(cursor.fetchone()[0])


def _may_have_own_table(connection: Any) -> bool:
    try:
        return _has_own_table(connection)
    except Error as e:
        print(
            f"cannot tell whether the database {connection.alias} has an outbox, so it gets a relay: {type(e).__name__} (warning)",
            file=sys.stderr,
        )
        return True


def _known_to_have_own_table(candidates: List[Any]) -> Set[str]:
    """Ask all servers at once, so that an unreachable one neither delays the worker for long nor hides the others."""
    deadline = time.monotonic() + _REPORT_TIME
    aliases: List[str] = []

    def ask_in_turn(server: str) -> None:  # a server with many databases must not run out of connections
        for connection in candidates:
            if _server_of(connection) == server and time.monotonic() < deadline and _ask_on_new_connection(connection):
                aliases.append(connection.alias)

    servers = {_server_of(connection) for connection in candidates}
    threads = [threading.Thread(target=ask_in_turn, args=(server,), daemon=True) for server in servers]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(max(0, deadline - time.monotonic()))
    return set(aliases)


def _server_of(connection: Any) -> str:
    settings = connection.settings_dict
    if connection.vendor == "sqlite":
        return str(settings["NAME"])
    return str([settings.get(key.upper()) or settings["OPTIONS"].get(key) for key in ("host", "port", "service")])


def _ask_on_new_connection(connection: Any) -> bool:
    """The connections of the tasks keep their options, and stay closed."""
    with contextlib.suppress(Exception), contextlib.closing(connection.copy()) as own:
        own.settings_dict["OPTIONS"].pop("pool", None)  # Django shares a pool between all connections of an alias
        return _has_own_table(own)
    return False
