"""What happens to the other branches of asyncio.gather when one fails in a durable task."""

import asyncio
import sys
import unittest
from asyncio import gather
from unittest import mock

from magne_actors import Discard, JobFailed, Jobs, StepFailed, Worker, current, job
from .clock import simulate_clock

DAY = 86400


async def discard(message, delay=0):
    await asyncio.sleep(delay)
    raise Discard(message)


async def fail(name="reserve", delay=0):
    await asyncio.sleep(delay)
    await current().astep(name, discard, name)


class Case(unittest.TestCase):
    def setUp(self):
        simulate_clock(self)
        self.worker = Worker()
        self.jobs = Jobs.fake("q", worker=self.worker)
        self.calls = []
        # The job must notice by itself that all branches wait.
        grace = mock.patch("magne_actors._runtime.scheduler._GRACE", 3600)
        grace.start()
        self.addCleanup(grace.stop)

    def start(self, function, durable=True):
        id = self.jobs.send(self.worker.add(function, durable=durable))
        self.jobs.advance()
        return id

    async def step(self, name):
        await current().astep(name, self.calls.append, name)

    async def later(self, name, seconds):
        await current().asleep(f"before {name}", seconds)
        await self.step(name)

    async def refund_on_failure(self, *branches):
        try:
            await gather(*branches)
        except StepFailed:
            await self.step("refund")


class Failures(Case):
    def test_a_failure_is_reported_after_the_step_in_progress_and_no_further_step_starts(self):
        async def pack():
            await asyncio.sleep(0.03)
            self.calls.append("pack")

        async def order():
            done = []

            async def ship():
                await current().astep("pack", pack)
                done.append("pack")
                await asyncio.sleep(0.005)
                await self.step("ship")

            await self.refund_on_failure(fail(), ship())
            self.calls.append(f"saw {len(done)}")
            await current().asleep("pause", DAY)

        self.jobs.wait(self.start(order))
        self.assertEqual(self.calls, ["pack", "refund", "saw 1", "saw 1"])

    def test_a_stopped_branch_stays_stopped_when_its_signal_arrives_and_the_failure_is_replayed_late(self):
        async def ship():
            await current().await_for("ok", 7 * DAY)
            await self.step("ship")

        async def order():
            await self.refund_on_failure(fail(delay=0.03), ship())
            await current().asleep("pause", DAY)
            return await current().await_for("ok", DAY)

        id = self.start(order)
        self.assertEqual(self.calls, ["refund"])
        self.jobs.signal(id, "ok", "ada")
        self.assertEqual((self.jobs.wait(id), self.calls), ("ada", ["refund"]))

    def test_a_step_of_a_stopped_branch_is_not_retried(self):
        def ship():
            self.calls.append("ship")
            raise OSError()

        async def order():
            await self.refund_on_failure(current().astep("ship", ship), fail(delay=0.03))
            await current().asleep("pause", DAY)

        self.jobs.wait(self.start(order))
        self.assertEqual(self.calls, ["ship", "refund"])

    def test_each_round_of_a_loop_stops_its_own_branches(self):
        async def order():
            for i in range(3):
                await self.refund_on_failure(fail(delay=0.01) if i < 2 else asyncio.sleep(0), self.later("ship", 1))
                await current().asleep("pause", DAY)

        self.jobs.wait(self.start(order))
        self.assertEqual(self.calls, ["refund", "refund", "ship"])

    def test_a_failure_just_before_the_job_would_be_suspended_is_reported_in_that_run(self):
        async def fail_after(turns):
            for _ in range(turns):
                await asyncio.sleep(0)
            raise StepFailed()

        async def order(turns):
            await self.refund_on_failure(self.later("ship", DAY), fail_after(turns))

        task = self.worker.add(order, durable=True)
        for turns in range(30):
            self.jobs.send(task, turns)
        self.jobs.advance()
        self.assertEqual(self.calls, ["refund"] * 30)

    def test_of_two_failures_every_run_gets_that_of_the_first_branch(self):
        async def order():
            try:
                await gather(current().astep("first", discard, "first", 0.03), fail("second"))
            except StepFailed as e:
                self.calls.append(e.step)
            await current().asleep("pause", DAY)

        self.jobs.wait(self.start(order))
        self.assertEqual(self.calls, ["first", "first"])

    def test_nothing_is_recorded_after_a_failure_that_the_task_does_not_catch(self):
        async def order():
            await gather(fail(), self.later("ship", DAY))

        self.assertRaises(JobFailed, self.jobs.call, self.worker.add(order, durable=True))
        self.assertEqual(self.jobs.steps, ["failure reserve"])

    def test_the_results_in_a_failure_hook_have_only_the_steps_of_the_task(self):
        async def order():
            await self.refund_on_failure(fail(), self.later("ship", DAY))
            raise Discard("no")

        self.worker.on_failure("order")(lambda: self.calls.append(list(current().results())))
        self.assertRaises(JobFailed, self.jobs.call, self.worker.add(order, durable=True))
        self.assertEqual(self.calls, ["refund", ["refund"]])

    def test_a_failure_is_reported_after_the_members_that_another_branch_gathers(self):
        @self.worker.task(durable=True)
        async def member():
            await self.later("ship", DAY)

        async def order():
            await self.refund_on_failure(fail(), current().agather("g", [job(member)], 2 * DAY))

        self.jobs.wait(self.start(order))
        self.assertEqual(self.calls, ["ship", "refund"])

    def test_a_nested_gather_stops_only_its_own_branches(self):
        async def order():
            await gather(
                self.later("other", 2 * DAY),
                self.refund_on_failure(fail(), gather(self.later("ship", DAY), self.later("bill", DAY))),
            )

        self.jobs.wait(self.start(order))
        self.assertEqual(self.calls, ["refund", "other"])

    def test_a_failure_in_a_nested_gather_stops_an_outer_branch_that_has_not_begun_a_step(self):
        async def reserve():
            await gather(fail())

        async def ship():
            await asyncio.sleep(0.03)
            await self.step("ship")

        async def order():
            await self.refund_on_failure(reserve(), ship())
            await asyncio.sleep(0.06)

        self.jobs.wait(self.start(order))
        self.assertEqual(self.calls[-1], "refund")

    def test_a_stopped_branch_can_clean_up_with_steps_before_the_failure_is_reported(self):
        async def ship():
            try:
                await self.later("ship", 1)
            finally:
                await self.later("unlock", DAY)

        async def order():
            await self.refund_on_failure(fail(), gather(self.later("bill", 1), ship()))

        self.jobs.wait(self.start(order))
        self.assertEqual(self.calls, ["unlock", "refund"])

    def test_a_branch_that_stays_busy_outside_steps_is_cancelled(self):
        async def order():
            await self.refund_on_failure(fail(), asyncio.Event().wait())

        with mock.patch("magne_actors._runtime.scheduler._GRACE", 0.05):
            self.start(order)
        self.assertEqual(self.calls, ["refund"])

    def test_a_stopped_wait_is_refused_if_new_code_has_no_failure(self):
        fails = True

        async def order():
            await self.refund_on_failure(fail() if fails else asyncio.sleep(0), self.later("ship", 1))
            await current().asleep("pause", DAY)

        id = self.start(order)
        fails = False
        self.assertRaisesRegex(JobFailed, "StepError.*give it a new name", self.jobs.wait, id)

    @unittest.skipIf(sys.version_info < (3, 11), "TaskGroup is new in Python 3.11")
    def test_a_branch_that_a_task_group_has_cancelled_stays_cancelled_when_the_failure_is_replayed_late(self):
        async def order():
            try:
                async with asyncio.TaskGroup() as group:
                    group.create_task(self.later("ship", 1))
                    group.create_task(fail(delay=0.03))
            except Exception:
                await self.step("refund")
            await current().asleep("pause", DAY)

        self.jobs.wait(self.start(order))
        self.assertEqual(self.calls, ["refund"])


