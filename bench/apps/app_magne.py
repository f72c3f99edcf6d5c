"""A magne-actors worker. It uses coroutines for the thousands of concurrent jobs of the workload sleep."""

import os

from magne_actors import Worker

import tally

worker = Worker(concurrency=int(os.environ.get("CONCURRENCY", "1")))
if os.environ["BENCH_WORK"] != "sleep":
    worker.add(tally.chore)
else:
    import asyncio

    @worker.task
    async def chore(index: int, seconds: float, text: str) -> None:
        await asyncio.sleep(seconds)
        tally.chore(index, 0, text)


worker.run()
