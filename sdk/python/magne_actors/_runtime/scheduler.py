"""Hands the outcomes of steps and waits to an async durable task one at a time, in the same order in every run.

The recorded outcomes come first, and nothing new starts before the task has them all. New outcomes follow in the order
of the requests that have recorded them. The order is given up only if the task cannot continue, as after a code change.
"""

from __future__ import annotations

import asyncio
import heapq
import itertools
import json
import logging
import math
from typing import Any, Awaitable, Callable, Dict, List, Optional, Set, Tuple

from .branches import _Branches, _Race
from .errors import StepError, StepFailed, Suspended, WaitTimeout
from .executor import _outcome, _unpack
from .history import _Operation
from .recorded import _RecordedSteps
from .stopped import _STOPPED_STEP

_GRACE = 5.0  # seconds for which a job that has to wait lets its other branches do work outside steps
_LONGEST_RECHECK = 0.05  # seconds between two checks of those branches
_NOTICEABLE = 0.5  # seconds for which a run waits for a timer again without a warning

# The states of an operation.
_HELD = "held"  # it is new, and has not started
_RUNNING = "running"  # its function or a request is in progress
_OPEN = "open"  # its wait or backoff is not over
_READY = "ready"  # the task has not got its outcome yet
_STOPPED = "stopped"  # it never ends


