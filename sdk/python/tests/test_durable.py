"""Durable tasks with the fake. The five programs are those that test/combination runs under faults."""

import asyncio
import collections
import io
import os
import runpy
import sys
import traceback
import unittest
import urllib.error
from unittest import mock

from magne_actors import Discard, JobFailed, Jobs, RetryPolicy, StepFailed, Wait, WaitTimeout, Worker, current, job
from .clock import simulate_clock

PROGRAMS = runpy.run_path(
    os.path.join(
        os.path.dirname(os.path.abspath(__file__)), "..", "..", "..", "test", "combination", "testdata", "programs.py"
    )
)
DAY = 86400


class Declined(OSError):
    pass


class Case(unittest.TestCase):
    def setUp(self):
        simulate_clock(self)
        self.worker = Worker()
        self.jobs = Jobs.fake("q", worker=self.worker)
        self.calls = []
        self.attempts = collections.Counter()

    def call(self, name, failures=0, error=None):
        self.attempts[name] += 1
        if self.attempts[name] <= failures:
            raise error
        self.calls.append(name)
        return name

    def durable(self, function):
        return self.worker.add(function, durable=True)

    def waits(self, id):
        return [wait.name for wait in self.jobs.status(id).waits_for]


class Programs(Case):
    def setUp(self):
        super().setUp()
        PROGRAMS["register"](self.worker, self.call)

    def test_an_order_is_shipped_after_a_retry_and_not_refunded(self):
        self.assertEqual(self.jobs.call("purchase", 2), "shipped")
        self.assertEqual(self.calls, ["charge", "ship"])

    def test_an_order_is_refunded_when_shipping_fails_for_good(self):
        with self.assertRaisesRegex(JobFailed, "OutOfStock.*no stock"):
            self.jobs.call("purchase", 3)
        self.assertEqual(self.jobs.steps, ["step charge", "failure ship", "step refund"])

    def test_an_agent_asks_before_each_approval(self):
        id = self.jobs.send("agent", 4)
        for turn, person in (1, "ada"), (3, "bob"):
            self.jobs.advance(60)
            self.assertEqual(
                (self.calls[-1], self.jobs.status(id).waits_for), (f"notify-{turn}", (Wait("signal", "approved"),))
            )
            self.jobs.signal(id, "approved", person)
        self.assertEqual(self.jobs.wait(id), ["ada", "bob"])
        self.assertEqual([sent.task for sent in self.jobs.sent], ["agent", "notify", "notify"])

    def test_a_chat_gets_each_message_once(self):
        id = self.jobs.send("chat", [])
        for text in "abbcd":
            self.jobs.signal(id, "message", text, key=text)
        self.jobs.signal(id, "late", expires=1)
        self.jobs.signal(id, "end")
        self.assertEqual(self.jobs.wait(id), ["a", "b", "c", "d"])

    def test_a_subscription_can_be_changed_and_cancelled(self):
        id = self.jobs.send("subscription", "basic", 1, 30 * DAY)
        self.jobs.advance(65 * DAY)
        self.jobs.signal(id, "change", "pro")
        self.jobs.signal(id, "cancel")
        self.assertEqual((self.jobs.wait(id), self.calls), ("cancelled pro", ["bill-1", "bill-2", "bill-3"]))

    def test_three_approvers_are_asked_in_parallel(self):
        id = self.jobs.send("approvers", ["x", "y", "z"])
        self.jobs.advance()
        self.assertEqual((self.calls, self.waits(id)), (["ask-x", "ask-y", "ask-z"], ["x", "y", "z"]))
        self.jobs.signal(id, "z", "3")
        self.jobs.advance()
        self.assertEqual((self.calls[-1], self.waits(id)), ("thank-z", ["x", "y"]))
        self.jobs.signal(id, "x", "1")
        self.jobs.signal(id, "y", "2")
        self.assertEqual(self.jobs.wait(id), ["1", "2", "3"])


