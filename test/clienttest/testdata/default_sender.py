"""Sends a job with a Jobs that has no URL for each line of its input, and prints SENT or the error."""

import asyncio
import sys

from magne_actors import Jobs, SendError


async def main() -> None:
    jobs = Jobs(queue="target", timeout=60)
    while await asyncio.to_thread(sys.stdin.readline):
        try:
            if sys.argv[1] == "asyncio":
                await jobs.asend("hello")
            else:
                await asyncio.to_thread(lambda: jobs.send("hello"))
            print("SENT", flush=True)
        except SendError as e:
            print(type(e).__name__, e, flush=True)


asyncio.run(main())
