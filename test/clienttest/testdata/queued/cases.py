"""record_queued and unless_pending, on an instance and in the fake. queued_test.go passes the role as an argument."""

import asyncio
import contextlib
import dataclasses
import os
import subprocess
import sys
import threading
import unittest
import uuid
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime, timedelta, timezone
from unittest import mock

from magne_actors import (
    RESULT,
    Counts,
    Discard,
    FakeJobs,
    IdInUse,
    JobFailed,
    Jobs,
    PartlySent,
    StoreUnavailable,
    Worker,
    _recorder,
    job,
)

t = unittest.TestCase()
worker = Worker()


@worker.task
def scan(library):
    if library == "missing":
        raise Discard("no such library")
    return [library, str(uuid.uuid4())]


def client(record_queued=True):
    return Jobs(os.environ["BROKER"], "work", timeout=60, record_queued=record_queued).options(wait=60)


def command(jobs, *args):
    if not isinstance(jobs, FakeJobs):
        subprocess.run([os.environ["PROGRAM"], *args, "--socket", os.environ["SOCKET"]], check=True)


@contextlib.contextmanager
def paused(jobs):
    command(jobs, "pause", "work")
    yield
    command(jobs, "resume", "work")


def waiting(jobs, **filters):
    page = jobs.list(state="waiting", limit=1000, **filters)
    rest = waiting(jobs, **{**filters, "after": page.next}) if page.next else []
    return sorted([status.id for status in page.jobs] + rest)


def records(jobs):
    with paused(jobs):
        ids = [
            jobs.send(scan, "Zoë"),
            asyncio.run(jobs.asend(scan, library="b")),
            jobs.chain(job(scan, "c"), job(scan, RESULT)).send(),
        ]
        for status in map(jobs.status, ids):
            got = [status.state, status.task, status.queue, status.attempt, status.due]
            t.assertEqual(got, ["waiting", "scan", "work", 0, None])
        t.assertEqual(waiting(jobs, grep="Zoë"), ids[:1])
        delayed = jobs.options(delay=3600).send(scan, "d")
        t.assertGreater(jobs.status(delayed).due, datetime.now(timezone.utc) + timedelta(minutes=50))
        t.assertEqual(jobs.counts(), Counts(queued=3, running=0, waiting=4, failed=0))
        cancelled = jobs.cancel(delayed)
        t.assertEqual([cancelled.state, cancelled.task, cancelled.due], ["cancelled", "scan", None])
    for id in ids:
        jobs.wait(id)
    t.assertEqual(waiting(jobs), [])


def sent_again(jobs):
    again = jobs.options(id="again")
    t.assertRaises(JobFailed, jobs.wait, again.send(scan, "missing"))
    with paused(jobs):
        status = jobs.status(again.send(scan, "found"))
        t.assertEqual([status.state, status.error, status.attempt], ["waiting", None, 0])
    t.assertEqual(jobs.wait("again")[0], "found")
    t.assertEqual(jobs.status(again.send(scan, "found")).state, "done")


def start_list_and_cancel(jobs):
    with paused(jobs):
        for library in "films", "music", "films":
            jobs.options(id=f"scan-{library}", unless_pending=True).send(scan, library)
        pending = waiting(jobs, task=scan)
        t.assertEqual(pending, ["scan-films", "scan-music"])
        t.assertEqual([jobs.cancel(id).state for id in pending], ["cancelled"] * 2)
        t.assertEqual(waiting(jobs), [])


def ten_senders(jobs):
    sender = jobs.options(id="shared", unless_pending=True)
    together = threading.Barrier(10)

    def send(n):
        together.wait()
        return asyncio.run(sender.asend(scan, n)) if n % 2 else sender.send(scan, n)

    for numbers in range(10), range(10, 20):
        with ThreadPoolExecutor(10) as threads:
            with paused(jobs):
                ids = list(threads.map(send, numbers))
            results = list(threads.map(jobs.wait, ids))
        t.assertIn(results[0][0], numbers)
        t.assertEqual(results, [jobs.status("shared").result] * 10)


def first_job_wins(jobs):
    sender = jobs.options(id="failing", unless_pending=True)
    with paused(jobs):
        jobs.cancel(sender.send(scan, "cancelled"))
        sender.send(scan, "missing")
        sender.send(scan, "found")
        t.assertEqual(waiting(jobs, grep="missing"), ["failing"])
    t.assertRaisesRegex(JobFailed, "no such library", jobs.wait, "failing")


