"""The Celery application of all sessions."""

import os

from celery import Celery, signals
from notes import HERE, PREFIX, note, noted, wait_at

os.makedirs(f"{HERE}/results", exist_ok=True)
app = Celery("celery_app", broker=os.environ["BROKER"], backend=f"file://{HERE}/results")
app.conf.update(
    task_default_queue=PREFIX,
    control_exchange=PREFIX,
    broker_transport_options={"max_retries": 0},  # so that publishing fails quickly during an outage
    broker_connection_retry_on_startup=True,
)


@signals.task_postrun.connect
def ended(task_id, **_):
    note(f"ended {task_id}")


@app.task
def say(*words):
    note(str(words[-1]))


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