class _Scheduler:
    """Dictionaries without values are sets that keep their order."""

    def __init__(self, steps: _RecordedSteps) -> None:
        self.steps = steps
        self.history = steps.history
        self.stopped = steps.stopped
        self.branches = _Branches(self.notify, self.on_race)
        self.loop = asyncio.get_running_loop()
        self.states: Dict[str, Dict[_Operation, None]] = {
            state: {} for state in (_HELD, _RUNNING, _OPEN, _READY, _STOPPED)
        }
        self.latest: Dict[str, _Operation] = {}  # by title
        self.recorded: List[Tuple[int, int, _Operation]] = []  # a heap of the ready operations that have a position
        self.numbers = itertools.count()
        self.queue: Dict[_Operation, None] = {}  # those whose new outcome is recorded, or is being recorded
        self.failures: Set[_Operation] = set()  # those of the queue whose function has failed
        self.withdrawn: List[str] = []  # the keys of cancelled operations, for the next poll
        self.next_poll = math.inf
        self.cancelled: Set[str] = set()  # the titles of the cancelled operations
        # The task has failed to reach a recorded outcome, so the run no longer waits for the recorded order.
        self.has_left_order = False
        self.needs_suspension = False  # only a suspension sends the unsent jobs, or starts a timer
        self.turn = 0
        self.outcome_turn = 0  # the last turn in which the task has got an outcome
        self.first_operations: Dict[object, _Operation] = {}  # by asyncio task
        self.in_order = True  # the task is continuing from an outcome, and not from work outside steps
        self.has_failed = False  # the task has got an error, after which it may abandon other branches
        self.began = self.active = self.loop.time()
        self.changed: asyncio.Future[None] = self.loop.create_future()

    def is_on_loop(self) -> bool:
        return asyncio._get_running_loop() is self.loop

    def is_outside_branches(self) -> bool:
        return self.is_on_loop() and asyncio.current_task() is self.branches.root

    # These methods run in the branches.

    async def carry_out(self, operation: _Operation, attempt: Callable[[_Operation], Awaitable[Any]]) -> Any:
        if self.is_only_repeated(operation):
            self.history.passed.add(operation.key)
            return await attempt(operation)
        self.enter(operation)
        try:
            if operation.label in self.stopped.recorded or self.branches.root.done():
                self.history.passed.add(operation.key)
                await self.park(operation, _STOPPED)
            if f"late {operation.label}" in self.stopped.recorded:
                await self.lose_race(operation)
            if operation.key not in self.history.positions:
                await self.park(operation, _HELD)
            outcome = await self.until_ended(operation, attempt)
            if operation.key in self.history.positions:
                heapq.heappush(self.recorded, (self.history.positions[operation.key], next(self.numbers), operation))
            else:
                self.queue.setdefault(operation)
            await self.park(operation, _READY)
            self.has_failed = self.has_failed or outcome[1] is not None
            return _unpack(outcome)
        except asyncio.CancelledError:
            self.on_cancel(operation)
            raise
        finally:
            self.leave_queue(operation)
            self.move(operation, "")

    def is_only_repeated(self, operation: _Operation) -> bool:
        """Whether a task without other branches has reached its next recorded result, which then needs no turn."""
        if (
            operation.key != self.history.expected()
            or self.history.values.get(operation.key, {}) == {}
            or self.stopped.recorded
        ):
            return False
        operation.task = asyncio.current_task()
        return operation.task is self.branches.root and not any(self.states.values()) and self.branches.is_settled()

    def enter(self, operation: _Operation) -> None:
        operation.task = asyncio.current_task()
        operation.turn = self.turn
        self.first_operations.setdefault(operation.task, operation)
        self.branches.enter(operation.task)
        other = self.latest.get(operation.title)
        if other is not None and other.state in (_HELD, _RUNNING, _OPEN) and other.key not in self.history.positions:
            self.check_shared_name(operation, other)
        self.latest[operation.title] = operation
        self.move(operation, _RUNNING)

    def check_shared_name(self, operation: _Operation, other: _Operation) -> None:
        if other.wakeup is not None and other.wakeup.cancelled():
            return
        if not self.in_order and other.turn != self.turn:
            raise StepError(
                f"{other.title} is used by two branches, in an order that depends on work outside steps: give each branch its own names"
            )
        if self.branches.shuffled.intersection(self.branches.path(operation.task)).difference(
            self.branches.path(other.task)
        ):
            raise StepError(
                f"{other.title} is used by two coroutines that asyncio starts in a random order: give each its own names, "
                "or pass a variable with a list of tasks from asyncio.create_task"
            )
        if other.signals and any(race.waiter.done() for race in self.branches.races_of(other.task)):
            raise StepError(
                f"an earlier wait for the {other.title} has lost a race, and would take the next value: cancel it, or use await_any"
            )

    async def until_ended(
        self, operation: _Operation, attempt: Callable[[_Operation], Awaitable[Any]]
    ) -> Tuple[Any, Optional[BaseException]]:
        while True:
            try:
                return await attempt(operation), None
            except (StepFailed, WaitTimeout) as e:
                return None, e
            except Suspended:
                self.leave_queue(operation)
                self.next_poll = 0
            await self.park(operation, _OPEN)

    def join_queue(self, operation: _Operation, failed: bool) -> None:
        """Called just before the request that records the outcome of a step."""
        self.queue[operation] = None
        if failed:
            self.failures.add(operation)

    def leave_queue(self, operation: _Operation) -> None:
        self.queue.pop(operation, None)
        self.failures.discard(operation)

    async def park(self, operation: _Operation, state: str) -> None:
        if self.branches.ended:
            raise self.steps.stop or Suspended("the run has ended")
        operation.wakeup = self.loop.create_future()
        self.move(operation, state)
        await operation.wakeup

    def on_cancel(self, operation: _Operation) -> None:
        if not self.branches.ended and self.steps.stop is None:  # otherwise the end of the run has caused it
            if operation.state == _STOPPED and not self.in_order:
                self.warn_of_repeated_timer(operation)
            self.note(operation.label)
            self.cancelled.add(operation.title)
            self.history.passed.add(operation.key)
            self.withdrawn.append(operation.key)
            self.next_poll = 0

    def on_race(self, race: _Race) -> None:
        """The order of outcomes does not show that a timer, or other work outside steps, has won a race."""
        timed_out = race.timer is not None and race.timer.when() <= self.loop.time() + 0.001
        other_work_won = timed_out or not self.in_order
        if other_work_won and not race.waiter.cancelled():
            for operation in self.operations(_HELD, _RUNNING, _OPEN, _READY):
                if race in self.branches.races_of(operation.task):
                    self.note(f"late {operation.label}")

    async def lose_race(self, operation: _Operation) -> None:
        waiters = [race.waiter for race in self.branches.races_of(operation.task)]
        if waiters:
            await asyncio.wait(waiters, timeout=self.patience(), return_when=asyncio.FIRST_COMPLETED)
            self.warn_of_repeated_timer(operation)

    def warn_of_repeated_timer(self, operation: _Operation) -> None:
        if self.loop.time() - self.active > _NOTICEABLE:
            logging.getLogger("magne_actors").warning(
                "each run waits again for the timer that has expired around %s: give the step its own timeout with "
                "current().with_timeout(seconds), or use the timeout of the wait",
                operation.title,
            )

    def note(self, entry: str) -> None:
        seconds = math.ceil(self.loop.time() - self.began)
        if entry not in self.stopped.recorded and seconds > self.patience():
            self.stopped.longest_timeout = seconds
            self.stopped.add(f"after {seconds}")
        self.stopped.add(entry)

    def patience(self) -> float:
        return max(_GRACE, self.stopped.longest_timeout)

    def move(self, operation: _Operation, state: str) -> None:
        self.states.get(operation.state, {}).pop(operation, None)
        self.states.get(state, {})[operation] = None
        operation.state = state
        self.notify()

    def notify(self) -> None:
        self.active = self.loop.time()
        self.interrupt_sleep()

    def interrupt_sleep(self) -> None:
        if not self.changed.done():
            self.changed.set_result(None)

    def operations(self, *states: str) -> List[_Operation]:
        return [operation for state in states for operation in self.states[state]]

    # These methods run beside the task.

    async def run(self, task: Awaitable[Any]) -> Tuple[Any, Optional[BaseException]]:
        """Return the task's result and its error. If the run ends in another way, set steps.stop."""
        root: asyncio.Future[Tuple[Any, Optional[BaseException]]] = self.branches.start(_outcome(task))
        root.add_done_callback(lambda _: self.notify())
        try:
            while await self.take_turn():
                pass
            # A thread has suspended all branches. Their waits that are over must not wake the job again and again.
            while isinstance(self.steps.stop, Suspended) and self.is_poll_due():
                await self.poll()
            self.steps.stop = self.steps.stop or self.reason_to_stop()
        except BaseException as e:
            self.steps.stop = e
            raise
        finally:
            self.branches.ended = True
            root.cancel()
            for operation in self.operations(_HELD, _OPEN, _READY, _STOPPED):
                operation.wakeup.cancel()
            if not root.done():
                await asyncio.wait([root])
        return (None, None) if root.cancelled() else root.result()

    def reason_to_stop(self) -> Optional[BaseException]:
        root = self.branches.root
        if root.done():
            returned = not root.cancelled() and root.result()[1] is None
            return self.check_dropped() if returned and not self.has_failed else None
        if not self.states[_OPEN]:
            label = self.operations(_STOPPED, _HELD)[0].label
            return StepError(
                f"{label} was cancelled in an earlier run, and this run waits for it: give it a new name, or use `dlq replay --retry-steps`. "
                "If an asyncio timeout has cancelled it, use current().with_timeout instead"
            )
        log = logging.getLogger("magne_actors")
        if not self.all_wait():
            log.warning(
                "the job is suspended although one of its branches is not at a step or a wait: put slow work into a step"
            )
        if self.time_left(self.operations(_OPEN)) < math.inf:
            log.warning(
                "an asyncio timeout does not run while its job is suspended: use the timeout of the wait, or a race with asleep"
            )
        return Suspended("the job is suspended until its wait is over")

    def check_dropped(self) -> Optional[StepError]:
        """Report the branches that the task has neither awaited nor cancelled, except for background listeners."""
        dropped = [o for o in self.operations(_HELD, _OPEN, _STOPPED) if o.task not in self.branches.parents]
        if any(operation.kind not in ("wait", "sleep") for operation in dropped):
            return StepError(
                "the task has returned while one of its branches still waits: await that branch, or cancel it"
            )
        for operation in dropped:
            if self.is_forgotten(operation):
                return StepError(
                    f"the task has returned, so the code after {operation.title} never runs: await that branch, or cancel it"
                )
        forgotten = [operation.title for operation in dropped if not self.is_listener(operation)]
        if forgotten:
            logging.getLogger("magne_actors").warning(
                "the task has returned, so the code after %s never runs: await that branch, or cancel it",
                forgotten[0],
            )
        return None

    def is_forgotten(self, operation: _Operation) -> bool:
        """Whether the task has started the branch of an open wait and has then returned, with no outcome in between.

        A branch that only waits for a signal may be a listener of a task that had nothing to do.
        """
        first = self.first_operations[operation.task]
        only_listens = operation is first and operation.kind == "wait"
        return first.turn >= self.outcome_turn and not only_listens

    def is_listener(self, operation: _Operation) -> bool:
        """Whether it waits for a signal, and has done so while another step or wait has ended."""
        is_repeated = operation.label != operation.title
        return operation.kind == "wait" and (operation.turn < self.outcome_turn or is_repeated)

    async def take_turn(self) -> bool:
        """Do the next thing, or wait for a change. Return whether the run continues."""
        await self.branches.settle()
        self.in_order = False
        self.turn += 1
        self.changed = self.loop.create_future()
        if self.hand_over_next() or await self.start_next():
            return True
        seconds = self.next_poll - self.loop.time() if self.may_poll() else math.inf
        if not self.states[_RUNNING] and not self.steps.unfinished:
            idle = await self.when_idle()
            if idle is None:
                return False
            seconds = min(seconds, idle)
        timer = self.loop.call_later(min(seconds, 3600), self.interrupt_sleep)
        try:
            await self.changed
        finally:
            timer.cancel()
        return True

    def is_ending(self) -> bool:
        return self.steps.stop is not None or bool(self.branches.root.done())

    def first_recorded(self) -> Optional[_Operation]:
        while self.recorded and self.recorded[0][2].state != _READY:
            heapq.heappop(self.recorded)
        return self.recorded[0][2] if self.recorded else None

    def has_caught_up(self) -> bool:
        if self.is_ending():
            return True
        return self.history.expected() is None and self.first_recorded() is None

    def pass_stopped_step(self) -> bool:
        key = self.history.expected() or ""
        if not key.startswith(f"step:{_STOPPED_STEP}#"):
            return False
        self.history.passed.add(key)
        return True

    def hand_over_next(self) -> bool:
        self.history.expected()
        # While a branch is failing, a stopped step marks when the failure was reported.
        if not self.branches.failing and self.pass_stopped_step():
            return True
        operation = self.first_recorded()
        if operation is not None:
            is_due = self.history.positions[operation.key] <= self.history.cursor or self.is_ending()
        else:
            operation = next(iter(self.queue), None)
            is_due = self.has_caught_up()
        if operation is None or operation.state != _READY or not is_due:
            return False
        self.hand_over(operation)
        return True

    def hand_over(self, operation: _Operation, moves_cursor: bool = True) -> None:
        if operation.key in self.history.positions and moves_cursor:
            self.history.cursor = self.history.positions[operation.key]
        if operation.task is not self.branches.root and operation.task not in self.branches.parents:
            self.branches.find(self.branches.root)
        self.history.passed.add(operation.key)
        if not self.branches.root.done():
            self.outcome_turn = self.turn
        self.branches.last = operation.task
        self.branches.shuffled.difference_update(self.branches.path(operation.task))
        self.in_order = True
        self.wake(operation)

    def wake(self, operation: _Operation) -> None:
        if not operation.wakeup.done():
            self.move(operation, _RUNNING)
            operation.wakeup.set_result(None)

    def startable(self) -> List[_Operation]:
        """Return the held operations that may start.

        None starts while a failure has not reached the task yet. No step starts in a gather that has failed.
        """
        if self.steps.stop is not None or self.failures:
            return []
        root = self.branches.root
        task_failed = root.done() and root.result()[1] is not None
        if task_failed:
            return []
        return [held for held in self.states[_HELD] if held.kind != "step" or not self.branches.is_failing(held.task)]

    def is_poll_due(self) -> bool:
        return self.loop.time() >= self.next_poll

    def may_poll(self) -> bool:
        """The task gets all other outcomes first, because it may then cancel a wait, which must not have taken a
        signal.
        """
        return not self.queue and not self.is_ending() and self.has_caught_up()

    async def start_next(self) -> bool:
        """Ask which waits are over, and start the new operations."""
        if not self.has_caught_up():
            return False
        polls = self.is_poll_due() and not self.is_ending()
        if polls and self.queue:  # new steps could keep the queue from ever being empty
            return False
        held = self.startable()
        polls_open_waits = polls and self.states[_OPEN]
        task_continues = held or polls_open_waits
        # Save cancellations only if the task continues. If it is about to fail, its retry may cancel nothing.
        if self.stopped.unsaved and task_continues:
            await self.stopped.save(self.steps, False)
            return True
        # A new wait may have ended before the others.
        polls = polls and all(operation.kind == "step" for operation in held)
        if polls:
            await self.poll()
            held = [] if self.stopped.unsaved else self.startable()
        for operation in held:
            self.wake(operation)
        return bool(held) or self.changed.done()

    async def poll(self) -> None:
        withdrawn = json.dumps(self.withdrawn).encode()
        self.withdrawn = []
        self.next_poll = math.inf
        response = json.loads(await self.steps.request("poll", "", False, body=withdrawn))
        self.needs_suspension = response.get("needs_suspension", False)
        if response["ended"]:
            self.next_poll = 0
            self.notify()
        elif self.states[_OPEN]:
            self.next_poll = min(self.next_poll, self.loop.time() + response["next_ms"] / 1000)
        if not response["ended"] or self.steps.stop is not None:
            return
        await self.branches.settle()  # a wait may not have got the response to its own request yet
        waits = {operation.key: operation for operation in self.states[_OPEN]}
        ended = [waits[key] for key in response["ended"] if key in waits]
        self.queue = {**dict.fromkeys(operation for operation in ended if operation.kind != "step"), **self.queue}
        for operation in ended:
            if operation.kind == "step":
                self.move(operation, _HELD)
            else:
                self.wake(operation)

    def all_wait(self) -> bool:
        channel = self.steps.ctx._channel
        futures = {operation.wakeup for operation in self.operations(_HELD, _OPEN, _READY, _STOPPED)}
        locks: List[Any] = [asyncio.Semaphore.acquire]
        if not self.has_caught_up():
            locks += [asyncio.Lock.acquire]
        has_other_jobs = channel is not None and len(channel.running) > 1
        return self.branches.all_wait_for(futures, [] if has_other_jobs else locks)

    def time_left(self, operations: List[_Operation]) -> float:
        """Return the seconds from the last change until a timeout cancels one of the operations."""
        return (
            min(self.branches.deadlines([operation.task for operation in operations]), default=math.inf) - self.active
        )

    def hand_over_urgent(self) -> bool:
        """A recorded outcome was in time, so it must not time out while it waits for its turn."""
        ready = self.operations(_READY)
        for operation, deadline in zip(ready, self.branches.deadlines([operation.task for operation in ready])):
            if deadline < self.loop.time() + 3 * _LONGEST_RECHECK:
                self.hand_over(operation, moves_cursor=False)
                return True
        return False

    def skip_timeout(self) -> bool:
        """Repeat a timeout that has expired in an earlier run, without waiting for it."""
        stopped = [operation.task for operation in self.states[_STOPPED]]
        others = [operation.task for operation in self.operations(_HELD, _OPEN, _READY)]
        return self.all_wait() and self.branches.skip_to_timeout(stopped, others)

    async def when_idle(self) -> Optional[float]:
        """Called while no step is running. Return the seconds until the next turn, or None to end the run."""
        waits = any(self.states.values()) or bool(self.branches.failing)
        if self.branches.root.done():
            return None
        if not waits:
            return math.inf
        if self.steps.stop is not None:
            return None
        quiet = self.loop.time() - self.active
        recheck = min(max(quiet, 0.001), _LONGEST_RECHECK)
        is_overdue = quiet > _GRACE and bool(self.branches.failing or self.operations(_HELD, _OPEN, _READY))
        if not self.has_caught_up():
            is_overdue = self.has_left_order = is_overdue or self.has_left_order
        if not is_overdue and not self.all_wait():
            return 0 if self.hand_over_urgent() else recheck
        if self.stop_branches() or self.pass_stopped_step():
            return 0
        repeats_timeout = self.time_left(self.operations(_STOPPED)) <= self.patience()
        if repeats_timeout and self.skip_timeout():
            return 0
        if not self.has_caught_up():
            if repeats_timeout:
                self.hand_over_urgent()
            else:
                self.leave_order()
            return recheck
        backoffs = [wait for wait in self.states[_OPEN] if wait.kind == "step"]
        # A timeout around a step begins again in the next run.
        may_retry = backoffs and self.time_left(backoffs) == math.inf
        seconds = await self.steps.until_retry(False) if may_retry else None
        if seconds is not None:
            self.next_poll = min(self.next_poll, self.loop.time() + seconds)
            return seconds
        # A loop that waits again after each timeout must not keep its worker.
        first_waits = [wait for wait in self.states[_OPEN] if wait.kind != "step" and wait.title not in self.cancelled]
        times_out = not self.needs_suspension and self.time_left(first_waits) <= _GRACE
        return recheck if repeats_timeout or times_out or self.changed.done() else None

    def stop_branches(self) -> bool:
        """Cancel the branches of the innermost gather that has failed, and return whether there was one."""
        for gather in sorted(self.branches.failing, key=lambda gather: -len(self.branches.path(gather))):
            operations = [
                operation for operation in self.operations(*self.states) if gather in self.branches.path(operation.task)
            ]
            if self.has_caught_up():  # members must not run after the task has handled the failure
                may_stop = all(operation.kind != "gather" or operation.state == _STOPPED for operation in operations)
            else:
                may_stop = all(
                    self.history.has_reached(self.stopped.recorded.get(operation.label, "")) for operation in operations
                )
            if may_stop:
                self.in_order = True
                self.branches.stop(gather)
                self.notify()
                return True
        return False

    def leave_order(self) -> None:
        """The task has not reached the next recorded outcome.

        Steps that were added to its code come first, and may lead there.
        """
        recorded = self.first_recorded()
        renamed = next((held for held in self.states[_HELD] if self.history.adopt(held)), None)
        added = next(
            (
                ready
                for ready in self.states[_READY]
                if ready in self.queue or f"added {ready.label}" in self.stopped.recorded
            ),
            None,
        )
        steps = [held for held in self.startable() if held.kind == "step"]
        if renamed is not None:
            self.wake(renamed)
        elif recorded is None:
            self.history.cursor = len(self.history.order)
        elif added is not None:
            self.stopped.add(f"added {added.label}")
            self.hand_over(added, moves_cursor=False)
        elif steps:
            for step in steps:
                self.wake(step)
        else:
            self.hand_over(recorded)
        self.interrupt_sleep()
