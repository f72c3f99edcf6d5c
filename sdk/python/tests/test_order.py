"""The constructs of asyncio, and code changes, for which sdk/testdata/durable.json has no operation."""

import asyncio
import contextlib
import sys
import threading
import unittest
from typing import Any
from unittest import mock

from magne_actors import JobFailed, Retry, StepFailed, WaitTimeout, current, job
from .test_branches import DAY, Case, discard


async def first(*branches, cancel=True):
    tasks = [asyncio.ensure_future(branch) for branch in branches]
    done, pending = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    for task in pending if cancel else []:
        task.cancel()
    return tasks.index(done.pop())


class Order(Case):
    def finish(self, function):
        """Run a task that ends with a sleep, so that all its code runs once more."""

        async def task():
            result = await function(current())
            await current().asleep("end", DAY)
            return result

        return self.jobs.call(self.worker.add(task, durable=True))

    def test_as_completed_has_the_same_order_in_every_run(self):
        async def delayed(n):
            await current().asleep("delay", n)
            return n

        async def order(t):
            tasks = [asyncio.ensure_future(delayed(n)) for n in (3, 1, 2)]
            for branch in asyncio.as_completed(tasks):
                await t.astep("save", self.calls.append, await branch)

        self.finish(order)
        self.assertEqual(self.calls, [1, 2, 3])

    def test_as_completed_of_steps_that_share_a_name_runs_each_once(self):
        def fetch(n):
            self.calls.append(n)
            if n % 2 and self.calls.count(n) == 1:
                raise Retry(after=DAY)
            return n

        async def order(t):
            return sorted(
                [await step for step in asyncio.as_completed([t.astep("fetch", fetch, n) for n in range(20)])]
            )

        self.assertEqual((self.finish(order), len(self.calls)), (list(range(20)), 30))

    def test_as_completed_of_coroutines_that_begin_with_a_shared_name_is_refused(self):
        async def order(t):
            for branch in asyncio.as_completed([self.step("fetch") for _ in range(2)]):
                await branch

        self.assertRaisesRegex(JobFailed, "StepError.*random order", self.finish, order)

    def test_a_step_that_a_timeout_has_cancelled_does_not_run_again(self):
        async def ship():
            self.calls.append("ship")
            await asyncio.Event().wait()

        async def order(t):
            with contextlib.suppress(WaitTimeout):
                await t.await_for("ok", 1)
            try:
                await asyncio.wait_for(t.astep("ship", ship), 0.2)
            except asyncio.TimeoutError:
                await self.step("refund")

        self.finish(order)
        self.assertLessEqual(self.calls.count("ship"), 1)
        self.assertEqual(self.calls[-1], "refund")

    def test_a_short_timeout_around_a_wait_expires_in_every_run(self):
        async def order(t):
            try:
                await asyncio.wait_for(t.await_for("ok", DAY), 0.02)
            except asyncio.TimeoutError as e:
                self.calls.append(isinstance(e, WaitTimeout))

        self.finish(order)
        self.assertEqual(self.calls, [False, False])

    def test_a_short_timeout_does_not_keep_members_unsent(self):
        self.worker.task(name="member")(lambda: 1)

        async def order(t):
            return (await asyncio.wait_for(t.agather("g", [job("member")], DAY), 60))[0].result

        with self.assertLogs("magne_actors"):
            self.assertEqual(self.finish(order), 1)

    @unittest.skipIf(sys.version_info < (3, 11), "TaskGroup is new in Python 3.11")
    def test_what_the_suspension_of_a_thread_has_cancelled_runs_in_the_next_run(self):
        async def order(t):
            async def step():
                await (asyncio.sleep(0) if self.calls else asyncio.Event().wait())

            try:
                async with asyncio.TaskGroup() as group:
                    group.create_task(t.astep("step", step))
                    group.create_task(asyncio.to_thread(t.sleep, "z", 1))
            finally:
                self.calls.append("run")

        self.finish(order)
        self.assertIn("step step", self.jobs.steps)

    def test_a_long_timeout_around_a_wait_is_reported(self):
        with self.assertLogs("magne_actors") as logs:
            self.finish(lambda t: asyncio.wait_for(t.asleep("z", 1), DAY))
        self.assertIn("does not run while its job is suspended", logs.output[0])

    def test_a_step_that_was_late_for_asyncio_wait_is_late_in_every_run(self):
        async def order(t):
            go = asyncio.Event()
            step = asyncio.ensure_future(t.astep("slow", go.wait))
            self.calls.append(len((await asyncio.wait([step], timeout=0.02))[1]))
            go.set()
            await step

        self.finish(order)
        self.assertEqual(self.calls, [1, 1])

    @unittest.skipIf(sys.version_info < (3, 11), "TaskGroup is new in Python 3.11")
    def test_a_branch_that_an_error_outside_steps_has_cancelled_stays_cancelled(self):
        async def check():
            await asyncio.sleep(0.02)
            raise ValueError()

        async def order(t):
            try:
                async with asyncio.TaskGroup() as group:
                    group.create_task(self.later("ship", 1))
                    group.create_task(check())
            except Exception:
                await self.step("refund")

        self.finish(order)
        self.assertEqual(self.calls, ["refund"])

    def test_branches_under_a_semaphore_are_suspended_at_once(self):
        async def order(t):
            semaphore = asyncio.Semaphore(2)

            async def branch(name):
                async with semaphore:
                    await self.later(name, 1)

            await asyncio.gather(*map(branch, "abcd"))

        self.finish(order)
        self.assertEqual(self.calls, list("abcd"))

    def test_a_semaphore_that_a_timer_releases_does_not_suspend_its_branches(self):
        async def order():
            semaphore = asyncio.Semaphore()

            async def branch(name):
                await semaphore.acquire()
                asyncio.get_running_loop().call_later(0.02, semaphore.release)
                await self.step(name)
                await current().asleep(name, DAY)

            await asyncio.gather(*map(branch, "abc"))

        self.start(order)
        self.assertEqual(self.calls, list("abc"))

    def test_a_task_that_fails_outside_steps_records_no_cancellation(self):
        async def order():
            try:
                await asyncio.gather(self.later("ship", DAY), discard("no", 0.01))
            finally:
                await asyncio.sleep(0.01)

        self.assertRaises(JobFailed, self.jobs.call, self.worker.add(order, durable=True))
        self.assertEqual([job.start["order"] for job in self.jobs._durable.values()], [[]])

    def test_the_loser_of_a_race_keeps_its_signal_for_the_next_wait(self):
        async def order():
            t = current()
            await t.asleep("start", 1)
            winner = await first(t.await_for("a", DAY), t.await_for("b", DAY))
            return winner, await t.await_for("a", DAY)

        id = self.start(order)
        self.jobs.signal(id, "b")
        self.jobs.advance(0.5)
        self.jobs.signal(id, "a", "kept")
        self.assertEqual(self.jobs.wait(id), [1, "kept"])

    def test_a_loser_that_would_take_the_next_signal_is_refused(self):
        async def order(t):
            for _ in range(2):
                await first(t.await_for("ok", DAY), t.asleep("z", 1), cancel=False)

        self.assertRaisesRegex(JobFailed, "StepError.*has lost a race", self.finish, order)

    def test_a_shared_name_after_work_outside_steps_is_refused(self):
        async def branch(delay):
            await asyncio.sleep(delay)
            await current().asleep("z", 1)

        self.assertRaisesRegex(
            JobFailed, "StepError.*its own names", self.finish, lambda t: asyncio.gather(branch(0), branch(0.3))
        )

    def test_a_step_that_is_added_to_the_winner_of_a_race_does_not_change_the_winner(self):
        async def winner():
            if self.calls:
                await self.step("added")
            await current().astep("a", int)

        async def order(t):
            self.calls.append(await first(winner(), t.astep("b", int), cancel=False))
            await t.asleep("z", 1)

        self.finish(order)
        self.assertEqual(self.calls, [0, "added", 0, 0])

    def test_a_task_can_ask_whether_a_step_is_recorded(self):
        async def order(t):
            self.calls.append(t.is_recorded("old"))
            await self.step("old")

        self.finish(order)
        self.assertEqual(self.calls, [False, "old", True])

    def test_a_later_run_does_not_wait_for_an_expired_timeout_and_nested_ones_keep_their_order(self):
        async def hang(seconds):
            loop = asyncio.get_running_loop()
            now = loop.time
            loop.time = lambda: now() + seconds
            await asyncio.Event().wait()

        async def ask(t):
            for seconds in (1800, 1200):
                with contextlib.suppress(asyncio.TimeoutError):
                    await asyncio.wait_for(t.astep("ask", hang, seconds), 1800)

        async def order(t):
            try:
                await asyncio.wait_for(ask(t), 3000)
            except asyncio.TimeoutError:
                self.calls.append("outer")

        self.finish(order)
        self.assertEqual(self.calls, ["outer", "outer"])

    def test_a_timer_that_each_run_waits_for_is_reported(self):
        async def order(t):
            step = asyncio.ensure_future(t.astep("slower", asyncio.Event().wait))
            for _ in range(100):  # the timer must not expire while the scheduler lets the branches settle
                await asyncio.sleep(0)
            await asyncio.sleep(0.02)
            step.cancel()

        with mock.patch("magne_actors._runtime.scheduler._NOTICEABLE", -1), self.assertLogs("magne_actors") as logs:
            self.finish(order)
        self.assertIn("with_timeout", logs.output[0])

    def test_the_timeout_of_a_step_applies_to_a_plain_function_in_an_async_task(self):
        end = threading.Event()
        self.addCleanup(end.set)

        async def order(t):
            try:
                await t.with_timeout(0.01).with_retry(2).astep("ask", end.wait)
            except TimeoutError as e:
                self.calls.append(isinstance(e, StepFailed))
            self.assertRaises(ValueError, t.with_timeout, 0)
            return await t.with_timeout(DAY).astep("quick", lambda: asyncio.sleep(0, "ok"))

        self.assertEqual((self.finish(order), self.calls), ("ok", [True, True]))

    def test_a_function_that_returns_when_its_timeout_cancels_it_has_failed(self):
        async def ask():
            with contextlib.suppress(asyncio.CancelledError):
                await asyncio.Event().wait()
            return "half"

        async def order(t):
            with contextlib.suppress(TimeoutError):
                return await t.with_timeout(0.01).with_retry(1).astep("ask", ask)

        self.assertEqual((self.finish(order), self.jobs.steps), (None, ["failure ask", "sleep end"]))

    def test_a_wait_for_a_signal_that_begins_just_before_the_return_is_reported(self):
        async def grant(user):
            await current().await_for(f"ok {user}", DAY)
            await self.step(f"grant {user}")

        async def order():
            await self.step("load")
            for user in "ann", "bob":
                asyncio.ensure_future(grant(user))

        with self.assertLogs("magne_actors") as logs:
            self.start(order)
        self.assertIn("the code after signal 'ok ann' never runs", logs.output[0])

    def test_a_listener_that_waits_again_is_not_reported_at_the_return(self):
        async def listen(heard):
            while True:
                await current().await_for("ok", DAY)
                heard.set()

        async def order():
            heard = asyncio.Event()
            asyncio.ensure_future(listen(heard))
            await heard.wait()

        with mock.patch("magne_actors._runtime.scheduler._GRACE", 0):
            id = self.start(order)
        self.jobs.signal(id, "ok")
        with mock.patch("logging.Logger.warning") as warning:
            self.jobs.wait(id)
        warning.assert_not_called()

    def test_a_step_that_a_background_handler_reaches_after_the_return_is_refused(self):
        async def handle(validating):
            await current().astep("validate", validating.set)
            await self.step("update")

        async def order():
            validating = asyncio.Event()
            asyncio.ensure_future(handle(validating))
            await validating.wait()

        self.assertRaisesRegex(JobFailed, "the task has returned", self.jobs.call, self.worker.add(order, durable=True))

    def test_a_cancelled_step_with_a_timeout_cleans_up_before_the_task_continues(self):
        async def ship(branch):
            branch.cancel()
            try:
                await asyncio.Event().wait()
            finally:
                for _ in range(100):
                    await asyncio.sleep(0)
                self.calls.append("cleanup")

        async def order():
            with contextlib.suppress(asyncio.CancelledError):
                await current().with_timeout(DAY).astep("ship", ship, asyncio.current_task())
            self.calls.append("refund")

        self.start(order)
        self.assertEqual(self.calls, ["cleanup", "refund"])

    def test_a_task_runs_with_an_eager_task_factory_where_python_has_one(self):
        async def order():
            await self.step("first")
            await asyncio.gather(self.later("b", 2), self.later("a", 1))

        async def call():
            asyncio.get_running_loop().set_task_factory(getattr(asyncio, "eager_task_factory", None))
            await self.jobs.acall(self.worker.add(order, durable=True))

        asyncio.run(call())
        self.assertEqual(self.calls, ["first", "a", "b"])

    def test_a_task_cannot_return_while_a_background_step_waits_for_its_retry(self):
        def later():
            raise Retry(after=2 * DAY)

        async def order(t):
            asyncio.ensure_future(t.astep("mail", later))

        self.assertRaisesRegex(JobFailed, "still waits", self.finish, order)

    def test_a_forgotten_sleep_but_no_listener_is_reported_when_the_task_returns(self):
        async def order():
            t = current()
            await first(t.asleep("loser", DAY), t.astep("winner", int), cancel=False)
            asyncio.ensure_future(t.await_for("stop", DAY))
            deadline = asyncio.ensure_future(t.asleep("deadline", DAY))
            asyncio.ensure_future(t.asleep("reminder", DAY))
            await self.step("ship")
            deadline.cancel()

        with self.assertLogs("magne_actors") as logs:
            self.jobs.call(self.worker.add(order, durable=True))
        self.assertEqual(["reminder" in line for line in logs.output], [True])

    def test_a_test_can_mock_the_sleep_of_asyncio(self):
        with (
            mock.patch("asyncio.sleep", mock.AsyncMock()),
            mock.patch("magne_actors._runtime.asyncio_check._checked_loops", set()),
        ):
            self.assertEqual(self.finish(lambda t: t.astep("count", lambda: 7)), 7)

    def test_no_task_runs_if_a_private_part_of_asyncio_has_changed(self):
        async def order():
            await self.step("ship")

        task = self.worker.add(order, durable=True)
        for change in (
            mock.patch.object(asyncio.tasks, "_GatheringFuture", None),
            mock.patch("magne_actors._runtime.branches._COMBINATORS", ()),
            mock.patch("magne_actors._runtime.branches._reports_to", lambda *_: False),
        ):
            with change, mock.patch("magne_actors._runtime.asyncio_check._checked_loops", set()):
                self.assertRaisesRegex(JobFailed, "cannot follow asyncio", self.jobs.call, task)
        self.assertEqual(self.calls, [])

    def test_the_failure_hook_of_a_cancelled_job_runs_once(self):
        async def order():
            await current().astep("charge", int)
            await current().asleep("z", DAY)

        self.worker.on_failure("order")(lambda: self.calls.append((current().failure.reason, current().results())))
        id = self.start(order)
        self.jobs.cancel(id)
        self.jobs.cancel(id)
        self.jobs.drain()
        self.assertEqual(self.calls, [("cancelled", {"charge": 0})])

    def pay(self, *runs: str) -> None:
        items = iter(runs)

        def order() -> None:
            for item in next(items):
                current().step("pay", self.calls.append, item)
                current().sleep("z", 1)

        self.jobs.wait(self.start(order))

    def test_a_loop_whose_order_has_changed_fails_before_it_repeats_a_step(self) -> None:
        with self.assertRaisesRegex(JobFailed, "sort the items.*random"):
            self.pay("ab", "ba", "ba")
        self.assertEqual(self.calls, ["a"])

    def test_arguments_that_differ_in_each_run_are_allowed(self) -> None:
        self.pay("ab", "cd", "ef")
        self.assertEqual(self.calls, ["a", "d"])

    def test_a_branch_that_the_task_has_forgotten_to_await_fails_the_job(self) -> None:
        async def sleeps() -> None:
            await self.later("ship", 1)

        async def charges_and_waits() -> None:
            await self.step("charge")
            await current().await_for("packed", DAY)

        for branch in sleeps, charges_and_waits:

            async def order(branch: Any = branch) -> None:
                asyncio.ensure_future(branch())
                await asyncio.sleep(0)

            self.worker.add(order, branch.__name__, durable=True)
            with self.subTest(branch.__name__), self.assertRaisesRegex(JobFailed, "await that branch"):
                self.jobs.call(branch.__name__)

    def test_a_loop_of_reminders_may_end_with_its_task(self) -> None:
        async def remind() -> None:
            while True:
                await self.later("remind", DAY)

        async def order() -> None:
            asyncio.ensure_future(remind())
            await current().await_for("ok", 7 * DAY)
            await self.step("ship")

        id = self.start(order)
        self.jobs.advance(1.5 * DAY)
        self.jobs.signal(id, "ok")
        with self.assertLogs("magne_actors"):
            self.jobs.wait(id)
        self.assertEqual(self.calls, ["remind", "ship"])
