"""Runs the messages of a Celery application with Celery's own tracer.

Celery has no public way to run a message that somebody else has consumed. This does what its
pool does in a child process, with celery.app.trace (build_tracer, TraceInfo), and what its
main process does for a message that no child gets (celery.worker.request, .strategy).
"""

from __future__ import annotations

import argparse
import functools
import json
import logging
import signal
import sys
import time
from datetime import datetime
from types import SimpleNamespace
from typing import Any, Callable, Dict, Optional, Set, Type

from amqp.exceptions import AMQPError
from billiard.einfo import ExceptionInfo
from celery import signals
from celery.app import trace as tracing
from celery.app.task import Context
from celery.exceptions import InvalidTaskError, NotRegistered, SoftTimeLimitExceeded, TimeLimitExceeded, WorkerLostError
from celery.utils.time import maybe_iso8601, maybe_make_aware
from kombu import Producer
from kombu.exceptions import ContentDisallowed, DecodeError, OperationalError
from kombu.serialization import loads, prepare_accept_content, registry
from kombu.utils import json as kombu_json

from magne_actors._frameworks import stored_state
from magne_actors._frameworks.events import Events
from magne_actors._frameworks.link import Link, done, failure, later, not_run, retried, traceback_body
from magne_actors._frameworks.make_pool import make_pool
from magne_actors._frameworks.pool import HARD_LIMIT, SOFT_LIMIT, Abandoned
from magne_actors._frameworks.worker_signals import WorkerSignals

from .._runtime.encoding import _LONG_STRING, _load_json
from .._runtime.errors import _causes, _text
from .._runtime.forks import _end

_decode = json.JSONDecoder().raw_decode
_log = logging.getLogger("celery.worker.strategy")  # the logger that Celery uses for "Task received"
# Celery's main process reports killed tasks through this logger. Sentry ignores the tracer's logger.
_request_log = logging.getLogger("celery.worker.request")
_SOFT_LIMIT_ERROR: Type[BaseException] = SoftTimeLimitExceeded  # Celery has no type annotations
_REQUEST = "celery.worker.request:Request"  # the default of Task.Request
_OURS = (
    "x-magne-",
    "x-death",
    "x-first-death-",
    "x-last-death-",
    "x-attempt",
    "x-error",
    "x-traceback",
    "x-first-seen",
    "x-autopsy",
)


class Refused(Exception):
    """A message that can never run."""


class Terminated(BaseException):
    """Ends a task that was revoked with terminate=True, that the shutdown does not wait for, or that
    has reached its hard time limit in a concurrent pool.

    Celery would kill the process instead. This is a BaseException so that `except Exception` in a
    task does not catch it.
    """


class Task:
    """A task of the application with its tracer, which Celery builds once."""

    def __init__(
        self, task: Any, trace: Callable[..., Any], hard: Optional[float], soft: Optional[float], alone: bool
    ) -> None:
        self.task = task
        self.trace = trace
        self.alone = alone  # whether it has the process to itself, so that the hard time limit may end the process
        self.hard = task.time_limit or hard
        self.soft = task.soft_time_limit or soft
        self.late = bool(task.acks_late)
        self.begin = self.beginning(self.hard, self.soft)

    def beginning(self, hard: Optional[float], soft: Optional[float]) -> bytes:
        """Return the `begin` frame, with %d in place of the id, or b"" if the frame is not needed."""
        rest = b"" if self.late else b',"settle":true'
        if hard and self.alone:
            rest += b',"limit_ms":%d' % max(1, hard * 1000)
        elif hard or soft:  # the task does not count as hanging within its time limit
            rest += b',"after_ms":%d' % max(1, (hard or soft or 0) * 1000)
        return rest and b'{"t":"begin","id":%d' + rest + b"}\n"

    def again(self, why: str) -> bool:
        """Whether to run the task again after its process died. why is "timeout" for the hard time
        limit.

        A task that was acknowledged before it ran must never run twice.
        """
        if not self.late:
            return False
        if why == "timeout":
            acks = getattr(self.task, "acks_on_timeout", None)  # from Celery 5.7 on
            return not (self.task.acks_on_failure_or_timeout if acks is None else acks)
        return self.task.reject_on_worker_lost is not False


