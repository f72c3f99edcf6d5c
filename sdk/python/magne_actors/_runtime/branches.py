"""Finds out what the branches of an async task are waiting for.

asyncio has no public way to ask that, so this module reads a few of its attributes and local variables.
A future that it does not recognize counts as busy, which only delays the suspension of the job.
It also lets a durable run delay the failure of asyncio.gather. asyncio_check.py checks that all this works.
"""

from __future__ import annotations

import asyncio
import contextvars
import math
import sys
from typing import Any, Callable, Collection, Dict, List, NamedTuple, Optional, Set, Tuple

from .steps import _step, _Unstarted

# Set only in a durable task.
_branches: contextvars.ContextVar[Optional[_Branches]] = contextvars.ContextVar("magne_branches", default=None)
# The modules whose functions wait for other asyncio tasks.
_COMBINATORS = ("asyncio.tasks", "asyncio.taskgroups", "asyncio.timeouts", "anyio._backends._asyncio")


class _Race(NamedTuple):
    """A call of asyncio.wait that may return before all its branches have ended."""

    waiter: Any
    timer: Any


class _Branches:
    """The asyncio tasks of one run. on_change is called after a failure, and on_race when a race is over."""

    def __init__(self, on_change: Callable[[], None], on_race: Callable[[_Race], None]) -> None:
        self.on_change = on_change
        self.on_race = on_race
        self.loop = asyncio.get_running_loop()
        self.root: Any = None
        self.last: Any = None  # the task that has got the last outcome
        self.ended = False
        self.tasks: Set[Any] = set()
        self.parents: Dict[Any, Any] = {}  # the future that waits for each branch
        self.races: Dict[Any, _Race] = {}  # by branch
        # The branches that start in another order in each run, until their first outcome.
        self.shuffled: Set[Any] = set()
        # The branches that have begun a step or a wait, and the futures that wait for them.
        self.with_steps: Set[Any] = set()
        self.failing: Dict[Any, None] = {}  # the gathers with a failed branch, until their other branches are cancelled
        self.held: Set[Any] = set()  # the gathers that have not reported their failure yet
        self.skipped: Dict[Any, float] = {}  # by timer, the seconds that skip_to_timeout has not waited

    def start(self, coroutine: Any) -> Any:
        _watch_gather()
        token = _branches.set(self)
        self.root = asyncio.Task(coroutine)  # an eager task factory would run it before it is known as the root
        _branches.reset(token)
        self.tasks.add(self.root)
        return self.root

    def enter(self, task: Any) -> None:
        """Note that a task has begun a step or a wait."""
        if task not in self.tasks:
            self.tasks.add(task)
            for future in dict.fromkeys([*self.path(self.last), self.root]):
                if task not in self.parents:
                    self.find(future)
        self.with_steps.update(self.path(task))

    def find(self, future: Any) -> None:
        """Add the branches that a future is waiting for."""
        branches, race = _awaited(future)
        if race is not None and self.races.get(next(iter(branches))) != race:
            self.races.update(dict.fromkeys(branches, race))
            race.waiter.add_done_callback(lambda _: self.on_race(race))
        self.shuffled.update(_shuffled(future, [branch for branch in branches if branch not in self.parents]))
        for branch in branches:
            if isinstance(branch, asyncio.Task):
                self.tasks.add(branch)
            self.parents[branch] = future
            self.find(branch)

    def path(self, future: Any) -> List[Any]:
        """Return a future and those that wait for it."""
        path: List[Any] = []
        while future is not None and future not in path:
            path.append(future)
            future = self.parents.get(future)
        return path

    def races_of(self, task: Any) -> List[_Race]:
        return [self.races[future] for future in self.path(task) if future in self.races]

    def is_failing(self, task: Any) -> bool:
        return bool(self.failing) and any(future in self.failing for future in self.path(task))

    def is_own(self, context: contextvars.Context) -> bool:
        """Whether a context is that of the task's code outside steps."""
        return context.get(_branches) is self and context.get(_step) is None

    def owns(self, handle: Any) -> bool:
        return not handle.cancelled() and self.is_own(handle._context)

    def is_settled(self) -> bool:
        ready = getattr(self.loop, "_ready", None)
        return ready is not None and not any(map(self.owns, ready.copy()))

    async def settle(self) -> None:
        """Let the branches run until each waits for something."""
        for _ in range(50):  # a branch may never stop, and uvloop does not show its callbacks
            if self.is_settled():
                return
            await asyncio.sleep(0)

    def timers(self) -> List[Any]:
        return list(filter(self.owns, getattr(self.loop, "_scheduled", ())))

    def timeouts(self, tasks: List[Any]) -> List[List[Any]]:
        """Return for each task the timers of the timeouts around it."""
        timers: Dict[Any, List[Any]] = {}  # by the task that a timeout cancels, or the future that it completes
        for timer in self.timers():
            if getattr(timer._callback, "__module__", "") in _COMBINATORS:
                scope = getattr(timer._callback, "__self__", None)
                target = timer._args[0] if timer._args else getattr(scope, "_task", getattr(scope, "_host_task", timer))
                timers.setdefault(target, []).append(timer)
        paths = (
            [*path, *(getattr(future, "_fut_waiter", future) for future in path)] for path in map(self.path, tasks)
        )
        return [[timer for future in path for timer in timers.get(future, ())] for path in paths]

    def deadlines(self, tasks: List[Any]) -> List[float]:
        """Return for each task when the first timeout around it expires, by the loop's clock."""
        return [min((timer.when() for timer in timers), default=math.inf) for timers in self.timeouts(tasks)]

    def skip_to_timeout(self, tasks: List[Any], others: List[Any]) -> bool:
        """Let the first timeout around the tasks expire now, unless it is also around one of the others.

        The skipped time counts for the other timers too, so nested timeouts expire in the same order as before.
        """
        due = {timer: timer.when() - self.skipped.get(timer, 0) for timer in self.timers()}
        first = min((timer for timers in self.timeouts(tasks) for timer in timers), key=due.__getitem__)
        reads_clock = first._callback.__module__.startswith("anyio")
        if reads_clock or any(first in timers for timers in self.timeouts(others)):
            return False
        seconds = max(0, due[first] - self.loop.time())
        self.skipped = {timer: self.skipped.get(timer, 0) + seconds for timer in due}
        self.loop.call_soon(first._callback, *first._args, context=first._context)
        first.cancel()
        return True

    def all_wait_for(self, futures: Collection[Any], locks: Collection[Any]) -> bool:
        """Whether no branch can continue before one of the futures. locks has the methods at which only this run can
        unblock a task.
        """
        self.tasks = {task for task in self.tasks if not task.done()}
        if all(_only_waits(task, futures, ()) for task in self.tasks):
            return True
        if not locks or not hasattr(self.loop, "_scheduled") or self.timers():
            return False
        tasks = [task for task in asyncio.all_tasks() if any(self.is_own(context) for _, context in _wakeups(task))]
        return self.is_settled() and all(_only_waits(task, futures, locks) for task in [*self.tasks, *tasks])

    def hold_failure(self, gather: Any, error: BaseException) -> bool:
        """Make a gather whose branches use steps report its failure only when all of them have ended."""
        if gather in self.held:
            return True
        if self.ended or _step.get() is not None:
            return False
        cancelled = isinstance(error, asyncio.CancelledError)
        if cancelled:
            # The branches inside a stopped branch have to end too.
            in_stopped_branch = self.held and gather._cancel_requested
            if not in_stopped_branch:
                return False
        if not self.uses_steps(gather):
            return False
        left = set(gather._children)

        def on_end(child: Any) -> None:
            left.remove(child)
            if not left:
                self.held.remove(gather)
                self.failing.pop(gather, None)
                first = _first_error(gather, error)
                asyncio.Future.set_exception(gather, asyncio.CancelledError() if gather._cancel_requested else first)

        gather.set_result = lambda results: None  # asyncio calls it when the last branch has succeeded
        self.find(gather)
        self.held.add(gather)
        if not cancelled:
            self.failing[gather] = None
        for child in left:
            child.add_done_callback(on_end)
        self.on_change()
        return True

    def uses_steps(self, future: Any) -> bool:
        return future in self.with_steps or any(map(self.uses_steps, _awaited(future)[0]))

    def stop(self, gather: Any) -> None:
        del self.failing[gather]
        for child in gather._children:
            child.cancel()


