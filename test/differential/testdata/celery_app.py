"""The Celery application of all sessions."""

import hmac
import json
import logging
import os
import signal
import sys
import time
from typing import Any, Dict

from celery import Celery, signals
from celery.exceptions import Reject
from kombu import Exchange, Queue, binding, serialization
from kombu.common import Broadcast
from notes import HERE, PREFIX, SESSION, log_own_lines, note, noted, wait_at

RELEASE = 2 if os.path.exists(f"{HERE}/gate-release") else 1

os.makedirs(f"{HERE}/results", exist_ok=True)
app = Celery("celery_app", broker=os.environ["BROKER"], backend=f"file://{HERE}/results")
app.conf.update(
    task_default_queue=PREFIX,
    control_exchange=PREFIX,
    broker_transport_options={"max_retries": 0},  # so that publishing fails quickly during an outage
    broker_connection_retry_on_startup=True,
    worker_lost_wait=0.5,
)
if SESSION == "work":
    app.conf.task_queues = [
        Queue(PREFIX, queue_arguments={"x-dead-letter-exchange": "", "x-dead-letter-routing-key": f"{PREFIX}.rejected"})
    ]

QUEUES = {
    "transient-exchange": Queue(f"{PREFIX}.t", Exchange(f"{PREFIX}.t", durable=False), "key"),
    "alternate-exchange": Queue(
        f"{PREFIX}.a", Exchange(f"{PREFIX}.a", arguments={"alternate-exchange": f"{PREFIX}.other"}), "key"
    ),
    "headers-exchange": Queue(
        f"{PREFIX}.h", Exchange(f"{PREFIX}.h", "headers"), binding_arguments={"x-match": "all", "region": "north"}
    ),
    "several-bindings": Queue(
        f"{PREFIX}.b", bindings=[binding(Exchange(f"{PREFIX}.b", "topic"), key) for key in ("other.#", "key")]
    ),
    "no-declare": Queue(f"{PREFIX}.n", no_declare=True),
}
if SESSION == "topology":
    looping = Queue(
        f"{PREFIX}.l",
        routing_key="l",
        queue_arguments={"x-dead-letter-exchange": "", "x-dead-letter-routing-key": f"{PREFIX}.wait"},
    )
    app.conf.task_queues = [Queue(PREFIX, max_priority=5), looping, *QUEUES.values()]

    @signals.worker_shutting_down.connect
    def shutting_down(how, **_):
        note(f"signal worker_shutting_down {how}")

    @signals.worker_shutdown.connect
    def shut_down(**_):
        time.sleep(8)  # longer than other worker programs get to exit
        note("signal worker_shutdown")


if SESSION == "delays":
    app.conf.update(task_queue_max_priority=10, task_default_priority=5)
if SESSION == "temporary":
    app.conf.task_queues = [
        Queue(PREFIX),
        Queue(f"{PREFIX}.auto", routing_key="auto", auto_delete=True),
        Broadcast(f"{PREFIX}.all"),
    ]

memory: Dict[str, Any] = {"entries": []}  # what the tasks and the handlers of worker signals share
if SESSION in ("solo", "threads", "gevent"):

    @signals.worker_ready.connect
    def load(sender, **_):
        memory["model"] = type(sender.pool).__module__
        note("signal worker_ready")

    @signals.worker_shutting_down.connect
    def prepare(**_):
        note(f"signal worker_shutting_down {memory.get('model')}")

    @signals.worker_shutdown.connect
    def save(**_):
        note(f"signal worker_shutdown {sorted(memory['entries'])}")


def sign(content, key=b"secret"):
    body = json.dumps(content).encode()
    return hmac.digest(key, body, "sha256").hex().encode() + body


def verify(signed):
    signed = signed.encode() if isinstance(signed, str) else signed
    content = json.loads(signed[64:])
    if sign(content) != signed:
        raise ValueError("wrong signature")
    return content


if SESSION == "signed":  # as app.setup_security() does it, which needs the package cryptography
    serialization.register("auth", sign, verify, content_type="application/data")
    serialization.register("wrong-key", lambda content: sign(content, b"other"), None, content_type="application/data")
    app.conf.update(task_serializer="auth", accept_content=["auth"], result_accept_content=["json"])


@signals.task_postrun.connect
def ended(task_id, **_):
    note(f"ended {task_id}")


def record(signal, task_id=None, id=None, request=None, sender=None, **_):
    note(f"sent {task_id or id or (request or sender.request).id} {signal.name}")


for name in "received", "prerun", "postrun", "success", "failure", "retry", "revoked", "unknown":
    getattr(signals, f"task_{name}").connect(record)


@app.task
def say(*words):
    note(str(words[-1]))


@app.task(bind=True, acks_late=True, acks_on_failure_or_timeout=False)
def fails(self, how):
    note(f"began {self.request.id}")
    raise Reject("no", requeue=False) if how == "reject" else ValueError("no")


@app.task(bind=True, acks_late=True)
def rejects_once(self):
    note(f"began {self.request.id}")
    if len(noted(f"began {self.request.id}")) == 1:
        raise Reject("not yet", requeue=False)


@signals.task_rejected.connect
def rejected(**_):
    note("refused")


@app.task
def remembers(entry):
    memory["entries"].append(entry)
    note(f"remembered {memory.get('model')}")


@app.task
def backlog(gate):
    """Take a while, until the session opens the gate."""
    note(f"backlog {gate}")
    if not os.path.exists(f"{HERE}/gate-{gate}"):
        time.sleep(0.1)


@app.task(bind=True)
def reminds(self, retry_in=0):
    if retry_in and not self.request.retries:
        raise self.retry(countdown=retry_in)
    note(f"reminded {self.request.id} {self.request.delivery_info['priority']}")


@app.task(rate_limit="1/h")
def limited(text):
    note(text)


@app.task(bind=True, throws=(LookupError,))
def expects(self):
    note(f"began {self.request.id}")
    raise KeyError("foreseen")


@app.task
def release():
    note(f"release {RELEASE}")


@app.task(bind=True, max_retries=2)
def retries(self):
    note(f"retries {self.request.retries}")
    raise self.retry(exc=ValueError("no"), countdown=0)


@app.task
def logs():
    for i in range(3000):
        logging.warning("chatter %d", i)
    logging.error("the last line")


@app.task
def logs_itself():
    log_own_lines(sys.__stdout__)
    print("a printed line")


def dying(task):
    """Kill the process in the first run."""
    note(f"began {task.request.id}")
    if len(noted(f"began {task.request.id}")) == 1:
        os.kill(os.getpid(), signal.SIGKILL)


dies_late = app.task(dying, name="dies_late", bind=True, acks_late=True)
dies_early = app.task(dying, name="dies_early", bind=True)


def publishing(task, how, gate):
    """Wait at the gate, and then publish in the given way."""
    name = task.request.id
    if task.request.retries:
        return note(f"followed {name}")
    if how:
        say.delay("connected")  # opens the connection
    note(f"began {name}")
    wait_at(gate)
    if how == "retry":
        raise task.retry(countdown=0)
    if how == "child":
        try:
            say.delay(f"followed {name}")
        finally:
            if gate == "cut" and name.startswith("slow") and len(noted(f"began {name}")) == 1:
                note(f"ended {name}")
                wait_at("restored")


late = app.task(publishing, name="late", bind=True, acks_late=True)
early = app.task(publishing, name="early", bind=True)