class Attempt:
    """One run of a task. It decides how the task is interrupted; see pool.Interruptible."""

    __slots__ = "worker", "id", "task", "request", "reason", "signum"

    def __init__(self, worker: Worker, id: int, task: Task, request: Dict[str, Any]) -> None:
        self.worker = worker
        self.id = id
        self.task = task
        self.request = request
        self.reason = ""  # why the task is being ended
        self.signum = signal.SIGTERM  # the signal that terminate has named

    def run(self) -> Any:
        request = self.request
        stored_state.latest.set(stored_state.NOTHING)
        return self.task.trace(request["id"], request["args"], request["kwargs"], request)

    def exception(self, reason: str, name: str) -> Optional[Type[BaseException]]:
        if reason == SOFT_LIMIT:
            return _SOFT_LIMIT_ERROR
        signum = getattr(signal.Signals, name, signal.SIGTERM)
        self.reason = reason
        self.signum = signum
        if not name:
            return Terminated
        if self.signum == signal.SIGUSR1:  # Celery's pool uses this signal for the soft time limit
            self.worker.keep(self.id)
            return _SOFT_LIMIT_ERROR
        handler = signal.getsignal(self.signum)
        if self.task.alone and callable(handler) and not getattr(handler, "__module__", "").startswith("magne_"):
            self.worker.keep(self.id)
            handler(self.signum, sys._getframe())  # the application's own handler decides what becomes of the task
            return None
        return Terminated

    def give_up(self) -> bytes:
        return self.worker.give_up(self)


def _as_published(message: Dict[str, Any], headers: Dict[str, Any], queue: str) -> None:
    """Remove the headers and routing that magne-actors added for delays and failures, or a Celery retry would copy
    them.
    """
    for name in [name for name in headers if name.startswith(_OURS)]:
        del headers[name]
    if message["exchange"].startswith("magne."):
        message.update(exchange="", routing_key=queue)


def _watch_publishing(link: Link) -> None:
    """Note the tasks that publish without getting a confirm, or for which Celery does so: retries, callbacks and
    results.
    """
    publish = Producer.publish

    @functools.wraps(publish)
    def watched(producer: Any, *args: Any, **kwargs: Any) -> Any:
        confirmed = False
        try:
            result = publish(producer, *args, **kwargs)
            confirmed = bool(getattr(producer.connection, "transport_options", {}).get("confirm_publish"))
            return result
        finally:
            if not confirmed and link.task:
                link.unconfirmed.add(link.task)

    Producer.publish = watched


def _broker_unreachable(error: BaseException) -> bool:
    """Whether kombu's error for an unreachable broker is among the causes of an error."""
    return any(isinstance(cause, OperationalError) for cause in _causes(error))


def _is_unsent_retry(info: Any) -> bool:
    """Whether Celery has raised Reject because the broker was unreachable, or has refused the task's retry."""
    return info.state == "REJECTED" and isinstance(info.retval.reason, (OperationalError, AMQPError))


def _is_final_rejection(info: Any) -> bool:
    """Whether the task has raised Reject(requeue=False). After Celery 5.6, Request.on_failure then stores FAILURE.

    Celery also raises it if a retry cannot be published. That does not count, because errbacks would need the broker.
    """
    return info.state == "REJECTED" and not info.retval.requeue and not _is_unsent_retry(info)


def _load_large(body: bytes) -> Any:
    """Decode JSON like kombu's decoder, which restores dates and registered types, but skip its slow scan of long
    strings.

    kombu calls a Python function for each object, to look for keys such as __type__. If no key can
    begin like that, even with escapes, the json module alone decodes nested data in a quarter less time.
    """
    if b'"__' not in body and b"\\u005" not in body:
        return _load_json(body)
    return _load_json(body, lambda text, **options: kombu_json.loads(text, functools.partial(json.loads, **options)))


def _seconds_until(when: Any) -> float:
    """The delay of a retry, which Celery gives as a countdown or as a datetime."""
    if isinstance(when, (int, float)):
        return when
    return float(when.timestamp()) - time.time() if hasattr(when, "timestamp") else 0


