"""The worker of the instance that make.sh kills."""

import time
from pathlib import Path

from magne_worker import Worker

worker = Worker()


@worker.task
def render() -> None:
    Path("started").touch()
    time.sleep(600)


worker.run()
