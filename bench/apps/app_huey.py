"""Huey with SQLite. The argument `feed` sends jobs; see childFeed in ../feed.go."""

import os
import sys

from huey import SqliteHuey

import tally

filename = os.environ["BENCH_STORE"].removeprefix("sqlite:")
if "DEFAULT_STORAGE" in os.environ:
    huey = SqliteHuey(filename=filename)
else:
    huey = SqliteHuey(filename=filename, fsync=True, store_none=True, timeout=60)
chore = huey.task(name="chore")(tally.chore)

if __name__ == "__main__" and sys.argv[1] == "feed":
    import feed

    huey.storage.close()  # a connection must not be used after a fork
    if os.environ["BENCH_WORK"] in ("empty", "io", "io-default"):  # the queue is filled before the clock starts
        huey.storage.sql("pragma synchronous = OFF")
    feed.serve(chore)