def _watch_gather() -> None:
    """Change the future that asyncio.gather returns. Replacing the function would miss `from asyncio import gather`."""
    gathering = getattr(asyncio.tasks, "_GatheringFuture")
    if "set_exception" in vars(gathering):
        return

    def set_exception(gather: Any, error: BaseException) -> None:
        branches = _branches.get()
        if branches is None or not branches.hold_failure(gather, error):
            asyncio.Future.set_exception(gather, error)

    gathering.set_exception = set_exception


def _first_error(gather: Any, default: BaseException) -> BaseException:
    """Choose among the errors of ended branches by position, which is the same in every run."""
    errors = [child.exception() for child in gather._children if not child.cancelled()]
    return next((error for error in errors if error is not None), default)


def _frames(task: Any) -> List[Any]:
    """Return the frames of the coroutines in which a task waits, innermost first."""
    frames: List[Any] = []
    coroutine = task.get_coro()
    while getattr(coroutine, "cr_frame", None) is not None:
        frames.insert(0, coroutine.cr_frame)
        coroutine = coroutine.cr_await
    return frames


def _awaited(future: Any) -> Tuple[Collection[Any], Optional[_Race]]:
    """Return the futures that a task or a gather is waiting for, and their race if they have one."""
    if not isinstance(future, asyncio.Task):
        return getattr(future, "_children", ()), None
    waiter = getattr(future, "_fut_waiter", None)
    if waiter is None or waiter.done():
        return (), None
    frames = _frames(future)
    if len(frames) > 1 and frames[1].f_code.co_name == "_wait_for_one":  # as_completed
        queue = frames[0].f_locals.get("self")
        return [task for task in asyncio.all_tasks() if _reports_to(task, queue)], None
    if frames and frames[0].f_globals.get("__name__") in _COMBINATORS:
        names = frames[0].f_locals
        if "fs" in names:
            timer = names.get("timeout_handle")
            is_race = timer is not None or names.get("return_when") != asyncio.ALL_COMPLETED
            return names["fs"], _Race(waiter, timer) if is_race else None
        if hasattr(names.get("self"), "_tasks"):
            return names["self"]._tasks, None
        if asyncio.isfuture(names.get("fut")):
            return [names["fut"]], None
    return [waiter], None


