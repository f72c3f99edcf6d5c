"""Checks that an instance and the fake manage schedules and holds in the same way."""

import asyncio
import os
import time
import unittest
from datetime import date, datetime, timedelta, timezone
from typing import Any

from magne_actors import Jobs, JobTimeout, Worker

worker = Worker(decode=True)
t = unittest.TestCase()


@worker.task(max_running=1, per="arg:0")
def report(customer: int, day: date = date(2030, 1, 1)) -> str:
    return f"{customer} {day.year}"


@worker.task
def unlimited() -> None:
    pass


def check_schedules(jobs: Jobs) -> None:
    made = jobs.schedule("b/report", report, cron="0 6 29 2 *", timezone="Asia/Tokyo", args=[1])
    t.assertEqual((made.state, made.queue, made.cron, made.timezone), ("active", "work", "0 6 29 2 *", "Asia/Tokyo"))
    t.assertEqual(jobs.schedule("b/report", report, cron="0 6 29 2 *", timezone="Asia/Tokyo", args=[2]), made)
    other = asyncio.run(jobs.aschedule("a/report", "report", every="1d", args=[1], enabled=False))
    t.assertEqual((other.state, other.every_seconds, other.next), ("disabled", 86400, None))
    t.assertEqual(jobs.schedules(), [other, made])
    t.assertEqual(asyncio.run(jobs.aschedules("b/")), [made])
    options: Any
    for name, options in [
        ("", {"every": 60}),
        ("a b", {"every": 60}),
        ("schedule/a", {"every": 60}),
        ("a", {"cron": "0 6 * *"}),
        ("a", {"every": 0}),
        ("a", {"every": 1.5}),
        ("a", {"every": 60, "jitter": 61}),
        ("a", {"every": 60, "timezone": "UTC"}),
        ("a", {"every": 60, "missed": "all"}),
    ]:
        t.assertRaises(ValueError, jobs.schedule, name, "report", args=[1], **options)
    jobs.unschedule("a/report")
    jobs.unschedule("a/report")
    asyncio.run(jobs.aunschedule("b/report"))
    t.assertEqual(jobs.schedules(), [])


def check_holds(jobs: Jobs) -> None:
    jobs.hold(report, 7, timedelta(days=2))
    asyncio.run(jobs.ahold(report, 7, "1d"))
    (hold,) = jobs.holds()
    t.assertEqual((hold.task, hold.throttle, hold.key), ("report", None, "7"))
    t.assertAlmostEqual(hold.until, datetime.now(timezone.utc) + timedelta(days=1), delta=timedelta(hours=1))
    t.assertEqual([len(asyncio.run(jobs.aholds(task))) for task in ("report", "unlimited")], [1, 0])
    held = jobs.send(report, 7)
    t.assertEqual(jobs.call(report, 8), "8 2030")
    t.assertRaises(JobTimeout, jobs.wait, held, timeout=0.5)
    asyncio.run(jobs.arelease(report, "7"))
    t.assertEqual(jobs.wait(held), "7 2030")
    jobs.release(report, 7)
    t.assertEqual(jobs.holds(), [])
    t.assertRaisesRegex(ValueError, "per", jobs.hold, unlimited, 7, 60)


def check_instance(jobs: Jobs) -> None:
    t.assertRaisesRegex(ValueError, "no queue", jobs.schedule, "a", report, every=60, args=[1], queue="missing")
    made = jobs.schedule("c", report, every=1, args=[9], kwargs={"day": date(2031, 1, 1)})
    assert made.next is not None
    t.assertEqual(jobs.wait(f"c/{made.next.astimezone(timezone.utc):%Y-%m-%dT%H:%M:%SZ}"), "9 2031")
    while not jobs.schedules()[0].last:
        time.sleep(0.1)
    jobs.unschedule("c")


def check_refusals(jobs: Jobs) -> None:
    t.assertRaisesRegex(ValueError, "store.readers", jobs.schedule, "a", report, every=60, args=[1])
    t.assertRaisesRegex(ValueError, "store.readers", jobs.schedules)
    t.assertRaisesRegex(ValueError, "store.readers", jobs.hold, report, 7, 60)
    t.assertRaisesRegex(ValueError, "store.readers", jobs.holds)


if __name__ == "__main__":
    real = Jobs(os.environ["BROKER"], "work").options(wait=60)
    for jobs in Jobs.fake("work", worker=worker), real:
        check_schedules(jobs)
        check_holds(jobs)
    check_instance(real)
    check_refusals(Jobs(os.environ["SENDER"], "work").options(wait=60))
