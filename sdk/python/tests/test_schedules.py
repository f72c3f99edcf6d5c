"""The schedules of Jobs, with scripted replies of an instance and with the fake."""

import asyncio
import dataclasses
import json
import unittest
from datetime import date, datetime, timedelta, timezone

from magne_actors import RESULT, Jobs, Schedule, StoreUnavailable, Worker, current

from .test_status import replying

worker = Worker(decode=True)


@dataclasses.dataclass
class Period:
    start: date


@worker.task(queue="reports")
def summary(customer: str, period: Period = Period(date(2030, 1, 1))) -> str:
    return f"{customer} {period.start.year} {current().headers.get('plan')}"


SHOWN = {"name": "a", "state": "active", "task": "summary", "queue": "reports", "every_seconds": 60, "stored": True}


def done(**result):
    return {"state": "done", "result": result}


def requests(publish):
    return [json.loads(call.args[0][0].body) for call in publish.call_args_list]


class Requests(unittest.TestCase):
    jobs = Jobs(queue="q", priorities=5)

    def test_a_change_names_the_latest_revision(self):
        with replying(done(revision="1"), done(revision="2"), done(schedule=SHOWN)) as publish:
            got = self.jobs.schedule("a", summary, every="1m", args=["acme"])
        self.assertEqual(got, Schedule("a", "active", "summary", "reports", every_seconds=60))
        sent = [(r["task"], r["kwargs"]["name"], r["kwargs"].get("revision")) for r in requests(publish)]
        self.assertEqual(sent, [("magne.schedule", "a", revision) for revision in (None, "1", "2")])

    def test_a_change_gives_up_if_the_revision_keeps_changing(self):
        with (
            replying(done(revision="1"), done(revision="2")),
            self.assertRaisesRegex(StoreUnavailable, "repeat the call"),
        ):
            self.jobs.options(wait=1e-9).unschedule("a")

    def test_the_job_is_encoded_like_one_that_is_sent(self):
        jobs = self.jobs.options(priority=2, expires=30, headers={"a": "1"})
        with replying(done(schedule=SHOWN)) as publish:
            kwargs = {"period": Period(date(2031, 2, 3))}
            asyncio.run(jobs.aschedule("a", summary, cron="@daily", args=["x"], kwargs=kwargs, headers={"b": "2"}))
        self.assertEqual(
            requests(publish)[0]["kwargs"]["definition"],
            {
                "task": "summary",
                "args": ["x"],
                "kwargs": {"period": {"start": "2031-02-03"}},
                "queue": "reports",
                "cron": "@daily",
                "missed": "once",
                "expires": 30,
                "priority": 2,
                "headers": {"a": "1", "b": "2"},
            },
        )

    def test_a_list_has_all_pages(self):
        later = {**SHOWN, "name": "b", "last": "2030-01-01T00:00:00Z", "next": "2030-01-01T09:01:00+09:00"}
        with replying(done(schedules=[SHOWN], next="a"), done(schedules=[later])) as publish:
            first, second = self.jobs.schedules("p")
        self.assertEqual([r["kwargs"] for r in requests(publish)], [{"prefix": "p"}, {"prefix": "p", "after": "a"}])
        midnight = datetime(2030, 1, 1, tzinfo=timezone.utc)
        self.assertEqual((first.next, second.last, second.next), (None, midnight, midnight + timedelta(minutes=1)))

    def test_mistakes_are_not_sent(self):
        for text, jobs, options in [
            ("either cron or every", self.jobs, {"every": None}),
            ("either cron or every", self.jobs, {"cron": "@daily"}),
            ("want a string", self.jobs, {"every": None, "cron": 5}),
            ("want a list", self.jobs, {"args": "acme"}),
            ("customer", self.jobs, {"args": [3]}),
            ("RESULT", self.jobs, {"args": [RESULT]}),
            ("0 to 5", self.jobs, {"priority": 6}),
            ("True or False", self.jobs, {"enabled": "no"}),
            ("remove the option id", self.jobs.options(id="x"), {}),
            ("remove the option delay", self.jobs.options(delay=5), {}),
        ]:
            with self.subTest(text), replying(), self.assertRaisesRegex((TypeError, ValueError), text):
                jobs.schedule("a", summary, **{"every": 60, "args": ["acme"], **options})


class Fake(unittest.TestCase):
    def test_a_job_runs_only_when_it_is_triggered(self):
        jobs = Jobs(queue="q")
        with jobs.use_fake(worker=worker) as fake:
            jobs.schedule("acme/summary", summary, every=60, args=["old"])
            jobs.options(headers={"plan": "pro"}).schedule("acme/summary", summary, every=60, args=["acme"])
            self.assertEqual(fake.advance(3600), [])
            ids = [fake.trigger("acme/summary") for _ in range(2)]
            self.assertEqual(
                [(d.id, d.queue, d.result) for d in fake.drain()], [(id, "reports", "acme 2030 pro") for id in ids]
            )
            self.assertRegex(ids[0], r"^acme/summary/\d{4}-")
            self.assertNotEqual(*ids)
            jobs.unschedule("acme/summary")
            self.assertRaisesRegex(ValueError, "no schedule", fake.trigger, "acme/summary")

    def test_the_worker_must_be_able_to_run_the_job(self):
        fake = Jobs.fake("q", worker=worker)
        self.assertRaisesRegex(ValueError, "no task", fake.schedule, "a", "sumary", every=60)
        self.assertRaisesRegex(TypeError, "customer", fake.schedule, "a", "summary", every=60)
        self.assertEqual(fake.schedules(), [])

    def test_a_transaction_is_refused(self):
        fake = Jobs.fake("q")
        tx = fake.within(object())
        self.assertRaisesRegex(ValueError, "transaction", tx.schedule, "a", "summary", every=60)
        self.assertRaisesRegex(ValueError, "transaction", tx.unschedule, "a")
        self.assertEqual(tx.schedules(), [])
