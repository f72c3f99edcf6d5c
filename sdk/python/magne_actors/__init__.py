"""The Python side of magne-actors: send jobs, and run them.

    from magne_actors import Jobs

    jobs = Jobs("amqp://guest:guest@127.0.0.1:5672/", queue="images")
    jobs.send("resize", "a.png", width=640)

`Jobs` needs pika. Worker, current, Retry, Discard and Cancelled are those of the module
`magne_worker` beside this package, which needs nothing.

`magne_actors.celery` and `magne_actors.dramatiq` run the applications of these frameworks
as they are; `magne-actors celery` and `magne-actors dramatiq` start them.
"""

from magne_worker import Cancelled, Discard, Retry, Worker, __version__, current

from ._chain import RESULT, Chain, Step, job
from ._job import JobFailed, SendError, Unknown, Unroutable, Unsent
from ._jobs import FakeJobs, Jobs, Sent

__all__ = [
    "RESULT", "Cancelled", "Chain", "Discard", "FakeJobs", "JobFailed", "Jobs", "Retry", "SendError", "Sent",
    "Step", "Unknown", "Unroutable", "Unsent", "Worker", "__version__", "current", "job",
]  # fmt: skip