class Worker:
    """Runs the messages of one application, in the execution pool that it has chosen."""

    def __init__(self, instance: Any, link: Link, args: argparse.Namespace) -> None:
        app = instance.app
        self._instance = instance
        self._app = app
        self._link = link
        self._hostname = args.hostname
        self._records = False  # whether the pool keeps records, which need more in the replies
        self._limits = (
            args.time_limit or app.conf.task_time_limit,
            args.soft_time_limit or app.conf.task_soft_time_limit,
        )
        self._accept: Set[str] = prepare_accept_content(app.conf.accept_content)
        # Calling the decoders directly is twice as fast as kombu's loads.
        self._decoders: Dict[Any, Any] = {kind: registry._decoders.get(kind) for kind in self._accept}
        self._tasks: Dict[str, Task] = {}
        self._monitors = Events(app)
        self._pool = make_pool(instance.pool_cls, link)
        self._alone = self._pool.concurrency == 1
        _watch_publishing(link)

    def serve(self) -> None:
        """Send the hello frame, and run tasks until magne-actors stops the worker."""
        worker_signals = WorkerSignals(self._instance, in_companion=False)
        worker_signals.ready()
        stopping = (
            worker_signals.shutting_down if worker_signals.enabled and signals.worker_shutting_down.receivers else None
        )
        self._link.hello(sorted(self._app.tasks), self._pool.concurrency, stopping, pull=self._alone)
        try:
            self._pool.serve(self._answer)
        finally:
            if not self._link.channel.forked:
                worker_signals.shutdown()

    def _answer(self, id: int, hdr: Dict[str, str], body: bytes) -> bytes:
        try:
            reply = self._run(id, hdr, body)
        except Exception as e:
            reply = self._broken(id, e)
        if self._instance.printed:
            self._instance.printed.flush()
        return self._link.completed(id, reply)

    def _broken(self, id: int, error: Exception) -> bytes:
        """Return the reply after an error outside the task, for example if the result backend is unreachable."""
        _log.exception("a task could not be run or its result not be stored")
        return self._failed(id, error, ExceptionInfo())

    def keep(self, id: int) -> None:
        """Tell magne-actors that a cancelled task may take its time, so that it does not kill the process."""
        if self._alone:  # a concurrent pool has said so for all tasks
            self._link.begin(b'{"t":"begin","id":%d,"keep":true}\n' % id)

    def give_up(self, attempt: Attempt) -> bytes:
        """Record the outcome of an interrupted task that still runs, and return its reply."""
        _log.warning(
            "%s[%s] has not ended after it was interrupted (%s): recording its outcome without waiting for it",
            attempt.task.task.name,
            attempt.request["id"],
            attempt.reason,
        )
        self._monitors.started_elsewhere()
        try:
            return self._terminated(attempt)
        except Exception as e:
            return self._broken(attempt.id, e)

    def _run(self, id: int, hdr: Dict[str, str], body: bytes) -> bytes:
        """Run a message and return the reply frame."""
        self._records = "magne-record" in hdr
        if "magne-events" in hdr or self._monitors.node:
            self._monitors.begin(
                hdr.get("magne-events"), "magne-received" in hdr or hdr.get("magne-lost-why") == "timeout"
            )
        line, _, body = body.partition(b"\n")
        message = _decode(line.decode())[0]
        properties = message["properties"]
        request = message.get("headers") or {}  # becomes the request of the task
        if "x-magne-copies" in request:
            _as_published(message, request, hdr["magne-queue"])
        try:
            args, kwargs, embed = self._read(body, properties, request)
            task = self._tasks.get(request["task"]) or self._find(request["task"])
        except Refused as e:
            answer_to = {name: properties.get(name) for name in ("reply_to", "correlation_id")}
            return self._refuse(id, {**request, **answer_to}, e)
        request.update(
            properties=properties,
            reply_to=properties.get("reply_to"),
            correlation_id=properties.get("correlation_id"),
            hostname=self._hostname,
            delivery_info={
                "exchange": message.get("exchange"),
                "routing_key": message.get("routing_key"),
                "priority": properties.get("priority"),
                "redelivered": message.get("redelivered", False),
            },
            args=args,
            kwargs=kwargs,
            is_eager=False,
        )
        if embed:
            request.update(embed)
        # magne-actors leaves the eta to the runner if the message is signed, or has it in a body that is not JSON.
        if request.get("eta"):
            early = self._until(request["eta"])
            if early > 0 and "magne-revoked" not in hdr:
                return later(self._link, id, early)
        if _log.isEnabledFor(logging.INFO) or signals.task_received.receivers:
            lost_after_ack = not task.late and "magne-lost" in hdr
            if not lost_after_ack:
                self._received(task, request)
        if request.get("expires") or "magne-lost" in hdr or "magne-revoked" in hdr:
            answer = self._unfit(id, hdr, task, request)
            if answer:
                return answer
        return self._trace(id, task, request)

    def _trace(self, id: int, task: Task, request: Dict[str, Any]) -> bytes:
        link = self._link
        begin = task.begin
        hard = task.hard
        soft = task.soft
        limits = request.get("timelimit")
        if limits:
            hard = limits[0] or hard
            soft = limits[1] or soft
            if limits[0] or limits[1]:
                begin = task.beginning(hard, soft)
        link.begin(begin and begin % id)
        result = info = runtime = text = None
        attempt = Attempt(self, id, task, request)
        try:
            result, info, runtime, text = self._pool.call(id, attempt, attempt.run, soft, hard)
        except SoftTimeLimitExceeded:
            pass  # the tracer catches it during the task, so this one came after the task ended
        except Terminated:
            return self._terminated(attempt)
        except (Exception, Abandoned):
            raise
        except BaseException as e:  # such as SystemExit
            if link.channel.forked and not self._alone:
                _end(e)
            if self._alone:
                raise
            return self._terminated(attempt) if attempt.reason else self._lost(id, task, request, repr(e))
        if link.channel.forked:
            _end(None)
        # The task has handled the signal from revoke(terminate=True). As in Celery, its own result is kept.
        if attempt.reason == "revoked":
            return self._revoked(id, task, request, "terminated", attempt.signum, store=False)
        if info is None:
            if runtime is None and isinstance(result, ExceptionInfo):  # the tracer rejected the arguments
                return self._failed(id, result.exception, result)
            error = None if result is None else not_run(f"the task {task.task.name}", result)
            if error is not None:  # Celery notices that only if it stores the result
                _log.error("%s", error)
                return failure(link, id, "TypeError", str(error))
            return self._ok(id, text)
        return self._not_done(id, task, request, result, info)

    def _not_done(self, id: int, task: Task, request: Dict[str, Any], result: Any, info: Any) -> bytes:
        """Return the reply for a task that raised an exception, which Celery has already recorded."""
        if task.task.Request != _REQUEST or _is_final_rejection(info):
            self._request(task, request).on_failure(result, return_ok=True)
        if info.state == "RETRY" and isinstance(info.retval, BaseException):
            body = traceback_body(str(getattr(result, "traceback", ""))) if self._records else b""
            # Without a cause, the error's kind is Retry, which marks a snooze.
            cause = getattr(info.retval, "exc", None)
            error = cause if isinstance(cause, BaseException) else info.retval
            return retried(self._link, id, error, _seconds_until(getattr(info.retval, "when", None)), body)
        if _is_unsent_retry(info) and not task.late:
            # The retry could not be published, so keep the job as a dead letter.
            return self._failed(id, info.retval.reason, result)
        if info.state == "RETRY":
            return self._ok(id)
        rejected_after_ack = info.state == "REJECTED" and not task.late
        if info.state == "IGNORED" or rejected_after_ack:
            return self._dropped(id, info, result) if self._records else self._ok(id)
        if info.state == "REJECTED" and info.retval.requeue:
            return self._link.channel.frame({"t": "retry", "id": id, "msg": _text(info.retval)})
        acks = getattr(task.task, "acks_on_failure", None)  # from Celery 5.7 on
        if acks is None:
            acks = task.task.acks_on_failure_or_timeout
        rejected = info.state == "REJECTED" or not acks
        expected = info.state == "FAILURE" and isinstance(
            getattr(info.retval, "exc", None) or info.retval, tuple(task.task.throws or ())
        )
        return self._failed(id, info.retval, result, reject=task.late and rejected, expected=expected)

    def _dropped(self, id: int, info: Any, result: Any) -> bytes:
        """Return the reply that gives a record the outcome of Ignore, or of Reject without acks_late.

        The task has chosen to drop its message, so a failure is expected and leaves no dead letter.
        """

        def failed(kind: str, message: str) -> bytes:
            return failure(self._link, id, kind, message, str(result.traceback), expected=True)

        if info.state == "REJECTED":
            return failed("Reject", _text(info.retval))
        if info.retval.args == ("Replaced by new task",):  # Task.replace has no exception of its own
            return self._ok(id, '{"magne":"replaced"}')
        state, error = stored_state.latest.get()
        if state == "REVOKED":
            return self._ok(id, '{"magne":"revoked"}')
        if state != "FAILURE":
            return self._ok(id, f"ignored in the state {state}" if state else "ignored")
        if isinstance(error, BaseException):
            return failed(type(error).__name__, _text(error))
        meta = error if isinstance(error, dict) else {}
        message = meta.get("exc_message") or "the task stored the state FAILURE and raised Ignore"
        return failed(str(meta.get("exc_type") or "Ignore"), str(message))

    def _ok(self, id: int, result: Optional[str] = None) -> bytes:
        """Return the reply for a message that is done. result is what its record shows."""
        return done(id, result if self._records else None)

    def _failed(self, id: int, error: BaseException, info: Any, reject: bool = False, expected: bool = False) -> bytes:
        error = getattr(error, "exc", None) or error  # billiard's ExceptionWithTraceback
        if _broker_unreachable(error):  # Celery may fail to connect before it publishes
            self._link.unconfirmed.add(id)
        return failure(
            self._link,
            id,
            type(error).__name__,
            _text(error),
            str(info.traceback),
            reject=reject,
            expected=expected,
        )

    def _read(self, body: bytes, properties: Dict[str, Any], request: Dict[str, Any]) -> Any:
        """Decode the body into args, kwargs and the embedded workflow (callbacks, chain, chord)."""
        kind = properties.get("content_type")
        if kind != "application/json" or "compression" in request:
            self._link.flush()  # unpickling can run arbitrary code, so send the pending reply first
        try:
            if "compression" in request:
                from kombu.compression import decompress

                body = decompress(body, request["compression"])
            decode = self._decoders.get(kind)
            if len(body) > _LONG_STRING and decode is kombu_json.loads:
                decode = _load_large
            payload = (
                decode(body) if decode else loads(body, kind, properties.get("content_encoding"), accept=self._accept)
            )
            if "task" in request and isinstance(payload, (list, tuple)):
                args, kwargs, embed = payload
                return payload
            return self._first_protocol(payload, request)
        except ContentDisallowed as e:
            raise Refused(f"{e}: the accept_content of the application has {', '.join(sorted(self._accept))}") from e
        except Exception as e:
            raise Refused(f"the message cannot be read: {e}") from (
                e if isinstance(e, (InvalidTaskError, DecodeError)) else DecodeError(e)
            )

    def _first_protocol(self, payload: Any, request: Dict[str, Any]) -> Any:
        """Convert a protocol 1 or hybrid message, whose body holds all fields, to protocol 2."""
        from celery.worker import strategy

        if not isinstance(payload, dict) or not any("task" in fields for fields in (request, payload)):
            raise InvalidTaskError("neither its headers nor its body name a task")
        convert = strategy.hybrid_to_proto2 if "task" in request else strategy.proto1_to_proto2
        payload, headers, _, _ = convert(SimpleNamespace(headers=dict(request)), payload)
        request.update(headers)
        return payload

    def _find(self, name: str) -> Task:
        task = self._app.tasks.get(name)
        if task is None:
            import difflib

            similar = ", ".join(difflib.get_close_matches(name, self._app.tasks, 3, 0.5))
            known = f" (it has {similar})" if similar else ""
            e = Refused(
                f"the application has no task {name}{known}: does it import the module of that task, with include or autodiscover_tasks?"
            )
            raise e from NotRegistered(name)
        if self._records:
            stored_state.watch(task.backend)
        task.__trace__ = trace = tracing.build_tracer(name, task, self._app.loader, self._hostname, app=self._app)
        found = self._tasks[name] = Task(task, trace, *self._limits, self._alone)
        return found

    # The following methods do the work of Celery's main process.

    def _refuse(self, id: int, request: Dict[str, Any], refused: Refused) -> bytes:
        self._link.flush()
        error = refused.__cause__ or refused
        _log.error(str(refused), exc_info=error)  # without arguments, because Sentry shows the format string
        if isinstance(error, NotRegistered):
            context = Context(request, errbacks=None, chord=None)
            self._app.backend.mark_as_failure(request["id"], error, request=context)
            signals.task_unknown.send(sender=None, message=None, exc=error, name=request["task"], id=request["id"])
        else:
            signals.task_rejected.send(sender=None, message=None, exc=error)
        return failure(
            self._link,
            id,
            type(error).__name__,
            str(refused),
            reject=not isinstance(error, (ContentDisallowed, DecodeError)),
        )

    def _received(self, task: Task, request: Dict[str, Any]) -> None:
        what = {
            "id": request["id"],
            "name": request.get("shadow") or task.task.name,
            "args": request.get("argsrepr", ""),  # the publisher may have hidden the real arguments
            "kwargs": request.get("kwargsrepr", ""),
        }
        _log.info(tracing.LOG_RECEIVED, what, extra={"data": what})
        if signals.task_received.receivers:
            self._link.flush()
            signals.task_received.send(sender=self._instance, request=self._request(task, request))

    def _request(self, task: Task, request: Dict[str, Any]) -> Any:
        """Build Celery's Request object, for signal handlers and custom Request classes."""
        from kombu.utils.imports import symbol_by_name

        embed = {name: request.get(name) for name in ("callbacks", "errbacks", "chain", "chord")}
        body = request["args"], request["kwargs"], embed
        message = SimpleNamespace(
            delivery_info=request["delivery_info"],
            properties=request["properties"],
            headers=request,
            body=body,
            payload=body,
        )
        return symbol_by_name(task.task.Request)(
            message, app=self._app, hostname=self._hostname, task=task.task, headers=request, body=body, decoded=True
        )

    def _unfit(self, id: int, hdr: Dict[str, str], task: Task, request: Dict[str, Any]) -> Optional[bytes]:
        """Return the reply for a task that must not run (revoked, expired, or started by a process that died), or None."""
        self._link.flush()  # the result backend may be slow, so send the pending reply first
        if "magne-revoked" in hdr:
            return self._revoked(id, task, request, "revoked")
        why = hdr.get("magne-lost-why") or "killed"
        if "magne-lost" in hdr:
            if "magne-lost-out" in hdr or not task.again(why):
                return self._lost(id, task, request, why)
            self._report_lost(task, request, why)
        if request.get("expires") and self._until(request["expires"]) < 0:
            return self._revoked(id, task, request, "expired")
        return None

    def _until(self, when: Any) -> float:
        """Return the seconds until a time given in a message."""
        at: datetime = maybe_make_aware(maybe_iso8601(when), self._app.timezone)
        return (at - datetime.now(at.tzinfo)).total_seconds()

    def _revoked(
        self,
        id: int,
        task: Task,
        request: Dict[str, Any],
        reason: str,
        signum: int = signal.SIGTERM,
        store: bool = True,
    ) -> bytes:
        """Record a revoked task, like Celery's Request._announce_revoked."""
        _log.info("Discarding revoked task: %s[%s]", task.task.name, request["id"])
        context = Context(request)
        terminated = reason == "terminated"
        if store:
            keeps_errors = not task.task.ignore_result or task.task.store_errors_even_if_ignored
            task.task.backend.mark_as_revoked(request["id"], reason, request=context, store_result=keeps_errors)
        signals.task_revoked.send(
            sender=task.task,
            request=context,
            terminated=terminated,
            signum=signum if terminated else None,
            expired=reason == "expired",
        )
        return self._ok(id, '{"magne":"expired"}' if reason == "expired" else '{"magne":"revoked"}')

    def _report_lost(self, task: Task, request: Dict[str, Any], why: str) -> Exception:
        """Log that a task was killed, as Celery's main process does, and return the error. why is "timeout" for the
        hard time limit.
        """
        hard = (request.get("timelimit") or [None])[0] or task.hard
        error: Exception = (
            TimeLimitExceeded(hard) if why == "timeout" else WorkerLostError(f"Worker exited prematurely: {why}.")
        )
        try:
            raise error
        except Exception:
            _request_log.exception("Task handler raised error: %r (%s[%s])", error, task.task.name, request["id"])
        return error

    def _lost(self, id: int, task: Task, request: Dict[str, Any], why: str, permanent: bool = True) -> bytes:
        """Record the failure of a task that was killed, as the tracer would record an exception."""
        error = self._report_lost(task, request, why)
        context = Context(request, called_directly=False)
        task.task.request_stack.push(context)  # on_failure may look at self.request
        try:
            raise error
        except Exception:
            info = ExceptionInfo()
            if task.task.Request == _REQUEST:
                tracing.TraceInfo("FAILURE", error).handle_error_state(task.task, context)
            elif why == "timeout":
                self._request(task, request).on_timeout(False, error.args[0])
            else:
                self._request(task, request).on_failure(info)
        finally:
            task.task.request_stack.pop()
        return failure(self._link, id, type(error).__name__, str(error), str(info.traceback), permanent)

    def _terminated(self, attempt: Attempt) -> bytes:
        id = attempt.id
        task = attempt.task
        request = attempt.request
        reason = attempt.reason
        if reason == "revoked":
            return self._revoked(id, task, request, "terminated", attempt.signum)
        if reason == HARD_LIMIT:
            return self._lost(id, task, request, "timeout", permanent=not task.again("timeout"))
        if task.late:
            return failure(self._link, id, "Cancelled", reason, permanent=False)  # the job runs again
        return self._lost(id, task, request, reason)
