"""An application with a worker_ready handler, which needs a companion process."""

import os
from typing import Any

from celery import Celery, signals

app = Celery("celery_companion", broker=os.environ["AMQP_URL"])


@signals.worker_ready.connect
def ready(**_: Any) -> None:
    pass


@app.task
def quick() -> None:
    pass
