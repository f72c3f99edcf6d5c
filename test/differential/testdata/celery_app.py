"""The Celery application of all sessions."""

import logging
import os

from celery import Celery, signals
from celery.exceptions import Reject
from kombu import Queue
from notes import HERE, PREFIX, SESSION, note, noted, wait_at

os.makedirs(f"{HERE}/results", exist_ok=True)
app = Celery("celery_app", broker=os.environ["BROKER"], backend=f"file://{HERE}/results")
app.conf.update(
    task_default_queue=PREFIX,
    control_exchange=PREFIX,
    broker_transport_options={"max_retries": 0},  # so that publishing fails quickly during an outage
    broker_connection_retry_on_startup=True,
)
if SESSION == "work":
    app.conf.task_queues = [Queue(PREFIX, queue_arguments={"x-dead-letter-exchange": "", "x-dead-letter-routing-key": f"{PREFIX}.rejected"})]


@signals.task_postrun.connect
def ended(task_id, **_):
    note(f"ended {task_id}")


@app.task
def say(*words):
    note(str(words[-1]))


@app.task(bind=True, acks_late=True, acks_on_failure_or_timeout=False)
def fails(self, how):
    note(f"began {self.request.id}")
    raise Reject("no", requeue=False) if how == "reject" else ValueError("no")


@app.task(bind=True, max_retries=2)
def retries(self):
    note(f"retries {self.request.retries}")
    raise self.retry(exc=ValueError("no"), countdown=0)


@app.task
def logs():
    for i in range(3000):
        logging.warning("chatter %d", i)
    logging.error("the last line")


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
