"""Runs the messages of a Dramatiq application with Dramatiq's own worker.

Its middleware and its rules are Dramatiq's. The messages come from an execution pool (see pool.py), and
ack and nack become the replies. Dramatiq has no public way to replace a worker's consumers and threads,
so this overrides _add_consumer and _add_worker, which are the same in all versions from 1.14 on.
"""

from __future__ import annotations

import _thread
import contextlib
import functools
import json
import reprlib
import threading
import time
import traceback
from types import SimpleNamespace
from typing import Any, Callable, Dict, Iterator, List, Optional, Set, Type, cast

import dramatiq
from dramatiq.common import q_name
from dramatiq.errors import ConnectionClosed
from dramatiq.middleware import Interrupt, Middleware, MiddlewareError, Pipelines, TimeLimitExceeded

from magne_actors._frameworks import declarations
from magne_actors._frameworks.link import Link, done, failure, later, not_run, retried, traceback_body
from magne_actors._frameworks.make_pool import make_pool
from magne_actors._frameworks.pool import Pool, Readers, Serial

from .._runtime.encoding import _LONG_STRING, _load_json
from .._runtime.errors import _causes, _text
from .._runtime.forks import _end

try:
    from dramatiq.worker import ConsumerThread, WorkerThread
except ImportError:  # before Dramatiq 2.0
    from dramatiq.worker import _ConsumerThread as ConsumerThread
    from dramatiq.worker import _WorkerThread as WorkerThread

_here = threading.local()  # the task of this thread, for the log

# Dramatiq's original functions, saved before the application is imported, which may replace them.
_EMPTY_HOOKS = dict(vars(Middleware))
_EMIT = {"before": dramatiq.Broker.emit_before, "after": dramatiq.Broker.emit_after}
_PIPE = Pipelines.after_process_message
_DECODE = vars(dramatiq.Message)["decode"], dramatiq.JSONEncoder.decode

_PAUSED = 0.05  # seconds between two checks while the worker is paused


def current_task() -> int:
    return getattr(_here, "task", 0)


class Revoked(Interrupt):
    """Ends an actor whose message was revoked."""

    def __str__(self) -> str:
        return "revoked"


class Decoder:
    """Message.decode, in a third of the time for a usual message of the default encoder."""

    def __init__(self) -> None:
        encoder = dramatiq.get_encoder()
        usual = (vars(dramatiq.Message)["decode"], getattr(encoder.decode, "__func__", None)) == _DECODE
        self._usual = encoder if usual else None
        self._scan = json.JSONDecoder().raw_decode
        self._fields = vars(dramatiq.Message(queue_name="", actor_name="", args=(), kwargs={}, options={})).keys()

    def decode(self, data: bytes) -> Any:
        if dramatiq.get_encoder() is self._usual:
            try:
                fields = self._load(data)
                if fields is not None and fields.keys() == self._fields:
                    fields["args"] = tuple(fields["args"])
                    message = object.__new__(dramatiq.Message)
                    object.__setattr__(message, "__dict__", fields)
                    return message
            except Exception:
                pass  # let Dramatiq's own decoder report the error
        return dramatiq.Message.decode(data)

    def _load(self, data: bytes) -> Any:
        if len(data) > _LONG_STRING:
            return _load_json(data)
        text = data.decode()
        fields, end = self._scan(text)
        return fields if end == len(text) else None


class Delivered(dramatiq.MessageProxy):
    """A message with the id of its task frame."""

    def __init__(self, task: int, message: Any, redelivered: bool) -> None:
        super().__init__(message)
        self.task = task
        self.redelivered = redelivered

    @property
    def _message(self) -> Any:
        return self._held

    @_message.setter
    def _message(self, message: Any) -> None:
        """Copy the message's fields to the proxy: middleware reads them about twenty times, and __getattr__ is slow."""
        self._held = message
        self.__dict__.update(message.__dict__)

    def exception(self, reason: str, signal: str) -> Optional[Type[BaseException]]:
        """Return the exception that interrupts the actor; see pool.Interruptible."""
        if reason == "revoked":
            self.options["throws"] = Revoked  # no retry
            return Revoked
        # In a shutdown, the process is killed instead and the message is redelivered unchanged.
        return TimeLimitExceeded if reason == "timeout" else None