class Rules(Case):
    def test_the_fake_runs_code_outside_steps_again_after_each_wait(self):
        @self.durable
        def careless():
            self.call("outside")
            for _ in range(2):
                current().sleep("pause", DAY)

        self.jobs.call(careless)
        self.assertEqual(self.calls, ["outside"] * 3)

    def test_a_failure_has_its_class_and_message_in_every_run(self):
        @self.durable
        def pay():
            try:
                current().with_retry(RetryPolicy(discard_on=[OSError])).step(
                    "charge", self.call, "charge", 1, Declined("no funds")
                )
            except Declined as e:
                self.calls.append((isinstance(e, StepFailed), e.kind, e.step, str(e)))
            current().sleep("pause", 1)

        self.jobs.call(pay)
        self.assertEqual(self.calls, [(True, "Declined", "charge", "no funds")] * 2)

    def test_a_failure_says_that_it_lacks_the_attributes_of_its_error(self):
        @self.durable
        def fetch():
            try:
                current().with_retry(1).step(
                    "get", self.call, "get", 1, urllib.error.HTTPError("/", 404, "Not Found", {}, io.BytesIO())
                )
            except urllib.error.HTTPError as e:
                self.assertRaisesRegex(AttributeError, "read 'code' inside the step", getattr, e, "code")
                return traceback.format_exc()

        self.assertIn("HTTP Error 404", self.jobs.call(fetch))

    def test_nothing_starts_after_a_suspension_that_the_task_catches(self):
        @self.durable
        def order():
            try:
                current().with_retry(RetryPolicy(initial=60)).step("ship", self.call, "ship", 1, ValueError())
            except BaseException:
                current().step("refund", self.call, "refund")

        self.jobs.call(order)
        self.assertEqual(self.calls, ["ship"])

    def test_a_misuse_is_not_taken_for_the_failure_of_a_step(self):
        @self.durable
        def order():
            try:
                current().step("ship", object)
            except Exception:
                current().step("refund", self.call, "refund")

        with self.assertRaisesRegex(JobFailed, "StepError.*cannot be recorded"):
            self.jobs.call(order)
        self.assertEqual(self.calls, [])

    def test_a_failure_hook_reads_the_results(self):
        @self.durable
        def order():
            current().step("charge", self.call, "charge")
            raise Discard("no")

        self.worker.on_failure(order)(lambda: self.calls.append(current().results()))
        self.assertRaises(JobFailed, self.jobs.call, order)
        self.assertEqual(self.calls, ["charge", {"charge": "charge"}])

    def test_members_run_and_are_cancelled_with_their_parent(self):
        @self.durable
        def member(n):
            return 1 / n if n < 2 else current().wait_for("ok", DAY)

        @self.durable
        def parent():
            return [m.state for m in current().gather("g", [job(member, n) for n in range(3)], 60)]

        self.assertEqual(self.jobs.call(parent), ["failed", "done", "failed"])
        id = self.jobs.send(parent)
        self.jobs.advance()
        self.jobs.cancel(id)
        self.assertEqual([self.jobs.status(f"{id}/g/{n}").state for n in (1, 2, 3)], ["failed", "done", "cancelled"])

    def test_a_durable_task_cannot_be_unique(self):
        with self.assertRaisesRegex(ValueError, "cannot be unique"):
            self.worker.task(durable=True, unique="task")(lambda: None)


class Branches(Case):
    async def branch(self, name, delay):
        await asyncio.sleep(delay)
        await current().astep(name, self.call, name)
        try:
            await current().await_for(name, DAY)
        except WaitTimeout:
            pass

    def check_parallel(self, function):
        id = self.jobs.send(self.durable(function))
        # The job must notice by itself that all branches wait.
        with mock.patch("magne_actors._runtime.scheduler._GRACE", 3600):
            self.jobs.advance()
        self.assertEqual((self.calls, self.waits(id)), (["a", "b"], ["a", "b"]))
        self.assertEqual(len(self.jobs.drain()), 1)

    def test_asyncio_wait_runs_all_branches(self):
        async def both():
            await asyncio.wait(
                [asyncio.ensure_future(self.branch("a", 0)), asyncio.ensure_future(self.branch("b", 0.05))]
            )

        self.check_parallel(both)

    @unittest.skipIf(sys.version_info < (3, 11), "TaskGroup is new in Python 3.11")
    def test_a_task_group_runs_all_branches(self):
        async def both():
            async with asyncio.TaskGroup() as group:
                group.create_task(self.branch("a", 0))
                group.create_task(self.branch("b", 0.05))

        self.check_parallel(both)

    def test_the_failure_of_one_branch_ends_the_wait_of_another(self):
        async def order():
            t = current()
            try:
                await asyncio.gather(
                    t.await_for("ok", DAY), t.with_retry(1).astep("ship", self.call, "ship", 1, ValueError())
                )
            except ValueError:
                return await t.astep("refund", self.call, "refund")

        id = self.jobs.send(self.durable(order))
        self.jobs.advance()
        self.assertEqual(self.jobs.status(id).result, "refund")

    def test_waits_can_be_created_first_and_awaited_in_turn(self):
        async def in_turn():
            for wait in [current().asleep(name, 1) for name in "ab"]:
                await wait

        self.jobs.call(self.durable(in_turn))
        self.assertEqual(self.jobs.steps, ["sleep a", "sleep b"])
