import fcntl
import os
import time
import traceback
from collections.abc import Callable, Iterator

from magne_actors import Context, Worker


class Model:
    """Stands in for a real model. Its lock lets only one process use a device, as a full GPU would."""

    version = 1
    is_broken = False

    def __init__(self) -> None:
        self.lock = open(os.environ["CUDA_VISIBLE_DEVICES"] + ".lock", "w")
        fcntl.flock(self.lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        time.sleep(0.5)

    def embed(self, text: str) -> list[int]:
        self.is_broken = self.is_broken or not text
        self.check()
        return [self.version, len(text)]

    def check(self) -> None:
        if self.is_broken:
            raise RuntimeError("an empty text has left the device unusable")


worker = Worker()
models: dict[str, Model] = {}


@worker.lifespan
def load() -> Iterator[None]:
    devices = os.environ["DEVICES"].split(",")
    number = int(os.environ["MAGNE_SLOT"].rpartition("/")[2])  # work/1, work/2
    os.environ["CUDA_VISIBLE_DEVICES"] = devices[number - 1]
    models["text"] = Model()
    yield


@worker.task
def embed(text: str) -> list[int]:
    return models["text"].embed(text)


@worker.around
def check_device(task: Context, run: Callable[[], object]) -> object:
    try:
        return run()
    finally:
        try:
            models["text"].check()  # raises if the process is unusable
        except RuntimeError:
            traceback.print_exc()
            os._exit(1)