def _shuffled(future: Any, branches: List[Any]) -> List[Any]:
    """Return the branches that asyncio may have made from a set of coroutines.

    The caller has made those that it keeps in a variable.
    """
    frames = _frames(future) if len(branches) > 1 and isinstance(future, asyncio.Task) else []
    takes_coroutines = ("_wait_for_one", "_wait") if sys.version_info < (3, 11) else ("_wait_for_one",)
    if not any(frame.f_code.co_name in takes_coroutines for frame in frames[:2]):
        return []
    variables = [value for frame in frames[2:3] for value in frame.f_locals.values()]
    containers: List[Any] = [value.values() for value in variables if type(value) is dict]
    containers += [value for value in variables if type(value) in (list, tuple, set, dict)]
    kept = {id(item) for items in [variables, *containers] for item in items}
    return [
        task
        for task in branches
        if isinstance(task, asyncio.Task) and id(task) not in kept and not isinstance(task.get_coro(), _Unstarted)
    ]


def _reports_to(task: Any, queue: Any) -> bool:
    """Whether a task belongs to the call of as_completed that has this queue."""
    for callback, _ in task._callbacks or ():
        if getattr(callback, "__module__", "") != "asyncio.tasks":
            continue
        if callback.__name__ == "_on_completion" and "done" in callback.__code__.co_freevars:  # before Python 3.13
            if callback.__closure__[callback.__code__.co_freevars.index("done")].cell_contents is queue:
                return True
        elif getattr(getattr(callback, "__self__", None), "_done", None) is queue:
            return True
    return False


def _wakeups(task: Any) -> Any:
    """Return the callbacks of the future that a task is waiting for, each with its context."""
    return getattr(task._fut_waiter, "_callbacks", None) or ()


def _only_waits(future: Any, futures: Collection[Any], locks: Collection[Any]) -> bool:
    """Whether a future cannot continue before one of the futures, or is blocked in one of the methods in locks."""
    if future in futures:
        return True
    branches = [branch for branch in _awaited(future)[0] if not branch.done()]
    if branches and locks and isinstance(future, asyncio.Task):
        if any(frame.f_code is method.__code__ for frame in _frames(future)[:1] for method in locks):
            return True
    return bool(branches) and all(_only_waits(branch, futures, locks) for branch in branches)
