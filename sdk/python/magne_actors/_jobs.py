"""Sends jobs from an application."""

from __future__ import annotations

import copy
import dataclasses
import datetime
import json
import time
import urllib.parse
from typing import TYPE_CHECKING, Any, Callable, Dict, List, Optional, TypeVar

from magne_worker import Context, Seconds, _current

from ._chain import Chain, Step
from ._job import Job, Options, encode, result

if TYPE_CHECKING:
    from ._amqp import Pool

J = TypeVar("J", bound="Jobs")
T = TypeVar("T")


class Jobs:
    """Sends jobs to the queues of a broker, from any thread and any process.

        jobs = Jobs("amqp://guest:guest@127.0.0.1:5672/", queue="images")
        id = jobs.send("resize", "a.png", width=640)
        jobs.options(delay=600, id="welcome-17", queue="mail").send("welcome", "ada@example.com")

    It connects when it is first used, and again when a connection is lost.

    timeout: how many seconds `send` takes at most. priorities: the highest priority of the
    queues, if they have been declared with x-max-priority. exchange: for users who may not
    write to the default exchange.
    """

    def __init__(
        self,
        url: str = "amqp://guest:guest@127.0.0.1:5672/",
        queue: str = "",
        *,
        timeout: float = 5.0,
        priorities: int = 0,
        exchange: str = "",
    ) -> None:
        if urllib.parse.urlsplit(url).scheme not in ("amqp", "amqps"):
            raise ValueError("the broker's URL: want amqp://user:password@host/vhost, or amqps://")
        if not timeout > 0:
            raise ValueError(f"timeout {timeout!r}: want more than 0 seconds")
        self._broker = (url, exchange, timeout)
        self._priorities = priorities
        self._options = Options(queue)
        self._pool: Dict[str, Pool] = {}  # created on first use; shared with the copies that options() returns

    def options(
        self: J,
        *,
        queue: Optional[str] = None,
        delay: Optional[Seconds] = None,
        id: Optional[str] = None,
        priority: Optional[int] = None,
        expires: Optional[Seconds] = None,
        wait: Optional[Seconds] = None,
    ) -> J:
        """Return a copy that sends jobs with these options. Times are seconds, or a timedelta.

        delay: how long the job waits before it runs. id: the job's id; it does not make the job
        unique, see Unknown. expires: drop the job if it has not started within this time. wait: how
        long `call` waits for the result, 10 s by default.
        """
        other = copy.copy(self)
        other._options = self._options.changed(queue, id, priority, delay=delay, expires=expires, wait=wait)
        return other

    def send(self, task: str, /, *args: Any, **kwargs: Any) -> str:
        """Send a job and return its id once the broker has confirmed it.

        Raises Unsent or Unroutable if it was not sent, Unknown if it may have arrived, and
        TypeError if an argument cannot be encoded as JSON.
        """
        made = self._job(task, args, kwargs)
        self._deliver(made)
        return made.id

    def call(self, task: str, /, *args: Any, **kwargs: Any) -> Any:
        """Send a job, wait for it to end, and return its result.

        Raises JobFailed if there is no result, TimeoutError if the job has not ended in time (it
        may still run), and the errors of `send`. Do not call it from a task of the same pool.
        """
        return self._call(self._job(task, args, kwargs))

    def _call(self, made: Job) -> Any:
        if made.options.delay or not made.options.wait:
            raise ValueError("a call cannot have a delay or a wait of 0: use send")
        answer = self._deliver(made, made.options.wait)
        if answer is None:
            raise TimeoutError(f"job {made.id} has not ended within {made.options.wait:g} s: it is still queued or running")
        return result(made.id, answer)

    def on_commit(self, task: str, /, *args: Any, **kwargs: Any) -> str:
        """Send a job when the current Django transaction commits. The arguments are encoded now.

        If sending fails, the commit raises the error of `send`, and the job is lost.
        """
        return self._on_commit(self._job(task, args, kwargs))

    def _on_commit(self, made: Job) -> str:
        from django.db import transaction

        transaction.on_commit(lambda: self._deliver(made))
        return made.id

    def chain(self, *steps: Step) -> Chain:
        """Create a chain, in which each job is sent when the previous one has succeeded.

            jobs.chain(job("fetch", url), job("resize", RESULT, width=640)).call()

        The queue of this Jobs is that of all steps that name none; its other options are for the first.
        """
        return Chain(self, steps)

    def close(self) -> None:
        """Close the connections. The next job opens another one."""
        for pool in self._pool.values():
            pool.close()

    @staticmethod
    def fake(queue: str = "", *, priorities: int = 0) -> FakeJobs:
        """Return a fake for tests, which records jobs in `sent` instead of publishing them."""
        return FakeJobs(queue=queue, priorities=priorities)

    def _job(self, task: str, args: Any, kwargs: Dict[str, Any]) -> Job:
        self._options.check(self._priorities)
        return encode(task, args, kwargs, self._options)

    def _deliver(self, made: Job, wait: float = 0.0) -> Optional[bytes]:
        if not self._pool:
            try:
                from ._amqp import Pool
            except ModuleNotFoundError as e:
                raise ModuleNotFoundError(f"{e}: sending jobs requires pika (pip install pika)", name=e.name) from None
            self._pool.setdefault("", Pool(*self._broker))
        return self._pool[""].send(made, wait)


@dataclasses.dataclass(frozen=True)
class Sent:
    """A job recorded by FakeJobs, with the arguments as a worker would receive them."""

    queue: str
    task: str
    args: List[Any]
    kwargs: Dict[str, Any]
    id: str
    delay: float = 0.0
    priority: Optional[int] = None
    expires: Optional[float] = None
    then: List[Dict[str, Any]] = dataclasses.field(default_factory=list)  # the later steps of a chain


class FakeJobs(Jobs):
    """See Jobs.fake. `results` maps task names to what `call` returns; the default is None."""

    def __init__(self, queue: str = "", *, priorities: int = 0) -> None:
        super().__init__(queue=queue, priorities=priorities)
        self.sent: List[Sent] = []  # shared with what options() returns
        self.results: Dict[str, Any] = {}

    def run(self, function: Callable[..., T], /, *args: Any, **kwargs: Any) -> T:
        """Run a function as a task. If it succeeds, the jobs it sent through current() are added to
        `sent`.

        For an async function, use run(asyncio.run, function(...)).
        """
        task = _FakeTask(self._options.queue)
        before = _current.set(task)
        try:
            value = function(*args, **kwargs)
        finally:
            _current.reset(before)
        self.sent += task.sent
        return value

    def _deliver(self, made: Job, wait: float = 0.0) -> Optional[bytes]:
        body = json.loads(made.body)
        o, then = made.options, body.get("then", [])
        self.sent.append(Sent(o.queue, made.task, body["args"], body["kwargs"], made.id, o.delay, o.priority, o.expires, then))
        return json.dumps({"state": "done", "result": self.results.get(then[-1]["task"] if then else made.task)}).encode()


class _FakeTask(Context):
    def __init__(self, queue: str) -> None:
        super().__init__()
        self.queue = queue
        self.sent: List[Sent] = []

    def _hand_over(self, job: bytes) -> None:
        fields: Dict[str, Any] = {"queue": self.queue, **json.loads(job)}
        if "expires" in fields:
            fields["expires"] = round(datetime.datetime.fromisoformat(fields["expires"]).timestamp() - time.time())
        self.sent.append(Sent(**fields))
