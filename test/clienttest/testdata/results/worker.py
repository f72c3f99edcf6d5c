"""Tasks whose results JSON would change, or that are too large. worker.js has the same tasks."""

from typing import Any, List

import numpy as np
from magne_actors import Worker, current, job

worker = Worker()


@worker.task
def embed() -> Any:
    return {"vector": np.array([1, 2.5], dtype=np.float32)}


@worker.task
def text(size: int) -> str:
    current().progress(50, "é" * 600)
    return "x" * size


@worker.task
def unencodable() -> float:
    return float("nan")


@worker.task(durable=True)
def parent() -> List[Any]:
    members = current().gather("texts", [job(text, 1), job(text, 70_000)], timeout=3600)
    return [m.error.kind if m.error else m.result for m in members]


worker.run()
