"""Runs the messages of a Celery application with Celery's own tracer.

Celery has no public way to run a message that somebody else has consumed. This does what its
pool does in a child process, with celery.app.trace (build_tracer, TraceInfo), and what its
main process does for a message that no child gets (celery.worker.request, .strategy).
"""

from __future__ import annotations

import argparse
import json
import logging
import signal
import time
from datetime import datetime
from types import SimpleNamespace
from typing import Any, Callable, Dict, Optional, Set

import magne_worker
from billiard.einfo import ExceptionInfo
from celery import signals
from celery.app import trace as tracing
from celery.app.task import Context
from celery.exceptions import InvalidTaskError, NotRegistered, SoftTimeLimitExceeded, TimeLimitExceeded, WorkerLostError
from celery.utils.time import maybe_iso8601, maybe_make_aware
from kombu.exceptions import ContentDisallowed, DecodeError
from kombu.serialization import loads, prepare_accept_content, registry

from magne_actors._events import Events
from magne_actors._link import Alarm, Link, failure, later, not_run, retried

_decode = json.JSONDecoder().raw_decode
_log = logging.getLogger("celery.worker.strategy")  # the logger that Celery uses for "Task received"
_REQUEST = "celery.worker.request:Request"  # the default of Task.Request
_OURS = "x-magne-", "x-death", "x-first-death-", "x-last-death-", "x-attempt", "x-error", "x-traceback", "x-first-seen", "x-autopsy"


class Refused(Exception):
    """A message that can never run."""


class Terminated(BaseException):
    """Ends a task that was revoked with terminate=True, or that the shutdown does not wait for.

    Celery would kill the process instead. This is a BaseException so that `except Exception` in a
    task does not catch it.
    """


class Task:
    """A task of the application with its tracer, which Celery builds once."""

    def __init__(self, task: Any, trace: Callable[..., Any], hard: Optional[float], soft: Optional[float]) -> None:
        self.task, self.trace = task, trace
        self.hard, self.soft = task.time_limit or hard, task.soft_time_limit or soft
        self.late = bool(task.acks_late)
        self.begin = self.beginning(self.hard)

    def beginning(self, hard: Optional[float]) -> bytes:
        """Return the `begin` frame, with %d in place of the id, or b"" if the frame is not needed."""
        rest = b"" if self.late else b',"settle":true'
        if hard:
            rest += b',"limit_ms":%d' % max(1, hard * 1000)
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


def _as_published(message: Dict[str, Any], headers: Dict[str, Any], queue: str) -> None:
    """Remove the headers and routing that magne-actors added for delays and failures, or a Celery retry would copy them."""
    for name in [name for name in headers if name.startswith(_OURS)]:
        del headers[name]
    if message["exchange"].startswith("magne."):
        message.update(exchange="", routing_key=queue)


def _event(state: str, text: Optional[str], runtime: Optional[float] = None) -> bytes:
    """Return the body of an `ok` frame, from which magne-actors builds a Celery event."""
    return json.dumps({"result": (text or "")[:1024], "runtime": runtime or 0, "state": state}).encode()


def _seconds_until(when: Any) -> float:
    """The delay of a retry, which Celery gives as a countdown or as a datetime."""
    if isinstance(when, (int, float)):
        return when
    return float(when.timestamp()) - time.time() if hasattr(when, "timestamp") else 0


