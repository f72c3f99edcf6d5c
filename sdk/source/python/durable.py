"""The steps of a durable task: recorded failures, queues of signals, and branches that wait independently."""

from __future__ import annotations

import collections
import contextlib
import functools
import inspect
import json
import logging
import time
from typing import TYPE_CHECKING, Any, Awaitable, Callable, Dict, List, NoReturn, Optional, Sequence, Set, Tuple

from .aliases import Seconds
from .branches import _GROUP, _RACE, _branches_of, _find_branches, _first_error, _hold_failure, _only_waits, _watch_gather
from .constants import _TEXT
from .encoding import _encode_job
from .errors import Discard, Retry, StepError, StepFailed, Suspended, WaitTimeout, _text
from .executor import _outcome, _unpack
from .options import _milliseconds, _sent_id
from .policies import _bases, _class_name
from .steps import _Steps, _block, _check_function, _check_outside_step, _numbering, _step
from .stopped import _StoppedOperations

if TYPE_CHECKING:
    import asyncio

_GRACE = 5.0  # seconds for which a job that has to wait lets its other branches do work outside steps


class _DurableSteps(_Steps):
    """The steps of one run of a durable job. start has what earlier runs have recorded."""

    def __init__(self, plain: _Steps, start: Dict[str, Any]) -> None:
        super().__init__(plain.ctx, plain.task, plain.ask)
        self.values: Dict[str, Any] = start.get("values") or {}
        self.failures: Dict[str, Dict[str, str]] = start.get("failures") or {}
        self.round: int = start.get("round", 0)
        self.uses: Dict[str, int] = collections.defaultdict(int)  # how often the run has used each name
        self.in_use: Set[str] = set()
        self.stop: Optional[BaseException] = None  # Suspended or a misuse. The task may catch it, so nothing starts afterwards
        self.has_failed = False  # a step or a wait has raised an error, after which the task may abandon other branches
        self.stopped = _StoppedOperations(self.values)
        # These are used only by an async task.
        self.root: Optional[asyncio.Future[Any]] = None
        self.branches: Dict[Any, str] = {}
        self.parents: Dict[Any, Any] = {}  # the future that waits for each branch
        self.with_steps: Set[Any] = set()  # the branches that have begun a step or a wait, and the futures that wait for them
        self.open_waits: Dict[asyncio.Future[None], Tuple[Any, str]] = {}  # with the asyncio task and the operation of each
        self.failing: List[Any] = []  # the gathers with a failed branch, until their other branches are cancelled
        self.held: Set[Any] = set()  # the gathers that have not reported their failure yet
        self.changed: Optional[asyncio.Future[None]] = None

    # Running the task.

    def run(self, function: Callable[[], Any]) -> Any:
        """Call the task's function. If that is async, return a coroutine that runs it."""
        try:
            result = function()
        except BaseException as e:
            return _block(self.end((None, e), True))
        return self.run_async(result) if inspect.isawaitable(result) else _block(self.end((result, None), True))

    async def run_async(self, awaitable: Awaitable[Any]) -> Any:
        _watch_gather()
        token = _hold_failure.set(self.hold_failure)
        root = self.root = asyncio.ensure_future(_outcome(awaitable))
        _hold_failure.reset(token)
        try:
            late = await self.until_idle(root)
            while not root.done() and self.stop is None and self.stop_branches():
                late = await self.until_idle(root)
            if late:
                logging.getLogger("magne_worker").warning("the job waits although one of its branches is still busy: put slow work into a step")
            if not root.done() and self.open_waits and not self.has_real_wait():
                operation = next(iter(self.open_waits.values()))[1]
                self.stop = self.stop or StepError(f"{operation} was stopped by the failure of another branch, which no longer fails: give it a new name")
            if not root.done():
                self.stop = self.stop or Suspended("the job is suspended until its wait is over")
            elif root.result()[1] is None and not self.has_failed and any(not wait.done() for wait in self.open_waits):
                self.stop = self.stop or StepError("the task has returned while one of its branches still waits: await that branch, or cancel it")
        finally:
            self.root = None
            for future in [root, *self.open_waits]:
                future.cancel()
            if not root.done():
                await asyncio.wait([root])
        return await self.end((None, None) if root.cancelled() else root.result(), False)

    async def until_idle(self, root: asyncio.Future[Any]) -> bool:
        """Return when no step is running, and the task has ended or all its branches wait. The result is true if one is still busy instead."""
        active, pause = time.monotonic(), 0.001
        while self.unfinished or not root.done():
            waits = not self.unfinished and bool(self.open_waits or self.failing)
            if waits and (self.stop is not None or await self.all_wait(root)):
                return False
            if waits and time.monotonic() - active > _GRACE and (self.failing or self.has_real_wait()):
                return True
            changed = self.changed = root.get_loop().create_future()
            await asyncio.wait([changed] if root.done() else [changed, root], timeout=pause if waits else None, return_when=asyncio.FIRST_COMPLETED)
            active, pause = (time.monotonic(), 0.001) if changed.done() else (active, min(2 * pause, 0.05))
        return False

    def has_real_wait(self) -> bool:
        """Whether a branch waits at another place than where an earlier run has stopped it."""
        return any(operation not in self.stopped.recorded for _, operation in self.open_waits.values())

    async def all_wait(self, root: asyncio.Future[Any]) -> bool:
        for _ in range(3):  # a branch may be about to start, or to pass on its end
            await asyncio.sleep(0)
        if not self.is_blocked(root):
            return False
        await asyncio.sleep(0)  # if a branch has just failed, its gather or TaskGroup learns that in the next turn
        return self.is_blocked(root)

    def is_blocked(self, root: asyncio.Future[Any]) -> bool:
        return not self.unfinished and not root.done() and all(task.done() or _only_waits(task, self.open_waits) for task in [root, *self.branches])

    def notify(self) -> None:
        if self.changed is not None and not self.changed.done():
            self.changed.set_result(None)

    async def end(self, outcome: Tuple[Any, Optional[BaseException]], blocking: bool) -> Any:
        if isinstance(self.stop, Suspended):
            await self.stopped.save(self, blocking)
            await self.request("suspend", "", blocking)
        if self.stop is not None:
            raise self.stop
        self.stop = StepError("the task has ended, so it cannot run further steps")
        return _unpack(outcome)

    # The failure of a branch of asyncio.gather.

    def hold_failure(self, gather: Any, error: BaseException) -> bool:
        """Make a gather whose branches use steps report its failure only when all of them have ended."""
        if gather in self.held:
            return True
        if self.root is None or self.stop is not None or _step.get() is not None:
            return False
        cancelled = isinstance(error, asyncio.CancelledError)
        if cancelled and not (self.held and gather._cancel_requested):  # the branches inside a stopped branch have to end too
            return False
        if not any(task in self.with_steps for task in _branches_of(gather)):
            return False
        left = set(gather._children)

        def on_end(child: Any) -> None:
            left.remove(child)
            if not left:
                self.held.remove(gather)
                self.failing = [other for other in self.failing if other is not gather]
                first = _first_error(gather, error)
                asyncio.Future.set_exception(gather, asyncio.CancelledError() if gather._cancel_requested else first)

        gather.set_result = lambda results: None  # asyncio calls it when the last branch has succeeded
        self.held.add(gather)
        if not cancelled:
            self.failing.append(gather)
        for child in left:
            child.add_done_callback(on_end)
        self.notify()
        return True

    def stop_branches(self) -> bool:
        """Called when all branches wait. Cancel those of the innermost gather that has failed, and return whether there was one."""
        for gather in sorted(self.failing, key=lambda gather: len(_branches_of(gather))):
            tasks = _branches_of(gather)
            operations = [operation for task, operation in self.open_waits.values() if task in tasks]
            if any(operation.startswith("gather ") for operation in operations):
                continue  # its members must not run after the task has handled the failure
            for operation in operations:
                self.stopped.add(operation)
            self.failing.remove(gather)
            for child in gather._children:
                child.cancel()
            return True
        return False

    # The operations.

    async def perform(self, kind: str, name: str, blocking: bool, operation: Callable[[int], Awaitable[Any]]) -> Any:
        """Carry out the nth use of a name. If that has to wait, an async branch stops here, and the others continue."""
        _check_outside_step(f"{kind} {name!r}")
        key, owned, label = f"{kind}:{name}", False, ""
        try:
            in_branch = not blocking and self.enter_branch(kind, name)
            with _numbering:
                if self.stop is not None:
                    raise self.stop
                if key in self.in_use:
                    raise StepError(f"{kind} {name!r} is used by two branches at the same time: give each branch its own names")
                self.in_use.add(key)
                self.uses[key] = n = self.uses[key] + 1
                owned = True
            label = _occurrence(f"{kind} {name!r}", n)
            try:
                with self.running():
                    if in_branch:  # a recorded value takes a turn too, so that branches that share a name meet
                        await asyncio.sleep(0)
                    await self.stopped.save(self, blocking)
                    if not blocking and label in self.stopped.recorded:
                        raise Suspended("an earlier run has stopped this branch")
                    return await operation(n)
            finally:
                if not blocking:
                    self.notify()
                elif self.root is not None:
                    self.root.get_loop().call_soon_threadsafe(self.notify)
        except Suspended as e:
            if blocking or self.root is None:
                self.stop = self.stop or e
                raise
            await self.pause(label)
        except (StepFailed, WaitTimeout):
            self.has_failed = True
            raise
        except Exception as e:  # the task must not take it for the failure of a step
            self.stop = self.stop or e
            raise
        except BaseException as e:
            if not blocking and isinstance(e, asyncio.CancelledError):
                self.note_cancellation(label)
            raise
        finally:
            if owned:
                self.in_use.discard(key)

    def note_cancellation(self, operation: str) -> None:
        """What a TaskGroup cancels after a failure must stay cancelled in a run that takes longer to reach the failure."""
        if self.root is not None and self.has_failed and self.branches.get(asyncio.current_task()) == _GROUP:
            self.stopped.add(operation)

    def enter_branch(self, kind: str, name: str) -> bool:
        """Whether the caller is another asyncio task than the job's own."""
        if self.root is None or (task := asyncio.current_task()) is self.root:
            return False
        if self.root.done():
            raise Suspended("the task has ended")
        if task not in self.branches:
            self.branches[task] = ""
            _find_branches(self.root, "", self.branches, self.parents)
        future: Any = task
        while future is not None and future not in self.with_steps:
            self.with_steps.add(future)
            future = self.parents.get(future)
        if self.branches[task] == _RACE:
            raise StepError(
                f"{kind} {name!r} races with other branches, and could lose in the next run: "
                "use await_any with a timeout for signals and times, and put any other race inside one step"
            )
        return True

    async def pause(self, operation: str) -> NoReturn:
        """Stop this branch until it is cancelled, by the end of the run or the failure of another branch."""
        wait: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self.open_waits[wait] = asyncio.current_task(), operation
        self.notify()
        try:
            await wait
        except asyncio.CancelledError:
            self.note_cancellation(operation)
            raise
        finally:
            del self.open_waits[wait]
        raise AssertionError("an open wait has a result")

    async def step(self, name: str, function: Callable[..., Any], args: Any, kwargs: Dict[str, Any], blocking: bool, retry: Any = None) -> Any:
        async def operation(n: int) -> Any:
            _check_function(name, function)
            key, hint = _occurrence(name, n), self.task.result_type(function)
            if key in self.failures:
                raise _step_failed(key, self.failures[key])
            if f"step:{key}" in self.values:
                return self.convert(key, hint, self.values[f"step:{key}"])
            value = await self.request("step", key, blocking)
            if not value and not blocking and any(asyncio.current_task() in _branches_of(gather) for gather in self.failing):
                raise Suspended("another branch has failed")
            return self.decode(key, hint, value or await self.attempt(key, functools.partial(function, *args, **kwargs), hint, blocking, retry))

        return await self.perform("step", name, blocking, operation)

    async def attempt(self, key: str, function: Callable[[], Any], hint: Any, blocking: bool, retry: Any) -> bytes:
        """Call a step's function, and record its outcome unless it is tried again."""
        try:
            value, problem = await self.call(key, function, hint, blocking)
        except StepError:
            raise
        except Exception as e:
            attempt = {
                "kind": type(e).__name__[:256], "class": _class_name(type(e))[:256], "bases": _bases(e), "permanent": isinstance(e, Discard),
                "snooze": isinstance(e, Retry), "retry": retry,
            }  # fmt: skip
            after = _milliseconds(e.after) / 1000 if isinstance(e, Retry) else 0
            failure = await self.request("failed", key, blocking, after, _encode_job(attempt).encode(), _text(e)[: _TEXT // 2])
            raise _step_failed(key, json.loads(failure)) from e
        except BaseException as e:
            if self.root is not None and not blocking and isinstance(e, asyncio.CancelledError):
                self.check_cancellation(key)
            raise
        return await self.record(key, value, problem, blocking)

    def check_cancellation(self, key: str) -> None:
        """A step that the task cancels is not recorded, and could succeed in the next run. That is harmless only after another failure."""
        if self.ctx.cancelled is None and not self.has_failed and self.branches.get(asyncio.current_task()) != _GROUP:
            self.stop = self.stop or StepError(f"the task has cancelled its step {key!r}: put asyncio.wait_for or asyncio.timeout inside the step's function")

    async def sleep(self, name: str, duration: Any, blocking: bool) -> None:
        async def operation(n: int) -> None:
            if f"sleep:{_occurrence(name, n)}" not in self.values:
                await self.request("sleep", _occurrence(name, n), blocking, duration)

        await self.perform("sleep", name, blocking, operation)

    async def wait_for(self, name: str, timeout: Seconds, hint: Any, blocking: bool) -> Any:
        return (await self.wait_any([name], timeout, hint, blocking))[1]

    async def wait_any(self, names: Sequence[str], timeout: Seconds, hint: Any, blocking: bool) -> Tuple[str, Any]:
        if not isinstance(names, (list, tuple)) or not names or not all(isinstance(name, str) for name in names):
            raise StepError(f"want the name of a signal, or for wait_any a list of names, not {names!r:.100}")
        joined = "|".join(names)

        async def operation(n: int) -> Tuple[str, Any]:
            key = f"{joined}#{n}"
            taken = self.values.get(f"wait:{key}")
            if taken is None:
                taken = json.loads(await self.request("wait", key, blocking, timeout, _encode_job(list(names)).encode()))
            if not taken:
                raise WaitTimeout(f"signal {joined!r}: no signal has arrived in time")
            try:
                return taken["name"], self.convert(taken["name"], hint, taken.get("value"))
            except StepError:
                with contextlib.suppress(Exception):  # the wrong type matters more
                    await self.request("reject", key, blocking)
                raise

        result: Tuple[str, Any] = await self.perform("signal", joined, blocking, operation)
        return result

    async def gather(self, name: str, members: List[Any], timeout: Seconds, blocking: bool) -> Any:
        return await self.perform("gather", name, blocking, lambda n: _Steps.gather(self, _occurrence(name, n), members, timeout, blocking))

    async def restart(self, args: Any, kwargs: Dict[str, Any], blocking: bool) -> NoReturn:
        async def operation(_: int) -> NoReturn:
            encoded = self.task.encode(args, kwargs)
            await self.request("restart", "", blocking, body=_encode_job({"args": encoded[0], "kwargs": encoded[1]}).encode())
            self.stop = Suspended("the job starts again")
            raise self.stop

        await self.perform("restart", "", blocking, operation)
        raise AssertionError("a restart has returned")

    def child_id(self, job: Dict[str, Any]) -> str:
        """The id depends on the job and not on its position, because branches may send in another order in the next run."""
        import hashlib  # imported late, because it loads OpenSSL

        if self.stop is not None:
            raise self.stop
        digest = hashlib.sha256(_encode_job([job.get("queue"), job["args"], job["kwargs"]]).encode()).hexdigest()[:12]
        name = f"{job['task']}-{digest}@{self.round}" if self.round else f"{job['task']}-{digest}"
        with _numbering:
            self.uses[f"send:{name}"] = n = self.uses[f"send:{name}"] + 1
        return _sent_id(f"{self.ctx._child_prefix()}/{name}", n)


def _occurrence(name: str, n: int) -> str:
    return name if n == 1 else f"{name}#{n}"


def _step_failed(step: str, failure: Dict[str, str]) -> StepFailed:
    """Return the error of a step that has failed for good. It is the same in every run, so that the task takes the same path."""
    original, error = _find_class(Exception, failure.get("class", "")), None
    if original is not None and not issubclass(original, (Retry, StepError)):
        with contextlib.suppress(Exception):  # the class may forbid subclasses, or need arguments for __new__
            both: Any = type(failure["kind"], (StepFailed, original), {"__getattr__": _missing_attribute})
            error = both.__new__(both)
    failed: StepFailed = type(failure["kind"], (StepFailed,), {})() if error is None else error
    failed.args = (failure["message"],)
    vars(failed).update(step=step, kind=failure["kind"], message=failure["message"])
    return failed


def _missing_attribute(error: StepFailed, name: str) -> NoReturn:
    """Replaces the __getattr__ of the original class, which may need attributes that the recorded error lacks."""
    raise AttributeError(f"the recorded error of a step keeps only its kind and its message: read {name!r} inside the step's function")


def _find_class(base: type, name: str) -> Optional[type]:
    if _class_name(base) == name:
        return base
    subclasses: List[type] = type.__subclasses__(base)
    return next(filter(None, (_find_class(cls, name) for cls in reversed(subclasses) if cls is not StepFailed)), None)
