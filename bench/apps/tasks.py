"""The set-up of the README, for `magne-actors run tasks:worker`. As a program, it sends the jobs."""

import os

from magne_actors import Jobs, Worker

import tally

jobs = Jobs(queue="work")
worker = Worker(jobs=jobs, concurrency=int(os.environ.get("CONCURRENCY", "1")))


@worker.task
def chore(index: int, seconds: float, text: str) -> None:
    tally.chore(index, seconds, text)


if "LIMITED_TASK" in os.environ:

    @worker.task(rate_limit="10/s")
    def limited() -> None:
        """Gets no jobs. The benchmark measures what its limit costs the other task."""


if __name__ == "__main__":
    import feed

    feed.serve(
        lambda *args: jobs.send(chore, *args),
        wait=lambda *args: jobs.wait(jobs.send(chore, *args)),
        call=lambda *args: jobs.call(chore, *args),
    )
