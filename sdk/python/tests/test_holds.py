"""The holds of Jobs, with scripted replies of an instance and with the fake."""

import enum
import unittest
import uuid
from datetime import datetime, timedelta, timezone

from magne_actors import Hold, Jobs, JobTimeout, Worker, current, job

from .test_schedules import done, requests
from .test_status import replying

worker = Worker(decode=True)


@worker.task(max_running=1, per="kwarg:customer")
def deliver(customer, n):
    return f"{customer}{n}"


@worker.task(durable=True, max_running=1, per="arg:0")
def nap(customer):
    current().sleep("nap", 10)
    return "awake"


@worker.task
def unlimited():
    return "ran"


class Plan(str, enum.Enum):
    PRO = "pro"


def results(jobs):
    return [d.result for d in jobs]


class Requests(unittest.TestCase):
    jobs = Jobs(queue="q")

    def test_a_key_is_sent_as_text(self):
        for key, text in ("acme", "acme"), (7, "7"), (Plan.PRO, "pro"), (uuid.UUID(int=1), str(uuid.UUID(int=1))):
            with replying(done(), done()) as publish:
                self.jobs.hold(deliver, key, "1h")
                self.jobs.release("deliver", key)
            want = [("magne.hold", {"task": "deliver", "key": text, "seconds": seconds}) for seconds in (3600, 0)]
            self.assertEqual([(r["task"], r["kwargs"]) for r in requests(publish)], want)

    def test_a_list_has_tasks_and_throttles(self):
        end = {"key": "k", "until": "2030-01-01T00:00:00.123456789Z"}
        until = datetime(2030, 1, 1, 0, 0, 0, 123456, timezone.utc)
        with replying(done(holds=[{"task": "a", **end}, {"throttle": "b", **end}])):
            self.assertEqual(self.jobs.holds(), [Hold("a", None, "k", until), Hold(None, "b", "k", until)])

    def test_mistakes_are_not_sent(self):
        keys = [(key, 1) for key in (None, True, 1.5, "", "k" * 256)]
        for key, duration in [*keys, ("k", 0), ("k", -1), ("k", "367d"), ("k", None)]:
            with self.subTest(key=key, duration=duration), replying():
                self.assertRaises((TypeError, ValueError), self.jobs.hold, deliver, key, duration)


class Fake(unittest.TestCase):
    def setUp(self):
        self.fake = Jobs.fake("q", worker=worker)

    def test_jobs_wait_in_order_until_the_release(self):
        self.fake.hold(deliver, 7, timedelta(days=1))
        ids = self.fake.send_many([job(deliver, 7, 1), job(deliver, 8, 1), job(deliver, customer="7", n=2)])
        self.assertEqual(results(self.fake.drain()), ["81"])
        self.assertEqual(self.fake.status(ids[0]).state, "waiting")
        self.assertRaisesRegex(JobTimeout, "its key is held", self.fake.wait, ids[0])
        self.assertRaises(JobTimeout, self.fake.call, deliver, 7, 3)
        self.fake.release(deliver, 7)
        self.assertEqual(results(self.fake.drain()), ["71", "72", "73"])

    def test_a_hold_ends_when_its_time_has_passed(self):
        self.fake.hold(deliver, "a", 1000)
        self.fake.hold(deliver, "a", 60)
        for customer, delay in ("a", 0), ("a", 0), ("b", 59.5), ("a", 70):
            self.fake.options(delay=delay).send(deliver, customer, len(self.fake.sent))
        self.assertEqual(self.fake.advance(59), [])
        self.assertEqual([h.key for h in self.fake.holds(deliver)], ["a"])
        self.assertEqual(results(self.fake.advance(20)), ["b2", "a0", "a1", "a3"])
        self.assertEqual(self.fake.holds(), [])

    def test_a_suspended_job_does_not_continue(self):
        id = self.fake.send(nap, "a")
        self.fake.advance(1)
        self.fake.hold(nap, "a", 60)
        self.assertEqual(self.fake.drain(), [])
        self.assertRaises(JobTimeout, self.fake.wait, id)
        self.assertEqual(results(self.fake.advance(60)), ["awake"])

    def test_a_cancelled_job_does_not_run_after_the_release(self):
        self.fake.hold(deliver, "a", 60)
        id = self.fake.send(deliver, "a", 1)
        self.fake.drain()
        self.fake.cancel(id)
        self.assertEqual(self.fake.advance(60), [])

    def test_mistakes_are_refused(self):
        self.assertRaisesRegex(ValueError, "give it per", self.fake.hold, unlimited, "a", 60)
        self.assertRaisesRegex(ValueError, "no task", self.fake.hold, "delivre", "a", 60)
        self.assertRaisesRegex(ValueError, "transaction", self.fake.within(object()).hold, deliver, "a", 60)
        self.assertEqual(self.fake.holds(), [])
