"""An application with a worker_ready handler, which needs a companion process."""

from typing import Any

from celery import Celery, signals

app = Celery("celery_companion")


@signals.worker_ready.connect
def ready(**_: Any) -> None:
    pass


@app.task
def quick() -> None:
    pass
