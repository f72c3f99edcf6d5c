"""The steps of a durable task: recorded failures, queues of signals, and branches that wait independently."""

from __future__ import annotations

import contextlib
import functools
import inspect
import json
from typing import TYPE_CHECKING, Any, Awaitable, Callable, Dict, List, NoReturn, Optional, Sequence, Tuple

from .aliases import Seconds
from .constants import _TEXT
from .encoding import _encode_job
from .errors import (
    Discard,
    RateLimited,
    Retry,
    StepError,
    StepFailed,
    Suspended,
    WaitTimeout,
    _stored_class_name,
    _text,
    _traceback,
)
from .executor import _unpack
from .history import _checksum, _occurrence, _Operation
from .options import _milliseconds, _sent_id
from .policies import _bases, _class_name
from .recorded import _RecordedSteps
from .steps import _block, _check_function, _check_outside_step, _Steps
from .threads import _Threads
from .timeouts import _call_with_timeout

if TYPE_CHECKING:
    from .scheduler import _Scheduler

_AFTER = "x-magne-after"  # the header that names the last wait before a child job
# Any worker may continue a job, also one with a copied magne_worker.py, which knows the class only by this name.
_STORED_WAIT_TIMEOUT = "magne_worker.WaitTimeout"


class _DurableSteps(_RecordedSteps):
    """The steps of one run of a durable job. start has what earlier runs have recorded."""

    def __init__(self, plain: _Steps, start: Dict[str, Any]) -> None:
        super().__init__(plain, start)
        self.round: int = start.get("round", 0)
        self.has_children: bool = start.get("children", False)
        self.last_wait = ""
        self.threads = _Threads(self)
        self.scheduler: Optional[_Scheduler] = None  # only an async task has one

    def run(self, function: Callable[[], Any]) -> Any:
        """Call the task's function. If that is async, return a coroutine that runs it."""
        try:
            result = function()
        except BaseException as e:
            return _block(self.end((None, e), True))
        return self.run_async(result) if inspect.isawaitable(result) else _block(self.end((result, None), True))

    async def run_async(self, awaitable: Awaitable[Any]) -> Any:
        from .asyncio_check import _check_asyncio
        from .scheduler import _Scheduler

        try:
            await _check_asyncio()
        except BaseException:
            getattr(awaitable, "close", lambda: None)()  # Python would report a missing await
            raise
        self.scheduler = _Scheduler(self)
        return await self.end(await self.scheduler.run(awaitable), False)

    async def end(self, outcome: Tuple[Any, Optional[BaseException]], blocking: bool) -> Any:
        if isinstance(self.stop, Suspended):
            await self.stopped.save(self, blocking)
            await self.request("suspend", "", blocking)
        if self.stop is not None:
            raise self.stop
        self.stop = StepError("the task has ended, so it cannot run further steps")
        return _unpack(outcome)

    def is_outside_branches(self) -> bool:
        if self.scheduler is None:
            return self.threads.is_own()
        return self.scheduler.is_outside_branches()

    async def perform(
        self,
        kind: str,
        name: str,
        blocking: bool,
        attempt: Callable[[_Operation], Awaitable[Any]],
        signals: Sequence[str] = (),
    ) -> Any:
        """Carry out the next use of a name. attempt raises Suspended while it has to wait, and is then called again."""
        _check_outside_step(f"{'signal' if signals else kind} {name!r}")
        if self.stop is not None:
            raise self.stop
        operation = _Operation(kind, name, self.history.count(f"{kind}:{name}"), signals)
        self.history.unused_waits.pop(operation.key, None)
        try:
            if self.scheduler is not None and not blocking and self.scheduler.is_on_loop():
                return await self.scheduler.carry_out(operation, attempt)
            with self.running():
                await self.stopped.save(self, blocking)
                return await self.threads.carry_out(operation, attempt, may_wait=blocking and self.scheduler is None)
        except (StepFailed, WaitTimeout):
            raise
        except (Exception, Suspended) as e:  # the task must not take it for the failure of a step
            self.stop = self.stop or e
            raise
        finally:
            if self.has_children and kind != "step" and self.is_outside_branches():
                self.last_wait = operation.key
            if self.scheduler is not None and operation.task is None:
                self.scheduler.loop.call_soon_threadsafe(self.scheduler.notify)

    async def begin(self, operation: _Operation, blocking: bool, timeout: Any = 0, body: bytes = b"") -> bytes:
        return await self.request(
            operation.kind, operation.name, blocking, timeout, body, "" if operation.task is None else "ordered"
        )

    def is_recorded(self, name: str) -> bool:
        return f"step:{_occurrence(name, self.history.uses[f'step:{name}'] + 1)}" in self.history.positions

    async def step(
        self,
        name: str,
        function: Callable[..., Any],
        args: Any,
        kwargs: Dict[str, Any],
        blocking: bool,
        retry: Any = None,
        timeout: Optional[float] = None,
    ) -> Any:
        async def attempt(operation: _Operation) -> Any:
            _check_function(name, function)
            hint = self.task.result_type(function)
            checksum = _checksum(args, kwargs)
            self.history.check_arguments(operation, checksum)
            if operation.name in self.history.failures:
                raise _step_failed(operation.name, self.history.failures[operation.name])
            if operation.key in self.history.values:
                return self.convert(operation.name, hint, self.history.values[operation.key])
            value = await self.begin(operation, blocking)
            if not value:
                call = functools.partial(function, *args, **kwargs)
                if timeout is not None:
                    call = functools.partial(_call_with_timeout, operation.name, call, timeout, blocking)
                value, problem = await self.call_step(operation, call, hint, blocking, retry)
                value = await self.record(operation.name, value, problem, blocking, str(checksum))
            return self.decode(operation.name, hint, value)

        return await self.perform("step", name, blocking, attempt)

    async def call_step(
        self, operation: _Operation, function: Callable[[], Any], hint: Any, blocking: bool, retry: Any
    ) -> Tuple[bytes, str]:
        """Like call, and report a failure of the function."""
        try:
            result = await self.call(operation.name, function, hint, blocking)
        except StepError:
            raise
        except Exception as e:
            attempt = {
                "kind": type(e).__name__[:256],
                "class": _STORED_WAIT_TIMEOUT if type(e) is WaitTimeout else _class_name(type(e))[:256],
                "bases": _bases(e),
                "permanent": isinstance(e, Discard),
                "snooze": isinstance(e, Retry),
                "rate_limited": isinstance(e, RateLimited),
                "retry": retry,
                "traceback": _traceback(e)[-_TEXT:].encode(errors="replace").decode(),
            }
            after = _milliseconds(e.after) / 1000 if isinstance(e, Retry) else 0
            self.join_queue(operation, failed=True)
            failure = await self.request(
                "failed", operation.name, blocking, after, _encode_job(attempt).encode(), _text(e)[: _TEXT // 2]
            )
            raise _step_failed(operation.name, json.loads(failure)) from e
        self.join_queue(operation, failed=False)
        return result

    def join_queue(self, operation: _Operation, failed: bool) -> None:
        if self.scheduler is not None and operation.task is not None:
            self.scheduler.join_queue(operation, failed)

    async def sleep(self, name: str, duration: Any, blocking: bool) -> None:
        async def attempt(operation: _Operation) -> None:
            if operation.key not in self.history.values:
                await self.begin(operation, blocking, duration)

        await self.perform("sleep", name, blocking, attempt)

    async def wait_for(self, name: str, timeout: Seconds, hint: Any, blocking: bool) -> Any:
        return (await self.wait_any([name], timeout, hint, blocking))[1]

    async def wait_any(self, names: Sequence[str], timeout: Seconds, hint: Any, blocking: bool) -> Tuple[str, Any]:
        if not isinstance(names, (list, tuple)) or not names or not all(isinstance(name, str) for name in names):
            raise StepError(f"want the name of a signal, or for wait_any a list of names, not {names!r:.100}")
        joined = "|".join(names)

        async def attempt(operation: _Operation) -> Tuple[str, Any]:
            taken = self.history.values.get(operation.key)
            if taken is None:
                taken = json.loads(await self.begin(operation, blocking, timeout, _encode_job(list(names)).encode()))
            if not taken:
                error = WaitTimeout(f"signal {joined!r}: no signal has arrived in time")
                error._is_recorded = True
                raise error
            try:
                return taken["name"], self.convert(taken["name"], hint, taken.get("value"))
            except StepError:
                with contextlib.suppress(Exception):  # the wrong type matters more
                    await self.request("reject", operation.name, blocking)
                raise

        result: Tuple[str, Any] = await self.perform("wait", joined, blocking, attempt, names)
        return result

    async def gather(self, name: str, members: List[Any], timeout: Seconds, blocking: bool) -> Any:
        async def attempt(operation: _Operation) -> Any:
            return self.statuses(
                members, await self.begin(operation, blocking, timeout, self.encode_members(name, members))
            )

        return await self.perform("gather", name, blocking, attempt)

    async def restart(self, args: Any, kwargs: Dict[str, Any], blocking: bool) -> NoReturn:
        async def attempt(_: _Operation) -> NoReturn:
            encoded = self.task.encode(args, kwargs)
            await self.request(
                "restart", "", blocking, body=_encode_job({"args": encoded[0], "kwargs": encoded[1]}).encode()
            )
            self.stop = Suspended("the job starts again")
            raise self.stop

        await self.perform("restart", "", blocking, attempt)
        raise AssertionError("a restart has returned")

    def child_id(self, job: Dict[str, Any]) -> str:
        """The id depends on the job and not on its position, because branches may send in another order in the next
        run.
        """
        import hashlib  # imported late, because it loads OpenSSL

        if self.stop is not None:
            raise self.stop
        digest = hashlib.sha256(_encode_job([job.get("queue"), job["args"], job["kwargs"]]).encode()).hexdigest()[:12]
        name = f"{job['task']}-{digest}@{self.round}" if self.round else f"{job['task']}-{digest}"
        if self.last_wait and self.is_outside_branches():
            job["headers"] = {**job.get("headers", {}), _AFTER: self.last_wait}
        return _sent_id(f"{self.ctx._child_prefix()}/{name}", self.history.count(f"send:{name}"))


def _step_failed(step: str, failure: Dict[str, str]) -> StepFailed:
    """Return the error of a step that has failed for good.

    It is the same in every run, so that the task takes the same path.
    """
    name = _stored_class_name(failure.get("class", ""))
    original = _find_class(Exception, name)
    # A traceback prints the class with its module.
    attributes: dict[str, Any] = {"__module__": name.rpartition(".")[0] or "builtins"}
    error = None
    if original is not None and not issubclass(original, (Retry, StepError)):
        with contextlib.suppress(Exception):  # the class may forbid subclasses, or need arguments for __new__
            both: Any = type(failure["kind"], (StepFailed, original), {**attributes, "__getattr__": _missing_attribute})
            error = both.__new__(both)
    failed: StepFailed = type(failure["kind"], (StepFailed,), attributes)() if error is None else error
    failed.args = (failure["message"],)
    vars(failed).update(step=step, kind=failure["kind"], message=failure["message"])
    return failed


def _missing_attribute(error: StepFailed, name: str) -> NoReturn:
    """Replaces the __getattr__ of the original class, which may need attributes that the recorded error lacks."""
    raise AttributeError(
        f"the recorded error of a step keeps only its kind and its message: read {name!r} inside the step's function"
    )


def _find_class(base: type, name: str) -> Optional[type]:
    if _class_name(base) == name:
        return base
    subclasses: List[type] = type.__subclasses__(base)
    return next(filter(None, (_find_class(cls, name) for cls in reversed(subclasses) if cls is not StepFailed)), None)
