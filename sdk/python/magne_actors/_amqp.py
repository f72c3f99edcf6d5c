"""Publishes jobs with pika, running each connection's I/O loop in the calling thread.

This needs no background thread that a fork would lose, and every wait has a deadline. pika's
BlockingConnection hangs when the broker blocks publishers, and in forked processes.
"""

from __future__ import annotations

import atexit
import collections
import contextlib
import datetime
import os
import ssl
import sys
import time
import uuid
import weakref
from typing import Any, Deque, Dict, Iterator, Optional, Set, Tuple

import pika
from pika.adapters.select_connection import IOLoop

from . import _ladder
from ._job import Job, SendError, Unknown, Unroutable, Unsent

_IDLE = 30.0  # seconds; idle connections send no heartbeats, and the broker closes them after 60
_REPLIES = "amq.rabbitmq.reply-to"
_CLOSE_TIMEOUT = 0.1  # seconds for the broker to answer a close


class Refused(Exception):
    """The broker rejected the request, and retrying would not help."""

    def __init__(self, reason: str, code: int = 0) -> None:
        super().__init__(reason)
        self.code = code


class NoQueue(Refused):
    """There is no such queue."""


class Lost(Exception):
    """The connection failed or was lost, or the broker did not respond in time."""


class Unconfirmed(Lost):
    """The message was published, but no confirm arrived."""


class NoAnswer(Exception):
    """The connection was lost before the reply arrived."""


class Link:
    """One connection and its channel, for one thread at a time."""

    def __init__(self, parameters: Any, deadline: float) -> None:
        self.blocked = ""  # why the broker blocks publishers; empty if it does not
        self._loop = IOLoop()
        self._loop.activate_poller()
        self._channel: Any = None
        self._published = 0
        self._returned = False
        self._asked = False  # a request is pending; its late response could be mistaken for the next one's
        self._waits = False
        self._error: Optional[Exception] = None
        self._listens = False  # whether the reply consumer has been started
        self._expected = ""  # the correlation id of the awaited reply
        self._answer: Optional[bytes] = None
        self._called = False  # the call is confirmed, and the thread waits for the answer
        self._connection = pika.SelectConnection(
            parameters,
            on_open_callback=lambda connection: connection.channel(on_open_callback=self._opened),
            on_open_error_callback=lambda _, error: self._end(_unopened(error)),
            on_close_callback=lambda _, error: self._end(Lost(f"the connection was lost: {error}")),
            custom_ioloop=self._loop,
        )
        self._connection.add_on_connection_blocked_callback(self._block)
        self._connection.add_on_connection_unblocked_callback(self._unblock)
        try:
            self._wait(deadline)
        except BaseException:
            self._loop.close()
            raise

    def _opened(self, channel: Any) -> None:
        self._channel = channel
        channel.add_on_close_callback(lambda _, reason: self._end(_closed(reason)))
        channel.add_on_return_callback(self._return)
        channel.confirm_delivery(self._confirmed, callback=self._answered)

    def _block(self, _: Any, frame: Any) -> None:
        self.blocked = f"the broker blocks publishers ({frame.method.reason})"

    def _unblock(self, *_: Any) -> None:
        self.blocked = ""

    def _return(self, *_: Any) -> None:
        self._returned = True

    def _confirmed(self, frame: Any) -> None:
        if frame.method.delivery_tag == self._published:
            refused = isinstance(frame.method, pika.spec.Basic.Nack)
            self._end(Refused("the broker rejected it (nack), for example because the queue is full") if refused else None)

    def _answered(self, _: Any) -> None:
        self._asked = False
        self._end(None)

    def _late(self) -> None:
        self._end(Lost(self.blocked or "the broker does not answer"))

    def _end(self, error: Optional[Exception]) -> None:
        """End the current wait, if any. Later events are seen by the next wait."""
        if self._waits:
            self._waits, self._error = False, error

    def _wait(self, deadline: float) -> None:
        self._waits = True
        timer = self._loop.call_later(max(0.0, deadline - time.monotonic()), self._late)
        while self._waits:
            self._loop.poll()
            self._loop.process_timeouts()
        self._loop.remove_timeout(timer)
        if self._error:
            raise self._error

    def server(self) -> Dict[str, Any]:
        """The broker's properties, such as its product name and version."""
        return dict(self._connection.server_properties)

    def alive(self) -> bool:
        """Process pending frames from the broker, and return whether the connection is still usable."""
        with contextlib.suppress(Lost, Refused):
            self._wait(0)
        return self.usable()

    def usable(self) -> bool:
        """Whether the connection can be reused."""
        return bool(self._channel and self._channel.is_open and not self._asked)

    def free(self, deadline: float) -> None:
        """Wait while the broker blocks publishers: it would not read what is published."""
        while self.blocked:
            with contextlib.suppress(Lost):
                self._wait(min(deadline, time.monotonic() + 0.05))
            if self.blocked and time.monotonic() >= deadline:
                raise Lost(self.blocked)

    def ask(self, method: str, deadline: float, **arguments: Any) -> None:
        """Call a method of the channel and wait for the broker's answer."""
        self._asked = True
        getattr(self._channel, method)(callback=self._answered, **arguments)
        self._wait(deadline)

    def declare_delay_queues(self, deadline: float) -> None:
        """Declare the queues for delays, which takes RabbitMQ 2 s."""
        self._asked = True
        _ladder.declare(self._channel, self._answered)
        self._wait(deadline)

    def publish(self, exchange: str, key: str, body: bytes, properties: Any, deadline: float) -> bool:
        """Publish and wait for the confirm. False: it has reached no queue."""
        self._returned = False
        self._published += 1
        self._channel.basic_publish(exchange, key, body, properties, mandatory=True)
        try:
            self._wait(deadline)
        except Lost as e:
            raise Unconfirmed(str(e)) from None
        return not self._returned

    def listen(self, correlation: str, deadline: float) -> None:
        """Prepare to receive the reply with this correlation id."""
        if not self._listens:
            take = {"queue": _REPLIES, "on_message_callback": self._answer_came, "auto_ack": True}
            self.ask("basic_consume", deadline, **take)
            self._listens = True
        self._expected, self._answer, self._called = correlation, None, False

    def _answer_came(self, _: Any, __: Any, properties: Any, body: bytes) -> None:
        if properties.correlation_id == self._expected:
            self._answer = body
            if self._called:  # and not still waiting for the confirm
                self._end(None)

    def answer(self, deadline: float) -> Optional[bytes]:
        """Wait for the reply. Return None if it does not arrive in time."""
        self._called = True
        while self._answer is None and self.usable() and time.monotonic() < deadline:
            with contextlib.suppress(Lost, Refused):
                self._wait(deadline)
        self._called = False
        if self._answer is None and not self.usable():
            raise NoAnswer
        return self._answer

    def close(self) -> None:
        """Close the connection cleanly, so that the broker does not log a lost connection."""
        deadline = time.monotonic() + _CLOSE_TIMEOUT
        with contextlib.suppress(pika.exceptions.AMQPError):
            self._connection.close()
        while not self._connection.is_closed and time.monotonic() < deadline:
            with contextlib.suppress(Lost, Refused):  # the channel closes first
                self._wait(deadline)
        self._loop.close()


