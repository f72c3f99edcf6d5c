"""Huey with SQLite, results and fsync. The argument `feed` sends jobs; see childFeed in ../feed.go."""

import os
import sys

from huey import SqliteHuey

import tally

huey = SqliteHuey(filename=os.environ["BENCH_STORE"].removeprefix("sqlite:"), fsync=True, store_none=True, timeout=60)
chore = huey.task(name="chore")(tally.chore)

if __name__ == "__main__" and sys.argv[1] == "feed":
    import feed

    huey.storage.close()  # a connection must not be used after a fork
    if os.environ["BENCH_WORK"] == "empty":  # the queue is filled before the clock starts
        huey.storage.sql("pragma synchronous = OFF")
    feed.serve(chore)
