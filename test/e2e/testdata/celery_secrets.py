"""A Celery application whose publisher hides a password. As a program, it sends the jobs."""

import json
import logging
import os
import sys
import time
from typing import Any

from celery import Celery, signals

NOTES = os.environ["NOTES"]
app = Celery("celery_secrets")

if __name__ != "__main__":
    import sentry_sdk
    from sentry_sdk.integrations.celery import CeleryIntegration

    sentry_sdk.init(
        integrations=[CeleryIntegration()],
        auto_enabling_integrations=False,
        _experiments={"transport_compression_level": 0},
    )


class JSONFormatter(logging.Formatter):
    def format(self, record: logging.LogRecord) -> str:
        return json.dumps(vars(record), default=repr)


@signals.after_setup_logger.connect
def log_json(logger: logging.Logger, **_: Any) -> None:
    handler = logging.FileHandler(NOTES + ".log")
    handler.setFormatter(JSONFormatter())
    logger.addHandler(handler)


@app.task(name="login", throws=(KeyError,))
def login(token: str, password: str, outcome: str) -> None:
    while not os.path.exists(NOTES):
        time.sleep(0.02)
    if outcome == "killed":
        os._exit(1)
    if outcome == "failed":
        raise KeyError("no such user")


def send(id: str, **options: Any) -> None:
    secret = os.environ["SECRET"]
    app.send_task(
        "login",
        (secret,),
        {"password": secret, "outcome": id},
        task_id=id,
        argsrepr="(masked,)",
        kwargsrepr="masked",
        **options,
    )


def inspect_jobs() -> None:
    inspect = app.control.inspect(limit=1, timeout=60)
    while "masked" not in (active := str(inspect.active(safe=True))):
        time.sleep(0.02)
    with open(NOTES + ".inspect", "w") as file:
        print(active, file=file)


def send_jobs() -> None:
    send("done")
    send("killed")
    send("failed")
    send("later", countdown=3600)
    # Celery's own worker publishes a retry without the custom argsrepr.
    app.send_task("login", (os.environ["SECRET"], "", "done"), task_id="retry", retries=1, countdown=3600)
    app.send_task("unrelated", task_id="unrelated")  # Sentry reports the unknown task with the earlier log records
    inspect_jobs()
    open(NOTES, "w").close()


def note_event(event: dict[str, Any]) -> None:
    if event.get("uuid") == "retry":  # its events show the argsrepr that it has, as in Celery
        return
    with open(NOTES + ".events", "a") as file:
        print(event, file=file)
    if event["type"] == "task-failed" and event["uuid"] == "unrelated":
        sys.exit()


if __name__ == "__main__":
    with app.connection() as connection:
        receiver = app.events.Receiver(connection, handlers={"*": note_event})
        receiver.on_consume_ready = lambda *_, **__: send_jobs()
        receiver.capture()