def _unopened(error: Any) -> Exception:
    """Convert a connection error to Refused or Lost, after unwrapping pika's nested exceptions."""
    while True:
        wrapped = [*getattr(error, "exceptions", ()), getattr(error, "exception", None), *getattr(error, "args", ())]
        inner = [e for e in wrapped if isinstance(e, BaseException)]
        if not inner:
            break
        error = inner[-1]
    text = str(error)
    # pika says "probable authentication error" of any connection that is lost at that point.
    if "(403)" in text or "(530)" in text or isinstance(error, ssl.SSLError):
        return Refused(text)
    return Lost(text)


def _closed(reason: Any) -> Exception:
    if isinstance(reason, pika.exceptions.ChannelClosedByBroker):
        return Refused(reason.reply_text, reason.reply_code)
    return Lost(f"the connection was lost: {reason}")


class Pool:
    """The connections of one process to one broker."""

    def __init__(self, url: str, exchange: str, timeout: float) -> None:
        self._exchange, self._timeout = exchange, timeout
        self._parameters = pika.URLParameters(url)
        self._parameters.heartbeat = 60  # see _IDLE
        self._parameters.connection_attempts = 1
        self._exits: Set[str] = set()  # queues that are known to be bound to the delay queues
        self.forget()
        _pools.add(self)

    def forget(self) -> None:
        """After a fork, drop the parent's connections without closing them."""
        self._idle: Deque[Tuple[float, Link]] = collections.deque()
        self._parameters.client_properties = {"connection_name": f"{os.path.basename(sys.argv[0])}[{os.getpid()}]"}

    def close(self) -> None:
        while self._idle:
            self._idle.pop()[1].close()

    def send(self, job: Job, wait: float = 0.0) -> Optional[bytes]:
        """Return when the broker has confirmed the job, or raise a SendError.

        With wait, return the reply, or None if the reply takes longer.
        """
        deadline = time.monotonic() + self._timeout
        properties = _properties(job)
        if wait:
            properties.reply_to, properties.correlation_id = _REPLIES, str(uuid.uuid4())
        maybe_sent, pause = False, 0.05
        while True:
            try:
                return self._attempt(job, properties, deadline, wait)
            except NoAnswer:
                raise Unknown(f"job {job.id} was sent, but the connection was lost before the answer came", job.id) from None
            except Refused as e:
                raise self._error(job, e, maybe_sent) from None
            except Lost as e:
                maybe_sent = maybe_sent or isinstance(e, Unconfirmed)
                if time.monotonic() + 2 * pause >= deadline:  # no time left for another attempt
                    raise self._error(job, e, maybe_sent) from None
            self._exits.clear()  # the next connection may reach a different broker
            time.sleep(pause)
            pause = min(2 * pause, 0.5)

    def _error(self, job: Job, error: Exception, maybe_sent: bool) -> SendError:
        where = f"{self._parameters.host}:{self._parameters.port}"
        if maybe_sent:
            text = f"job {job.id} may have arrived: no confirm within {self._timeout:g} s from {where}: {error}"
            return Unknown(text + ". If you send it again, use this id; it may run twice", job.id)
        if isinstance(error, NoQueue):
            return Unroutable(f'no queue "{job.options.queue}" at {where}: job {job.id} was not sent', job.id)
        return Unsent(f"job {job.id} was not sent to {where}: {error}", job.id)

    @contextlib.contextmanager
    def _link(self, deadline: float) -> Iterator[Link]:
        """Borrow a connection for one operation. Afterwards it is reused only if it is still usable."""
        link = self._take(deadline)
        lost = True
        try:
            link.free(deadline)
            yield link
            lost = False
        except Refused:
            lost = False
            raise
        except pika.exceptions.AMQPError as e:
            raise Lost(str(e)) from None
        finally:
            if link.usable() and (link.blocked or not lost):
                self._idle.append((time.monotonic(), link))
            else:
                link.close()

    def _take(self, deadline: float) -> Link:
        while True:
            try:
                since, link = self._idle.pop()
            except IndexError:
                return Link(self._parameters, deadline)
            if time.monotonic() - since < _IDLE and link.alive():
                return link
            link.close()

    def _attempt(self, job: Job, properties: Any, deadline: float, wait: float) -> Optional[bytes]:
        queue = job.options.queue
        if not job.options.delay:
            with self._link(deadline) as link:
                if wait:
                    link.listen(properties.correlation_id, deadline)
                if not link.publish(self._exchange, queue, job.body, properties, deadline):
                    raise NoQueue(queue)
                return link.answer(time.monotonic() + wait) if wait else None
        exchange, key = _ladder.route(job.options.delay, queue)
        for built in False, True:
            try:
                self._bind_for_delays(queue, deadline)
                with self._link(deadline) as link:
                    properties.priority = _ladder.priority(job.options.priority, link.server())
                    if link.publish(exchange, key, job.body, properties, deadline):
                        return None
            except Refused as e:
                if e.code != 404 or built:
                    raise
            with self._link(deadline) as link:
                link.declare_delay_queues(deadline)
        raise Refused(f"the exchange {exchange} routes to no queue: `magne-actors topology apply` repairs it")

    def _bind_for_delays(self, queue: str, deadline: float) -> None:
        """Bind the queue so that delayed jobs reach it. Without permission to bind, rely on a worker having done so."""
        if queue in self._exits:
            return
        try:
            with self._link(deadline) as link:
                link.ask("queue_declare", deadline, queue=queue, passive=True)
        except Refused as e:
            if e.code == 404:
                raise NoQueue(queue) from None
        try:
            with self._link(deadline) as link:
                link.ask("queue_bind", deadline, **_ladder.exit(queue))
        except Refused as e:
            if e.code != 403:
                raise
        self._exits.add(queue)


def _properties(job: Job) -> Any:
    now = datetime.datetime.now(datetime.timezone.utc)
    headers = {"x-magne-needs": "then"} if job.chain else {}
    if job.options.expires is not None:
        headers["x-magne-expires"] = _time(now, job.options.expires)
    if job.options.delay:
        headers.update({"x-magne-eta": _time(now, job.options.delay), "x-magne-queue": job.options.queue})
    return pika.BasicProperties(
        content_type="application/vnd.magne.job" if job.chain else "application/json",
        delivery_mode=2, message_id=job.id, type=job.task, app_id="magne-actors",
        timestamp=int(now.timestamp()), priority=job.options.priority, headers=headers,
    )  # fmt: skip


def _time(now: datetime.datetime, after: float) -> str:
    return (now + datetime.timedelta(seconds=after)).isoformat(timespec="milliseconds").replace("+00:00", "Z")


_pools: weakref.WeakSet[Pool] = weakref.WeakSet()


def _forget() -> None:
    for pool in list(_pools):
        pool.forget()


@atexit.register
def _close() -> None:
    for pool in list(_pools):
        pool.close()


os.register_at_fork(after_in_child=_forget)
