"""The public classes Jobs and FakeJobs. Each refers to the other, so their code is in _jobs and _fake."""

from __future__ import annotations

from typing import Optional, Sequence, Union

from ._fake.jobs import BaseFake
from ._jobs import BaseJobs
from ._runtime.worker import BaseWorker


class Jobs(BaseJobs):
    """Sends jobs to the queues of a broker, from any thread, process and event loop.

        jobs = Jobs(queue="images")
        id = jobs.send(resize, "a.png", width=640)
        jobs.options(delay=600, id="welcome-17", queue="mail").send("welcome", "ada@example.com")

    The default url is the variable MAGNE_BROKER_URL, or else the embedded broker on this machine.
    It connects when it is first used, and again when a connection is lost.

    timeout: how many seconds `send` waits for the broker. priorities: the highest priority of the
    queues, if they have been declared with x-max-priority. exchange: for users who may not write
    to the default exchange. tls: the certificates for amqps://. max_body: the pool's max_body in
    bytes, 1 MiB by default; a larger job raises ValueError.

    record_queued: give every job a record when it is sent, not only those with an id or a delay, so that
    `status` and `list` show it as waiting. If no instance replies within 2 s, the job is still sent, and
    a warning is logged.
    """

    @staticmethod
    def fake(
        queue: str = "",
        *,
        priorities: int = 0,
        max_body: Optional[int] = None,
        record_queued: bool = False,
        worker: Union[BaseWorker, Sequence[BaseWorker], None] = None,
    ) -> FakeJobs:
        """Return a fake for tests, which records jobs in `sent` instead of publishing them.

        With one or several workers, it rejects jobs that they could not run, and `drain` runs the jobs.
        """
        return FakeJobs(
            queue=queue, priorities=priorities, max_body=max_body, record_queued=record_queued, worker=worker
        )

    def use_fake(self, *, worker: Union[BaseWorker, Sequence[BaseWorker], None] = None) -> FakeJobs:
        """Send the jobs of this object and of its copies to a new fake, wherever it has been imported, and return that
        fake.

            with jobs.use_fake(worker=worker) as fake:
                ...

        Without `with`, it lasts until fake.restore().
        """
        fake = FakeJobs(
            queue=self._options.queue or self._queue,
            priorities=self._priorities,
            max_body=self._max_body,
            record_queued=self._record_queued,
            worker=worker,
        )
        fake._replaced = self
        self._fakes.append(fake)
        return fake


class FakeJobs(BaseFake, Jobs):
    """See Jobs.fake.

    `results` maps task names to results. These tasks are never run, and need not belong to a worker.
    For other tasks, `call` runs the task if the fake has a worker, and otherwise returns None.
    `wait` also runs a job that has been sent. `within` accepts any object, and sees no rollback.

    A durable task runs again after each wait. `call`, `wait` and `drain` skip all waiting time, so wait_for
    times out unless `signal` was called first. `advance` lets only some time pass, after which the test can
    send signals. `steps` lists the steps that have ended, such as "step charge" or "failure ship".

    A schedule sends a job only when the test calls `trigger`. The jobs of a held key wait until `release`, or until
    the hold's time has passed, as with `advance`.
    """

    _replaced: Optional[Jobs] = None

    def restore(self) -> None:
        """Undo the use_fake that has returned this fake."""
        if self._replaced is not None and self in self._replaced._fakes:
            self._replaced._fakes.remove(self)

    def __exit__(self, *_: object) -> None:
        self.restore()

    async def __aexit__(self, *_: object) -> None:
        self.restore()
