"""A Celery application for a broker that denies transient queues. MAILBOX is exclusive, durable or default.

As a program it uses the remote control, or with the argument `leave` it leaves a mailbox behind, as a worker does.
"""

import json
import os
import socket
import sys
import time

from celery import Celery
from celery.exceptions import TaskRevokedError
from kombu.pidbox import Mailbox

kind = os.environ["MAILBOX"]
app = Celery("celery_denied", broker=os.environ["AMQP_URL"], backend="file://" + os.environ["RESULTS"])
app.conf.update(worker_send_task_events=True, control_queue_expires=600)


def adapted(queue):
    setattr(queue, kind, True)
    queue.auto_delete = kind != "durable"
    return queue


if kind != "default" and "control_queue_exclusive" in app.conf:
    app.conf.update({f"control_queue_{kind}": True, f"event_queue_{kind}": True})
elif kind != "default":  # Celery before 5.6 lacks these settings
    for name in "get_queue", "get_reply_queue":
        setattr(Mailbox, name, lambda *args, get=getattr(Mailbox, name): adapted(get(*args)))


@app.task(name="nap", track_started=True)
def nap(seconds):
    end = time.monotonic() + seconds
    while time.monotonic() < end:  # a long sleep could delay the signal handler
        time.sleep(0.05)


def revoke():
    running = nap.delay(3600)
    while running.state != "STARTED":
        time.sleep(0.05)
    running.revoke(terminate=True)
    try:
        return running.get(timeout=60)
    except TaskRevokedError:
        return "revoked"


def main(connection):
    if sys.argv[1:] == ["leave"]:
        app.control.mailbox.get_queue("celery@" + socket.gethostname())(connection.default_channel).declare()
        return {}
    if kind == "default":
        return {"outcome": revoke()}
    seen = set()

    def see(body, _):
        seen.update(event["type"] for event in (body if isinstance(body, list) else [body]))

    monitor = connection.Consumer(adapted(app.events.Receiver(connection).queue), callbacks=[see], no_ack=True)
    monitor.consume()
    # The ping needs its own connection: kombu counts every message on it towards the limit, also an event.
    (answer,) = app.control.ping(timeout=30, limit=1)
    found = {"ping": list(answer.values()), "outcome": revoke()}
    deadline = time.monotonic() + 60
    while not {"task-started", "task-revoked", "worker-heartbeat"} <= seen:
        assert time.monotonic() < deadline, f"events are missing: {seen}"
        connection.drain_events(timeout=60)
    return found


if __name__ == "__main__":
    with app.connection() as c:
        print(json.dumps(main(c)))