class Worker:
    """Runs the messages of one application, one after the other."""

    def __init__(self, instance: Any, link: Link, args: argparse.Namespace) -> None:
        self._instance, app = instance, instance.app
        self._app, self._link, self._hostname, self._events = app, link, args.hostname, args.events
        self._limits = args.time_limit or app.conf.task_time_limit, args.soft_time_limit or app.conf.task_soft_time_limit
        self._accept: Set[str] = prepare_accept_content(app.conf.accept_content)
        self._decoders: Dict[Any, Any] = {kind: registry._decoders.get(kind) for kind in self._accept}  # loads takes twice as long
        self._tasks: Dict[str, Task] = {}
        self._alarm = Alarm()
        self._monitors = Events(app)
        link.interrupted = self._interrupt

    def serve(self) -> None:
        link = self._link
        for head, body in link.tasks():
            try:
                answer = self._run(head["id"], head["hdr"], body)
            except Exception as e:  # for example, the result backend is unreachable
                _log.exception("a task could not be run or its result not be stored")
                answer = self._failed(head["id"], e, ExceptionInfo())
            link.answer(answer)

    def _run(self, id: int, hdr: Dict[str, str], body: bytes) -> bytes:
        """Run a message and return the reply frame."""
        if "magne-events" in hdr or self._monitors.node:
            self._monitors.node = hdr.get("magne-events")
            self._monitors.known = "magne-received" in hdr or hdr.get("magne-lost-why") == "timeout"
        line, _, body = body.partition(b"\n")
        message = _decode(line.decode())[0]
        properties = message["properties"]
        request = message.get("headers") or {}  # becomes the request of the task
        if "x-magne-copies" in request:
            _as_published(message, request, hdr["magne-queue"])
        first = "task" not in request  # protocol 1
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
        if first and request.get("eta"):  # magne-actors can read a protocol 1 eta only from a JSON body
            early = self._until(request["eta"])
            if early > 0 and "magne-revoked" not in hdr:
                return later(self._link, id, early)
        if (_log.isEnabledFor(logging.INFO) or signals.task_received.receivers) and (task.late or "magne-lost" not in hdr):
            self._received(task, request)
        if request.get("expires") or "magne-lost" in hdr or "magne-revoked" in hdr:
            answer = self._unfit(id, hdr, task, request)
            if answer:
                return answer
        return self._trace(id, task, request)

    def _trace(self, id: int, task: Task, request: Dict[str, Any]) -> bytes:
        link, begin, soft, limits = self._link, task.begin, task.soft, request.get("timelimit")
        if limits:
            begin = task.beginning(limits[0]) if limits[0] else begin
            soft = limits[1] or soft
        link.begin(begin and begin % id)
        result = info = runtime = text = None
        link.running = id
        try:
            reason = link.cancelled(id)
            if reason:
                raise Terminated(reason)
            if soft:
                self._alarm.set(time.monotonic() + soft)
            result, info, runtime, text = task.trace(request["id"], request["args"], request["kwargs"], request)
        except SoftTimeLimitExceeded:
            pass  # the tracer catches it during the task, so this one came after the task ended
        except Terminated as e:
            link.running = 0
            return self._terminated(id, task, request, str(e))
        finally:
            link.running = 0
            self._alarm.at = None
        if link.channel.forked:
            magne_worker._end(None)
        if info is None:
            if runtime is None and isinstance(result, ExceptionInfo):  # the tracer rejected the arguments
                return self._failed(id, result.exception, result)
            error = None if result is None else not_run(f"the task {task.task.name}", result)
            if error is not None:  # Celery notices that only if it stores the result
                _log.error("%s", error)
                return failure(link, id, "TypeError", str(error))
            return self._ok(id, "SUCCESS", text, runtime)
        return self._not_done(id, task, request, result, info)

    def _not_done(self, id: int, task: Task, request: Dict[str, Any], result: Any, info: Any) -> bytes:
        """Return the reply for a task that raised an exception, which Celery has already recorded."""
        if task.task.Request != _REQUEST:
            self._request(task, request).on_failure(result, return_ok=True)
        if info.state == "RETRY" and isinstance(getattr(info.retval, "exc", None), BaseException):
            body = _event("RETRY", str(info.retval)) if self._events else b""
            return retried(self._link, id, info.retval.exc, _seconds_until(info.retval.when), body)
        if info.state in ("RETRY", "IGNORED") or info.state == "REJECTED" and not task.late:
            return self._ok(id, "RETRY" if info.state == "RETRY" else "IGNORED", str(info.retval))
        if info.state == "REJECTED" and info.retval.requeue:
            return self._link.channel.frame({"t": "retry", "id": id, "msg": magne_worker._text(info.retval)})
        return self._failed(id, info.retval, result)

    def _ok(self, id: int, state: str, text: Optional[str] = None, runtime: Optional[float] = None) -> bytes:
        if not self._events:
            return b'{"t":"ok","id":%d}\n' % id
        return self._link.channel.frame({"t": "ok", "id": id}, _event(state, text, runtime))

    def _failed(self, id: int, error: BaseException, info: Any) -> bytes:
        error = getattr(error, "exc", None) or error  # billiard's ExceptionWithTraceback
        return failure(self._link, id, type(error).__name__, magne_worker._text(error), str(info.traceback))

    def _interrupt(self, reason: str) -> None:
        """Interrupt the running task. Called from a signal handler in the main thread."""
        if reason == "timeout" or self._alarm.reached():
            self._alarm.at = None
            raise SoftTimeLimitExceeded()
        if reason:
            raise Terminated(reason)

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
            payload = decode(body) if decode else loads(body, kind, properties.get("content_encoding"), accept=self._accept)
            if "task" in request and isinstance(payload, (list, tuple)):
                args, kwargs, embed = payload
                return payload
            return self._first_protocol(payload, request)
        except ContentDisallowed as e:
            raise Refused(f"{e}: the accept_content of the application has {', '.join(sorted(self._accept))}") from e
        except Exception as e:
            raise Refused(f"the message cannot be read: {e}") from (e if isinstance(e, (InvalidTaskError, DecodeError)) else DecodeError(e))

    def _first_protocol(self, payload: Any, request: Dict[str, Any]) -> Any:
        """Convert a protocol 1 or hybrid message, whose body holds all fields, to protocol 2."""
        from celery.worker import strategy

        if not isinstance(payload, dict) or "task" not in request and "task" not in payload:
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
            e = Refused(f"the application has no task {name}{known}: does it import the module of that task, with include or autodiscover_tasks?")
            raise e from NotRegistered(name)
        task.__trace__ = trace = tracing.build_tracer(name, task, self._app.loader, self._hostname, app=self._app)
        found = self._tasks[name] = Task(task, trace, *self._limits)
        return found

    # The following methods do the work of Celery's main process.

    def _refuse(self, id: int, request: Dict[str, Any], refused: Refused) -> bytes:
        self._link.flush()
        _log.error("%s", refused)
        error = refused.__cause__ or refused
        if isinstance(error, NotRegistered):
            context = Context(request, errbacks=None, chord=None)
            self._app.backend.mark_as_failure(request["id"], error, request=context)
            signals.task_unknown.send(sender=None, message=None, exc=error, name=request["task"], id=request["id"])
        else:
            signals.task_rejected.send(sender=None, message=None, exc=error)
        return failure(self._link, id, type(error).__name__, str(refused))

    def _received(self, task: Task, request: Dict[str, Any]) -> None:
        what = {"id": request["id"], "name": request.get("shadow") or task.task.name, "args": repr(request["args"]), "kwargs": repr(request["kwargs"])}
        _log.info(tracing.LOG_RECEIVED, what, extra={"data": what})
        if signals.task_received.receivers:
            self._link.flush()
            signals.task_received.send(sender=self._instance, request=self._request(task, request))

    def _request(self, task: Task, request: Dict[str, Any]) -> Any:
        """Build Celery's Request object, for signal handlers and custom Request classes."""
        from kombu.utils.imports import symbol_by_name

        embed = {name: request.get(name) for name in ("callbacks", "errbacks", "chain", "chord")}
        body = request["args"], request["kwargs"], embed
        message = SimpleNamespace(delivery_info=request["delivery_info"], properties=request["properties"], headers=request, body=body, payload=body)
        return symbol_by_name(task.task.Request)(message, app=self._app, hostname=self._hostname, task=task.task, headers=request, body=body, decoded=True)

    def _unfit(self, id: int, hdr: Dict[str, str], task: Task, request: Dict[str, Any]) -> Optional[bytes]:
        """Return the reply for a task that must not run (revoked, expired, or started by a process that died), or None."""
        self._link.flush()  # the result backend may be slow, so send the pending reply first
        if "magne-revoked" in hdr:
            return self._revoked(id, task, request, "revoked")
        why = hdr.get("magne-lost-why") or "killed"
        if "magne-lost" in hdr and ("magne-lost-out" in hdr or not task.again(why)):
            return self._lost(id, task, request, why)
        if request.get("expires") and self._until(request["expires"]) < 0:
            return self._revoked(id, task, request, "expired")
        return None

    def _until(self, when: Any) -> float:
        """Return the seconds until a time given in a message."""
        at: datetime = maybe_make_aware(maybe_iso8601(when), self._app.timezone)
        return (at - datetime.now(at.tzinfo)).total_seconds()

    def _revoked(self, id: int, task: Task, request: Dict[str, Any], reason: str) -> bytes:
        """Record a revoked task, like Celery's Request._announce_revoked."""
        _log.info("Discarding revoked task: %s[%s]", task.task.name, request["id"])
        context, terminated = Context(request), reason == "terminated"
        store = not task.task.ignore_result or task.task.store_errors_even_if_ignored
        task.task.backend.mark_as_revoked(request["id"], reason, request=context, store_result=store)
        signum = signal.SIGTERM if terminated else None
        signals.task_revoked.send(sender=task.task, request=context, terminated=terminated, signum=signum, expired=reason == "expired")
        return self._ok(id, "REVOKED", reason)

    def _lost(self, id: int, task: Task, request: Dict[str, Any], why: str) -> bytes:
        """Record the failure of a task whose process died, as the tracer would record an exception."""
        hard = (request.get("timelimit") or [None])[0] or task.hard
        error = TimeLimitExceeded(hard) if why == "timeout" else WorkerLostError(f"Worker exited prematurely: {why}.")
        context = Context(request, called_directly=False)
        task.task.request_stack.push(context)  # on_failure may look at self.request
        try:
            raise error
        except Exception:
            info = ExceptionInfo()
            if task.task.Request == _REQUEST:
                tracing.TraceInfo("FAILURE", error).handle_error_state(task.task, context)
            elif why == "timeout":
                self._request(task, request).on_timeout(False, hard)
            else:
                self._request(task, request).on_failure(info)
        finally:
            task.task.request_stack.pop()
        return failure(self._link, id, type(error).__name__, str(error), str(info.traceback))

    def _terminated(self, id: int, task: Task, request: Dict[str, Any], reason: str) -> bytes:
        if reason == "revoked":
            return self._revoked(id, task, request, "terminated")
        if task.late:
            return failure(self._link, id, "Cancelled", reason, permanent=False)  # it runs again
        return self._lost(id, task, request, reason)