class Hooks:
    """Calls the middleware as a broker does, but only the hooks that do something. Of the 24 calls for
    a message with the default middleware, two thirds go to empty methods."""

    def __init__(self, broker: Any, when: str) -> None:
        self._broker = broker
        self._when = when
        self._middleware: List[Any] = []
        self._hooked: Dict[str, List[Any]] = {}

    def emit(self, signal: str, *args: Any, **kwargs: Any) -> None:
        broker = self._broker
        if broker.middleware != self._middleware:
            # Copy the list before clearing the cache, so that a change by another thread is noticed in the next call.
            middleware = list(broker.middleware)
            self._hooked = {}
            self._middleware = middleware
        hooks = self._hooked.get(signal)
        if hooks is None:
            hooks = self._find(signal)
        for hook in hooks:
            try:
                if len(args) != 1:
                    hook(broker, *args, **kwargs)
                elif not kwargs:  # a call without * and ** takes half as long
                    hook(broker, args[0])
                elif len(kwargs) == 1 and "result" in kwargs:
                    hook(broker, args[0], result=kwargs["result"])
                else:
                    hook(broker, args[0], **kwargs)
            except Exception as e:
                if self._when == "before" and isinstance(e, MiddlewareError):
                    raise
                broker.logger.critical("the hook %s_%s has failed: %r", self._when, signal, hook, exc_info=True)

    def _find(self, signal: str) -> List[Any]:
        name = f"{self._when}_{signal}"
        known = self._hooked  # another thread may replace the cache meanwhile
        hooks = []
        for middleware in self._broker.middleware:
            hook = getattr(middleware, name, None)
            function = getattr(hook, "__func__", hook)
            if hook is not None and function is not _EMPTY_HOOKS.get(name):
                hooks.append(_if_piped(hook) if function is _PIPE else hook)
        known[signal] = hooks if self._when == "before" else hooks[::-1]
        return known[signal]


def _if_piped(hook: Callable[..., None]) -> Callable[..., None]:
    """Call the Pipelines hook only for messages with a pipeline, because it imports a module on every call."""

    def after_process_message(
        broker: Any, message: Any, *, result: Any = None, exception: Optional[BaseException] = None
    ) -> None:
        if "pipe_target" in message.options:
            hook(broker, message, result=result, exception=exception)

    return after_process_message


class AfterActor(Middleware):
    """Runs between the actor and the hooks of all other middleware.

    It fails an actor that returned a generator or an unawaited coroutine, which Dramatiq would ack although it never
    ran.
    """

    def after_process_message(
        self, broker: Any, message: Any, *, result: Any = None, exception: Optional[BaseException] = None
    ) -> None:
        # The actor has already seen the errors of its own sends. Dramatiq only logs those of a hook's sends.
        _here.unsent = None
        _here.result = result
        error = None if result is None else not_run(f"the actor {message.actor_name}", result)
        if error is not None:
            message.stuff_exception(error)
            message.fail()


def _watch_enqueue(broker: Any, link: Link) -> None:
    """Record whether each message that an actor sends, or that a middleware sends for it, was published."""
    enqueue = broker.enqueue

    @functools.wraps(enqueue)
    def watched(*args: Any, **kwargs: Any) -> Any:
        confirmed = False
        try:
            sent = enqueue(*args, **kwargs)
            confirmed = getattr(broker, "confirm_delivery", True)
            _here.delay = (kwargs.get("delay") or 0) / 1000  # after a failure, the last message is the retry
            return sent
        except ConnectionClosed as e:
            _here.unsent = e
            raise
        finally:
            if not confirmed and current_task():
                link.unconfirmed.add(current_task())

    broker.enqueue = watched


