"""Sends the jobs of a round, waits for them and checks their work, as the lines on stdin ask: see ../batches.go."""

import asyncio
import os
import sys
import time

from magne_actors import Jobs

TEXT = "abcdefghij" * 10
jobs = Jobs(os.environ["BENCH_URL"], timeout=120)


async def delete_events() -> int:
    import asyncpg

    connection = await asyncpg.connect(os.environ["BENCH_DATABASE"])
    count: int = await connection.fetchval("SELECT count(*) FROM events")
    await connection.execute("TRUNCATE events")
    await connection.close()
    return count


def wait(queue: Jobs, last: str) -> None:
    """Return when the last job is done, and none that has started before it is still running."""
    queue.wait(last, timeout=120)
    while queue.list(state="running", limit=1).jobs:
        time.sleep(0.005)


for line in sys.stdin:
    request, pool, count = line.split()
    queue = jobs.options(queue=pool)
    if request == "send":
        ids = queue.send_many("job", [(id, TEXT) for id in range(int(count))])
    elif request == "wait":
        wait(queue, ids[-1])
    elif pool.startswith("embed"):
        assert all(len(queue.wait(id)) == 1024 for id in ids[:: len(ids) // 10 + 1]), "a result is incomplete"
    else:
        assert asyncio.run(delete_events()) == int(count), "events are missing"
    print("done", flush=True)
