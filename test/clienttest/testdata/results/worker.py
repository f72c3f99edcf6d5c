"""Tasks whose results JSON would change, or that are too large. worker.js has the same tasks."""

from typing import Any, List

import numpy as np
from magne_actors import StepError, Worker, current, job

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
    members = current().gather("texts", [job(text, 70_000), job(text, 2_000_000)], timeout=3600)
    try:
        return [len(m.result or "") for m in members]
    except StepError as e:
        return [len(members[0].result or ""), type(e).__name__]


worker.run()
