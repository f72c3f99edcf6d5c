"""Django's settings for TestPythonStore."""

import os
import urllib.parse
from typing import Any

AMQP_URL, SQLITE, POSTGRES = os.environ["AMQP_URL"], os.environ["SQLITE"], os.environ["POSTGRES"]
_url = urllib.parse.urlsplit(POSTGRES)
INSTALLED_APPS = ["magne_actors.django"]
DATABASES = {
    "default": {
        "ENGINE": "django.db.backends.sqlite3",
        "NAME": SQLITE,
        "OPTIONS": {"init_command": "PRAGMA journal_mode=WAL", "transaction_mode": "IMMEDIATE", "timeout": 60},
    },
    "postgres": {
        "ENGINE": "django.db.backends.postgresql",
        "NAME": _url.path[1:],
        "USER": _url.username,
        "PASSWORD": _url.password,
        "HOST": _url.hostname,
        "PORT": _url.port,
        "OPTIONS": dict(urllib.parse.parse_qsl(_url.query)),
    },
}
TASKS: dict[str, dict[str, Any]]  # docs/reference/python.md shows the next statement
TASKS = {
    "default": {
        "BACKEND": "magne_actors.django.backend.Backend",
        "QUEUES": ["default"],
        "OPTIONS": {"url": os.environ["AMQP_URL"], "priorities": 4, "record_queued": True},
    }
}
TASKS["default"]["QUEUES"].append("other")
TASKS["default"]["OPTIONS"]["timeout"] = 60
TASKS["outbox"] = {**TASKS["default"], "OPTIONS": {"url": AMQP_URL, "outbox": "postgres"}}