class Unchanged(Case):
    async def fails_at_once(self, *more):
        other = asyncio.ensure_future(asyncio.Event().wait())
        try:
            await gather(other, discard("no"), *more)
        except Discard:
            return other.cancel()  # true if it was still running

    def test_gather_without_steps_fails_at_once(self):
        async def order():
            await self.step("before")
            return await self.fails_at_once()

        self.assertIs(self.jobs.wait(self.start(order)), True)

    def test_gather_without_steps_fails_at_once_beside_a_branch_with_steps(self):
        async def order():
            return await gather(self.fails_at_once(), self.step("other"))

        with mock.patch("magne_actors._runtime.scheduler._GRACE", 0.5):
            self.assertEqual(self.jobs.wait(self.start(order)), [True, None])

    def test_gather_inside_a_step_fails_at_once(self):
        async def order():
            return await gather(current().astep("both", self.fails_at_once), self.step("other"))

        self.assertEqual(self.jobs.wait(self.start(order)), [True, None])

    def test_gather_in_a_task_that_is_not_durable_fails_at_once(self):
        async def order():
            return await self.fails_at_once(self.step("one"))

        self.assertIs(self.jobs.wait(self.start(order, durable=False)), True)

    def test_return_exceptions_stops_no_branch(self):
        async def order():
            await gather(fail(), self.later("ship", DAY), return_exceptions=True)

        self.jobs.wait(self.start(order))
        self.assertEqual(self.calls, ["ship"])

    @unittest.skipIf(sys.version_info < (3, 11), "TaskGroup is new in Python 3.11")
    def test_a_task_group_cancels_its_step_in_progress(self):
        async def order():
            try:
                async with asyncio.TaskGroup() as group:
                    group.create_task(current().astep("ship", asyncio.Event().wait))
                    group.create_task(fail())
            except Exception:
                await self.step("refund")

        self.start(order)
        self.assertEqual(self.jobs.steps, ["failure reserve", "step refund"])