def _traceback(error: BaseException) -> str:
    return "".join(traceback.format_exception(type(error), error, error.__traceback__))


class _ResultText(reprlib.Repr):
    """Shortens a result for its record. It calls no code of the application, whose repr may query a database."""

    def __init__(self) -> None:
        super().__init__()
        self.maxstring = self.maxlong = 200
        self.maxdict = self.maxlist = self.maxtuple = self.maxset = 20
        self.maxlevel = 3

    def repr1(self, x: Any, level: int) -> str:
        kind = type(x)
        is_short_int = kind is int and x.bit_length() < 1000
        if is_short_int or kind in (type(None), bool, float, str, list, tuple, dict, set):
            return super().repr1(x, level)
        return f"<{kind.__name__}>"


class Answers:
    """Replaces the broker's consumer, and turns ack and nack into replies to magne-actors."""

    def __init__(self, worker: Worker) -> None:
        self._worker = worker
        self._link = worker.link

    def ack(self, message: Delivered) -> None:
        error = message._exception
        unsent = _here.unsent
        if unsent is not None:
            text = f"a retry, pipeline step or callback could not be sent: {unsent.message!r}"
            return self._worker.answer(
                message.task, failure(self._link, message.task, type(unsent).__name__, text, permanent=False)
            )
        if isinstance(error, (dramatiq.Retry, dramatiq.RateLimitExceeded)):
            # The kind Retry marks a snooze, which is not a failed attempt.
            error = dramatiq.Retry(_text(error))
        if error is not None:
            body = traceback_body(_traceback(error)) if self._worker.records else b""
            return self._worker.answer(
                message.task, retried(self._link, message.task, error, getattr(_here, "delay", 0), body)
            )
        shown = self._worker.records and _here.result is not None
        self._worker.answer(message.task, done(message.task, _ResultText().repr(_here.result) if shown else None))

    def nack(self, message: Delivered) -> None:
        error = message._exception
        # An async actor sends from another thread.
        if any(isinstance(cause, ConnectionClosed) for cause in _causes(error)):
            self._link.unconfirmed.add(message.task)
        actor = self._worker.broker.actors.get(message.actor_name)
        expected = False
        trace = ""
        if actor is None:
            kind = "ActorNotFound"
            text = f"the application has no actor {message.actor_name}: is its module among those that magne-actors dramatiq was given?"
        elif error is None:
            kind = "Failed"
            text = "the message was failed by a middleware"
        else:
            kind = type(error).__name__
            text = _text(error)
            trace = _traceback(error)
            throws = message.options.get("throws") or actor.options.get("throws")
            expected = (
                isinstance(throws, (type, tuple)) and isinstance(error, throws) and not isinstance(error, Revoked)
            )
        self._worker.answer(
            message.task, failure(self._link, message.task, kind, text, trace, reject=True, expected=expected)
        )


class Thread(WorkerThread):
    """A worker thread of Dramatiq. It is never started: a thread or greenlet of the pool calls it."""

    def process_message(self, message: Any) -> None:
        _here.task = message.task
        _here.unsent = None
        _here.result = None
        try:
            super().process_message(message)
        finally:
            _here.task = 0
            _here.result = None


class Consumers(Dict[str, ConsumerThread]):
    """Dramatiq's consumer threads by queue name. They are never started, and only dispatch messages
    and send replies.

    They are created on demand, because a message may name a queue that no actor here declares.
    """

    def __init__(self, worker: Worker) -> None:
        super().__init__()
        self._worker = worker

    def __missing__(self, queue: str) -> ConsumerThread:
        worker = self._worker
        consumer = ConsumerThread(
            broker=worker.broker,
            queue_name=queue,
            prefetch=1,
            work_queue=worker.work_queue,
            worker_timeout=worker.worker_timeout,
        )
        consumer.consumer = cast(Any, Answers(worker))
        self[queue] = consumer
        return consumer


