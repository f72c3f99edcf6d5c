"""Job records and the outbox, as far as they need no broker."""

import json
import sqlite3
import unittest
from datetime import date
from unittest import mock

from magne_actors import (
    RESULT,
    Failure,
    JobFailed,
    Jobs,
    JobTimeout,
    Progress,
    StoreUnavailable,
    Unknown,
    Unroutable,
    Unsent,
    Worker,
    current,
    job,
)

DAY = date(2030, 1, 2)
worker = Worker(decode=True)


@worker.task
def same(day: date) -> date:
    current().progress(50, "half")
    return day


@worker.task
def fail() -> None:
    raise OSError("disk")


def replying(*replies):
    return mock.patch.object(
        Jobs,
        "_publish",
        mock.AsyncMock(side_effect=[[json.dumps(r).encode() if isinstance(r, dict) else r] for r in replies]),
    )


def record(state, **more):
    return {"state": "done", "result": {"id": "a", "state": state, **more}}


class Requests(unittest.TestCase):
    jobs = Jobs(queue="q")
    down = {"state": "failed", "error": {"kind": "store_unavailable", "message": "disk full"}}

    def test_bad_ids_are_not_sent(self):
        for id in "a\0b", "x" * 10240, "\ud800", 17:
            for use in (
                self.jobs.status,
                self.jobs.wait,
                self.jobs.cancel,
                lambda id: self.jobs.options(id=id).send("a"),
            ):
                with replying(), self.assertRaises(ValueError) as caught:
                    use(id)
                self.assertLess(len(str(caught.exception)), 200)
        with replying():
            self.assertRaisesRegex(ValueError, "empty", self.jobs.status, "")

    def test_a_request_that_may_have_arrived_is_not_reported_as_not_sent(self):
        jobs = self.jobs.options(wait=600)
        lost = Unknown("it may have arrived")
        for use in lambda: jobs.signal("a", "paid"), lambda: jobs.cancel("a"):
            for unsent in Unsent("it was not sent"), Unroutable("it was not sent"):
                with replying(lost, lost, unsent), self.assertRaises(StoreUnavailable) as caught:
                    use()
                self.assertRegex(str(caught.exception), "may have arrived$")
                self.assertIs(caught.exception.__cause__, lost)
                with replying(unsent), self.assertRaises(StoreUnavailable) as caught:
                    use()
                self.assertIs(caught.exception.__cause__, unsent)

    def test_wait_outlasts_an_outage(self):
        with (
            mock.patch("time.sleep"),
            replying(
                self.down,
                None,
                Unknown("lost"),
                {"state": "expired"},
                record("running"),
                record("done", result="2030-01-02"),
            ),
        ):
            self.assertEqual(self.jobs.wait("a", same, timeout=600), DAY)

    def test_wait_without_a_record_names_the_setting(self) -> None:
        with replying(None, record("unknown")):
            for cause in "no instance with a job store has replied", "it has no record":
                message = f"^job a: no result within 0 s: {cause}.*`store: true`"
                self.assertRaisesRegex(JobTimeout, message, self.jobs.wait, "a", timeout=0)

    def test_an_expired_request_names_the_clocks(self) -> None:
        with replying({"state": "expired", "error": {"kind": "expired"}}, record("expired")):
            self.assertRaisesRegex(StoreUnavailable, "synchronize the clocks", self.jobs.status, "a")
            self.assertEqual(self.jobs.status("a").state, "expired")

    def test_errors(self):
        dropped = record("dropped", error={"kind": "dropped", "message": "superseded"})
        with replying(
            self.down, None, self.down, dropped, record("done", error={"kind": "result", "message": "too large"})
        ):
            self.assertRaisesRegex(StoreUnavailable, "disk full", self.jobs.status, "a")
            self.assertRaisesRegex(StoreUnavailable, "check that one is running", self.jobs.cancel, "a")
            self.assertRaisesRegex(JobTimeout, "disk full", self.jobs.wait, "a", timeout=0)
            self.assertRaisesRegex(JobFailed, "^job a: dropped: superseded$", self.jobs.wait, "a")
            self.assertRaisesRegex(JobFailed, "too large", self.jobs.wait, "a")

    def test_outbox_errors(self):
        tx = sqlite3.connect(":memory:")
        self.addCleanup(tx.close)
        self.assertRaisesRegex(sqlite3.OperationalError, "magne_outbox", self.jobs.within(tx).send, "a")
        for wrong in None, tx.cursor():
            self.assertRaisesRegex(TypeError, "pass the connection or session", self.jobs.within, wrong)


class Fake(unittest.TestCase):
    def setUp(self):
        self.jobs = Jobs.fake("q", worker=worker)

    def test_status(self):
        id = self.jobs.within(object()).send(same, DAY)
        self.assertEqual(self.jobs.status(id).state, "unknown")
        self.jobs.drain()
        status = self.jobs.status(id, same)
        self.assertEqual([status.state, status.result, status.progress], ["done", DAY, Progress(50, "half")])
        self.assertEqual(self.jobs.cancel(id).state, "done")

    def test_wait_runs_a_chain_once(self):
        id = self.jobs.chain(job(same, DAY), job(same, RESULT)).send()
        self.assertEqual([self.jobs.wait(id, same), self.jobs.status(id).step, self.jobs.drain()], [DAY, id + ".2", []])
        self.assertRaises(JobTimeout, self.jobs.wait, "never sent")

    def test_failed_and_cancelled(self):
        failing, cancelled = self.jobs.send(fail), self.jobs.send(fail)
        self.assertEqual(self.jobs.cancel(cancelled).state, "cancelled")
        self.assertRaisesRegex(JobFailed, "disk", self.jobs.wait, failing)
        self.assertRaisesRegex(JobFailed, "cancelled", self.jobs.wait, cancelled)
        self.assertEqual(
            [self.jobs.status(failing).error, self.jobs.drain()], [Failure("OSError", "disk", "max_attempts"), []]
        )
