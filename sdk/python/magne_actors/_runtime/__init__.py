"""Run Python functions as tasks of magne-actors (protocol MWP/1).

    from magne_worker import Discard, Retry, Worker, current

    worker = Worker()

    @worker.task
    def resize(path: str, width: int) -> dict:
        t = current()                               # take it first, and pass it on
        if width <= 0:
            raise Discard("no width")               # dead-letter, do not try again
        for page in range(10):
            t.progress(10 * page, f"page {page}/10")
        t.send("upload", path)                      # a child job, sent if this task succeeds
        return {"path": path}                       # the result: JSON, or bytes as they are

    @worker.task("mail.send", retry=10, rate_limit="10/s")
    async def send(to: str) -> None:
        raise Retry("not ready", after=5)           # later; no attempt is used up

    if __name__ == "__main__":
        worker.run()

This SDK is one file without dependencies, for Python 3.9 or later. Copy it
beside your program, or install the package magne-actors. The package also sends
jobs from applications, and its Worker decodes arguments by their annotations.

A task is called with the job's args and kwargs. If the message's content type is
not application/json, the only argument is the body, as bytes. The return value
is sent to the caller, if one is waiting for it. The environment has only the
variables named in process.env, process.secrets and process.env_inherit; ["*"] passes all.

With concurrency 1 and only plain functions, tasks run one after the other in the
main thread, and cancelling a task raises Cancelled in it. If any task or hook is
async, or concurrency is above 1, the worker uses an asyncio loop. Async tasks run
on the loop and are cancelled in asyncio's usual way. Plain functions each run in
a thread, and should check current().cancelled and then return.

With durable=True, a task can use current().step, sleep, wait_for and gather: see
docs/steps.md in the repository of magne-actors.

@batched(64) lets concurrent jobs share one call of a function that takes a list:
see docs/models.md.

@worker.lifespan runs code when the process starts and stops, and @worker.around
runs code around each task. If Django is loaded, its database connections are
handled around each task as they are around a request. If OpenTelemetry is loaded,
each task runs in the trace context of its job.

If a plain function returns something awaitable, as a decorator around an async
function does, the worker awaits it. A function with yield cannot be a task: its
message goes to the dead-letter queue.

Output from print() and logging goes to the log of magne-actors. Records from
logging keep their fields and get the job's id.

@worker.task returns the function unchanged, so a unit test can call it directly.
current() then returns an idle Context, which cannot send jobs. Test a task that
sends jobs with magne_actors.Jobs.fake().run(task, ...).
"""

from .batches import batched
from .context import Context, FailedJob, Sender, current
from .errors import Cancelled, Discard, RateLimited, Retry, StepError, StepFailed, Suspended, WaitTimeout
from .logs import LogHandler
from .policies import RetryPolicy
from .worker import Worker

__all__ = [
    "Cancelled",
    "Context",
    "Discard",
    "FailedJob",
    "LogHandler",
    "RateLimited",
    "Retry",
    "RetryPolicy",
    "Sender",
    "StepError",
    "Suspended",
    "WaitTimeout",
    "Worker",
    "StepFailed",
    "batched",
    "current",
]