class Worker(dramatiq.Worker):
    """A worker of Dramatiq whose messages come from magne-actors.

    With one thread it runs them in the main thread: handing each to another takes longer than an empty
    actor. With gevent, its worker threads are greenlets that start as they are needed.
    """

    def __init__(self, broker: Any, link: Link, threads: int, gevent: bool) -> None:
        super().__init__(broker, worker_threads=threads)
        self.link = link
        self._gevent = gevent
        self._pool: Pool
        if gevent:
            self._pool = make_pool("gevent", link, self._thread_lifetime)
        elif threads > 1:
            self._pool = Readers(link, threads, self._thread_lifetime)
        else:
            self._pool = Serial(link)
        self.work_queue: Any = SimpleNamespace(task_done=lambda: None)  # the messages wait in the pipe
        self.consumers = cast(Any, Consumers(self))
        self._unused: List[Thread] = []  # the worker threads that the pool has not taken yet
        # The queues that magne-actors knows of.
        self._queues = set(declarations.requested()) or broker.get_declared_queues()
        self._replies: Dict[int, bytes] = {}
        self._running: Set[int] = set()
        self._paused = False
        self.records: bool = False  # whether the pool keeps records, which need more in the replies
        self._decode = Decoder().decode
        self._announcing = threading.Lock()
        self._announced = False
        _watch_enqueue(broker, link)
        broker.add_middleware(AfterActor())  # as the last one, it sees the result first
        for when, usual in _EMIT.items():
            if getattr(getattr(broker, f"emit_{when}"), "__func__", None) is usual:
                setattr(broker, f"emit_{when}", Hooks(broker, when).emit)

    def _add_consumer(self, queue_name: str, *, delay: bool = False) -> None:
        if queue_name == q_name(queue_name) and queue_name not in self._queues:
            self.logger.warning(
                "the queue %s was not declared when magne-actors started, so it is not consumed: restart magne-actors, "
                "and name the queue with -Q if the application declares it only after its import",
                queue_name,
            )

    def _add_worker(self) -> None:
        if not self._gevent:
            self._unused.append(self._new_thread())

    def _new_thread(self) -> Thread:
        thread = Thread(
            broker=self.broker, consumers=self.consumers, work_queue=self.work_queue, worker_timeout=self.worker_timeout
        )
        self.workers.append(thread)
        return thread

    @contextlib.contextmanager
    def _thread_lifetime(self) -> Iterator[None]:
        """Make the caller a worker thread. The pools end the block only when no actor runs any more."""
        _here.thread = thread = self._unused.pop() if self._unused else self._new_thread()
        if hasattr(Middleware, "after_worker_thread_boot"):
            self.broker.emit_after("worker_thread_boot", thread)
        yield
        self._announce()
        self.broker.emit_before("worker_thread_shutdown", thread)

    def serve(self) -> None:
        """Send the hello frame, and run actors until magne-actors stops the worker."""
        if isinstance(self._pool, Readers):
            self._pool.accept_cancels()
        with self._thread_lifetime() if isinstance(self._pool, Serial) else contextlib.nullcontext():
            self.link.hello(
                sorted(self.broker.get_declared_actors()), self._pool.concurrency, self.stopping, pull=not self._gevent
            )
            self._pool.serve(self._run)
        self._announce()
        self.broker.emit_after("worker_shutdown", self)

    def pause(self) -> None:
        """Start no further actor, and wait for those that are running."""
        self._paused = True
        while self._running - {current_task()}:
            time.sleep(_PAUSED)

    def resume(self) -> None:
        self._paused = False

    def stop(self, timeout: int = 0) -> None:
        """Have this process replaced once its actors have ended."""
        self.stopping(bye=True)

    def stopping(self, bye: bool = False) -> None:
        """Begin the shutdown from a signal handler, possibly during an actor.

        With bye, also ask magne-actors to stop this process.
        """

        def tell() -> None:
            self._announce()
            if bye:
                time.sleep(0.5)  # if magne-actors got the signal too, it is stopping by then and starts no replacement
                self.link.channel.send({"t": "bye", "reason": "SIGTERM"})

        if not self.link.channel.forked:
            _thread.start_new_thread(tell, ())  # threading would wait, and take locks that the main thread may have

    def _announce(self) -> None:
        """Emit before_worker_shutdown once. ShutdownNotifications then interrupts the actors that opted in."""
        with self._announcing:
            if not self._announced:
                self._announced = True
                self.broker.emit_before("worker_shutdown", self)
                self.logger.info("Shutting down...")

    def answer(self, task: int, frame: bytes) -> None:
        self._replies[task] = frame

    def _run(self, id: int, hdr: Dict[str, str], body: bytes) -> bytes:
        """Run a message and return the reply frame."""
        self._running.add(id)
        self.records = "magne-record" in hdr
        try:
            if not self._paused or self._resumed(id):
                reply = self._reply(id, hdr, body)
            else:
                reply = self.link.channel.frame({"t": "retry", "id": id, "after_ms": 1, "msg": "the worker is paused"})
        finally:
            self._running.discard(id)
        return self.link.completed(id, reply)

    def _resumed(self, id: int) -> bool:
        """Wait while the worker is paused. Return False if it shuts down instead."""
        self.link.flush()
        while self._paused:
            self._running.discard(id)
            if self._announced:
                return False
            time.sleep(_PAUSED)
            self._running.add(id)
        return True

    def _reply(self, id: int, hdr: Dict[str, str], body: bytes) -> bytes:
        try:
            message = self._decode(body.partition(b"\n")[2])
        except dramatiq.DecodeError as e:
            text = f"the message cannot be read with the encoder of the application: {e.__cause__ or e!r}"
            return failure(self.link, id, "DecodeError", text, reject=True)
        reason = self.link.cancelled(id)
        if reason:
            return failure(self.link, id, "Cancelled", reason, permanent=reason == "revoked")
        if "eta" in message.options:
            eta = message.options["eta"]
            wait = eta / 1000 - time.time() if isinstance(eta, (int, float)) else 0
            # magne-actors leaves the eta to a custom encoder.
            if wait > 0 or hdr.get("magne-queue", "").endswith(".DQ"):
                return later(self.link, id, max(wait, 0))
            message = message.copy(queue_name=q_name(message.queue_name))
            del message.options["eta"]
        delivered = Delivered(id, message, "magne-redelivered" in hdr)
        if message.actor_name in self.broker.actors:
            self._process(delivered)
        else:
            self.consumers[message.queue_name].handle_message(delivered)  # Dramatiq fails the message
        return self._replies.pop(id, b"") or failure(
            self.link, id, "Failed", "Dramatiq has neither acked nor rejected the message", permanent=False
        )

    def _process(self, delivered: Delivered) -> None:
        id = delivered.task
        limit = delivered.options.get("time_limit")
        if not limit:
            limit = self.broker.actors[delivered.actor_name].options.get("time_limit")
        # The actor does not count as hanging within its time limit.
        limited = isinstance(limit, (int, float)) and limit > 0
        self.link.begin(b'{"t":"begin","id":%d,"after_ms":%d}\n' % (id, min(limit, 1e12)) if limited else b"")
        try:
            self._pool.call(id, delivered, functools.partial(_here.thread.process_message, delivered), None, None)
        except Interrupt as e:  # the interrupt arrived outside the code in which Dramatiq catches it
            self._replies.setdefault(
                id, failure(self.link, id, type(e).__name__, "interrupted", permanent=isinstance(e, Revoked))
            )
        if self.link.channel.forked:
            _end(None)