def batches(jobs):
    command(jobs, "pause", "bulk")
    bulk = jobs.options(queue="bulk")
    small = bulk.send_many(job(scan, n).options(id=f"é-{n}") for n in range(1100))
    large = asyncio.run(bulk.asend_many(scan, [("x" + "😀" * 5000,), ('"\0' * 5000,)] * 100))
    t.assertEqual(waiting(bulk), sorted(small + large))
    t.assertEqual(waiting(bulk, grep="x😀"), sorted(large[::2]))


def ids_in_use(jobs: Jobs) -> None:
    report = jobs.options(id="report")
    long = jobs.options(id="long")
    with paused(jobs):
        report.send(scan, {"month": "jan", "year": 2027})
        report.send(scan, {"year": 2027, "month": "jan"})
        t.assertRaisesRegex(IdInUse, "other arguments", report.send, scan, "feb")
        long.send(scan, {"text": "я" * 3000, "year": 2027})
        long.send(scan, {"year": 2027, "text": "я" * 3000})
        t.assertRaisesRegex(IdInUse, "other arguments", long.send, scan, {"text": "я" * 3000, "year": 2028})
    t.assertEqual(jobs.wait("report")[0]["month"], "jan")
    jobs.wait("long")
    report.send(scan, {"month": "jan", "year": 2027})
    with t.assertRaises(PartlySent) as raised:
        jobs.send_many([job(scan, "feb").options(id="report"), job(scan, "feb").options(id="report-2")])
    t.assertEqual([type(result) for result in raised.exception.results], [IdInUse, str])
    t.assertEqual(jobs.wait("report-2")[0], "feb")

    delayed = jobs.options(delay=3600).send(scan, "reminder")
    t.assertEqual(waiting(jobs, grep="reminder"), [delayed])
    jobs.cancel(delayed)
    t.assertRaisesRegex(IdInUse, "cancelled", jobs.options(id=delayed).send, scan, "reminder")

    chain = jobs.options(id="chain").chain(job(scan, "found"), job(scan, "missing"))
    t.assertRaises(JobFailed, jobs.wait, chain.send())
    t.assertRaisesRegex(IdInUse, "step chain.2", chain.send)


def after_expiry(jobs: Jobs) -> None:
    with paused(jobs):
        jobs.options(id="expiring", expires=0.001).send(scan, "expired")
        for _ in range(1000):  # the expiry in the record can be a moment later than that of the message
            with contextlib.suppress(IdInUse):
                jobs.options(id="expiring").send(scan, "next")
                break
    t.assertEqual(jobs.wait("expiring")[0], "next")


def running():
    _recorder._WAIT = _recorder._SHORT_WAIT = 60  # a busy machine may need more than 2 s
    for jobs in Jobs.fake("work", record_queued=True, worker=worker).options(wait=60), client():
        for case in records, start_list_and_cancel, ten_senders, first_job_wins, batches:
            case(jobs)
    by_default = client(record_queued=False)
    for sender in Jobs.fake("work", worker=worker).options(wait=60), by_default:
        ids_in_use(sender)
        sent_again(sender)
    after_expiry(by_default)
    for n in 1, 2:
        by_default.options(queue="unrecorded", id="repeated").send(scan, n)
    t.assertEqual(jobs.status(jobs.options(queue="unrecorded").send(scan, 1)).state, "unknown")
    return "store: true"


def stopped():
    # A busy broker may need more than 2 s to accept a request. The wait for the reply stays short.
    request = _recorder._request
    mock.patch.object(_recorder, "_request", lambda *args: dataclasses.replace(request(*args), timeout=60)).start()
    jobs = client().options(delay=3600)
    jobs.send(scan, "offline")
    jobs.options(id="late").send(scan, "offline")
    asyncio.run(jobs.asend(scan, "offline"))
    t.assertRaises(StoreUnavailable, client().options(id="a", unless_pending=True, wait=0.1).send, scan, 1)
    return "record_queued has failed"


if sys.argv[1] == "worker":
    worker.run()
else:
    with t.assertLogs("magne_actors") as logs:
        warning = running() if sys.argv[1] == "running" else stopped()
    t.assertEqual([warning in line for line in logs.output], [True], logs.output)
