"""Tells magne-actors which of a Django project's databases have an outbox."""

from __future__ import annotations

import contextlib
import os
import sys
import threading
import time
from typing import Any, Dict, List
from urllib.parse import quote, urlencode

from django.apps import apps
from django.core.exceptions import ImproperlyConfigured
from django.db import DEFAULT_DB_ALIAS, connections, router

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


def outboxes(wait: float) -> Dict[str, str]:
    """Return the URLs of the databases that need a relay, by their alias.

    A further database that has not answered after `wait` seconds gets one, because it may have an outbox.
    """
    candidates = _candidates()
    answers = _ask([c for c in candidates if c.alias != DEFAULT_DB_ALIAS], wait)
    urls: Dict[str, str] = {}
    for connection in candidates:
        url = url_of(connection.vendor, connection.settings_dict)
        if url in urls.values() or answers.get(connection.alias) is False:
            continue
        if connection.alias != DEFAULT_DB_ALIAS and connection.alias not in answers:
            warning = f"cannot tell whether the database {connection.alias} has an outbox, so it gets a relay (warning)"
            print(warning, file=sys.stderr)
        urls[connection.alias] = url
    return urls


def _candidates() -> List[Any]:
    """Return the connections whose databases a relay can read, and which may have the outbox's table."""
    if not apps.is_installed("magne_actors.django"):
        return []
    usable = []
    for alias in connections:
        with contextlib.suppress(ImproperlyConfigured):  # the missing driver of an unused database
            usable.append(connections[alias])
    readable = [c for c in usable if url_of(c.vendor, c.settings_dict)]
    return [c for c in readable if router.allow_migrate(c.alias, "magne_actors")]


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


def _ask(candidates: List[Any], wait: float) -> Dict[str, bool]:
    """Return whether each database that has answered has its own table.

    All servers are asked at once, so that an unreachable one neither delays the worker for long nor hides the others.
    """
    deadline = time.monotonic() + wait
    answers: Dict[str, bool] = {}

    def ask_in_turn(server: str) -> None:  # a server with many databases must not run out of connections
        for connection in candidates:
            if _server_of(connection) == server and time.monotonic() < deadline:
                with contextlib.suppress(Exception):  # it stays without an answer
                    answers[connection.alias] = _ask_on_new_connection(connection)

    servers = {_server_of(connection) for connection in candidates}
    threads = [threading.Thread(target=ask_in_turn, args=(server,), daemon=True) for server in servers]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(max(0, deadline - time.monotonic()))
    return dict(answers)


def _server_of(connection: Any) -> str:
    settings = connection.settings_dict
    if connection.vendor == "sqlite":
        return str(settings["NAME"])
    return str([settings.get(key.upper()) or settings["OPTIONS"].get(key) for key in ("host", "port", "service")])


def _ask_on_new_connection(connection: Any) -> bool:
    """The connections of the tasks keep their options, and stay closed."""
    with contextlib.closing(connection.copy()) as own:
        own.settings_dict["OPTIONS"].pop("pool", None)  # Django shares a pool between all connections of an alias
        return _has_own_table(own)
