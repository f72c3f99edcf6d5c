import fcntl
import os
import time
from collections.abc import Iterator

from magne_actors import Worker


class Model:
    """Stands in for a real model. Its lock lets only one process use a device, as a full GPU would."""

    version = 1

    def __init__(self, device: str) -> None:
        self.lock = open(f"{device}.lock", "w")
        fcntl.flock(self.lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        time.sleep(0.5)

    def embed(self, text: str) -> list[int]:
        return [self.version, len(text)]


worker = Worker()
models: dict[str, Model] = {}


@worker.lifespan
def load() -> Iterator[None]:
    devices = os.environ["DEVICES"].split(",")
    number = int(os.environ["MAGNE_SLOT"].rpartition("/")[2])  # work/1, work/2
    models["text"] = Model(devices[number - 1])
    yield


@worker.task
def embed(text: str) -> list[int]:
    return models["text"].embed(text)
