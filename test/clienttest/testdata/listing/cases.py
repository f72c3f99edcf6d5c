"""Checks that an instance and the fake list and count the jobs of listing_test.go in the same way."""

import asyncio
import contextlib
import os
import unittest
from datetime import datetime, timedelta
from typing import Any

from magne_actors import Counts, JobFailed, Jobs, Worker

worker = Worker()


@worker.task(name="mail")
def mail(to):
    if to == "nobody":
        raise ValueError("no address")
    return "sent"


fake = Jobs.fake("mail", worker=worker)
for id, to in ("a1", "Ada"), ("a2", "nobody"), ("b3", "Bob"):
    with contextlib.suppress(JobFailed):
        fake.options(id=id).call(mail, to)
fake.options(queue="idle").send_many(mail, [("x",), ("y",)])
fake.within(object()).options(queue="idle", delay=60).send(mail, "z")  # from the outbox, it has no record

filters: Any
t = unittest.TestCase()
for jobs in fake, Jobs(os.environ["BROKER"], "mail"):
    for want, filters in [
        ("b3 a2 a1", dict(task=mail, since=timedelta(hours=1))),
        ("a2", dict(state="failed")),
        ("a1 a2", dict(id_prefix="a")),
        ("a1", dict(grep="ada")),
        ("", dict(queue="idle")),
        ("", dict(since=timedelta(hours=-1))),
        ("a1", dict(after=jobs.list(limit=2).next)),
    ]:
        page = jobs.list(**filters)
        t.assertEqual(
            ([(s.id, s.result) for s in page.jobs], page.next), ([(id, None) for id in want.split()], None), filters
        )
    t.assertIn("no address", str(asyncio.run(jobs.alist(state="failed")).jobs[0].error))
    t.assertEqual(jobs.counts(), Counts(0, 0, 0, 1))
    t.assertEqual(asyncio.run(jobs.acounts("idle")), Counts(2, 0, 0, 0))
    for filters in dict(limit=1001), dict(state="queued"), dict(since=datetime(2030, 1, 1)):
        t.assertRaises(ValueError, jobs.list, **filters)
t.assertRaisesRegex(ValueError, "no queue", jobs.counts, "missing")
if "SENDER" in os.environ:
    t.assertRaisesRegex(ValueError, "store.readers", Jobs(os.environ["SENDER"]).list)
