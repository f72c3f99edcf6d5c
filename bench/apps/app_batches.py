"""The workers of ../batches.go. The argument is the name of the pool."""

import os
import random
import struct
import sys
import time
from typing import Any, AsyncIterator

import magne_actors

WAY = sys.argv[1]
CONCURRENCY = {"embed_batched": 128, "insert_pooled": 16, "insert_batched": 1000}.get(WAY, 1)
# As from a model, the numbers have 32 bits, which JSON writes with about 17 digits.
VECTOR = struct.unpack("1024f", struct.pack("1024f", *(random.gauss(0, 0.03) for _ in range(1024))))
worker = magne_actors.Worker(concurrency=CONCURRENCY, decode=True)
database: Any = None


def model(texts: list[str]) -> list[list[float]]:
    time.sleep(0.006)
    return [list(VECTOR) for _ in texts]


async def connect() -> AsyncIterator[None]:
    import asyncpg

    global database
    size = CONCURRENCY if WAY == "insert_pooled" else 1
    # Without reset, the pool would make a second request for each insert.
    async with asyncpg.create_pool(os.environ["BENCH_DATABASE"], min_size=size, max_size=size, reset=keep) as database:
        yield


async def keep(_connection: object) -> None:
    pass


async def insert_all(events: list[tuple[int, str]]) -> None:
    statement = "INSERT INTO events SELECT * FROM unnest($1::bigint[], $2::text[]) ON CONFLICT DO NOTHING"
    await database.execute(statement, *zip(*events))


if WAY.startswith("insert"):
    worker.lifespan(connect)

if WAY == "embed_single":

    @worker.task("job")
    def embed(id: int, text: str) -> list[float]:
        return model([text])[0]

elif WAY == "embed_batched":
    encode = magne_actors.batched(64)(model)

    @worker.task("job")
    async def embed_in_batch(id: int, text: str) -> list[float]:
        return await encode(text)

elif WAY == "insert_batched":
    add = magne_actors.batched(500)(insert_all)

    @worker.task("job")
    async def insert_in_batch(id: int, text: str) -> None:
        await add((id, text))

else:

    @worker.task("job")
    async def insert(id: int, text: str) -> None:
        await database.execute("INSERT INTO events VALUES ($1, $2) ON CONFLICT DO NOTHING", id, text)


worker.run()
