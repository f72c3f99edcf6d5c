"""Ordered tasks that write each start to the file starts."""

import asyncio
import os
from pathlib import Path

from magne_actors import Worker

worker = Worker(concurrency=8)
starts = Path("starts")


async def work(key: str, number: int, mode: str) -> None:
    line = f"{key} {number}\n"
    is_first_run = not starts.exists() or line not in starts.read_text()
    with starts.open("a") as file:
        file.write(line)
    if mode == "hangs" and is_first_run:
        await asyncio.sleep(600)
    while mode == "waits" and not os.path.exists("continue"):
        await asyncio.sleep(0.02)


worker.task(name="per_key", max_running=1, per="arg:0")(work)
worker.task(name="whole_task", max_running=1)(work)
worker.run()
