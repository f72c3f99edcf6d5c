"""Uses the job store, the outbox and django.tasks of the instance that TestPythonStore has started."""

import asyncio
import contextlib
import datetime
import importlib
import os
import socket
import sqlite3
import subprocess
import time
import unittest
from unittest import mock

import aiosqlite
import asyncpg
import psycopg
import sqlalchemy
import sqlalchemy.ext.asyncio
import sqlalchemy.orm
from asgiref.sync import sync_to_async
from django.conf import settings
from django.db import connection, connections, transaction
from django.tasks import default_task_backend
from django.tasks.exceptions import InvalidTask, TaskResultDoesNotExist, TaskResultMismatch
from django.utils import timezone
from opentelemetry import trace
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter
from store_tasks import Refusal, Report, add, approval, describe, echo, endless, jobs, refuse, report, signals_of

from magne_actors import RESULT, JobFailed, Jobs, JobTimeout, Progress, StoreUnavailable, Unroutable, _recorder, job

DAY = datetime.date(2030, 1, 2)
SPANS, provider = InMemorySpanExporter(), TracerProvider()
provider.add_span_processor(SimpleSpanProcessor(SPANS))
trace.set_tracer_provider(provider)
closed_port = socket.socket()
closed_port.bind(("127.0.0.1", 0))
offline = Jobs(f"amqp://127.0.0.1:{closed_port.getsockname()[1]}/", queue="default", timeout=0.1, priorities=4)


def until(condition):
    deadline = time.monotonic() + 120
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.05)


class Records(unittest.IsolatedAsyncioTestCase):
    async def test_result(self):
        id = jobs.send(report, DAY)
        self.assertEqual([jobs.wait(id, report), await jobs.await_result(id)], [Report(DAY), {"day": "2030-01-02"}])
        status = await jobs.astatus(id, report)
        self.assertEqual([status.state, status.finished, status.result, status.attempt], ["done", True, Report(DAY), 1])
        self.assertLessEqual(status.started, status.updated)
        self.assertEqual(await jobs.acancel(id), jobs.status(id))

    def test_replace(self):
        jobs.options(id="reminder", delay=3600).send(echo, "first")
        jobs.cancel("reminder")
        for value in "second", "third":
            jobs.options(id="reminder", replace=True, headers={"tenant": "acme"}).send(echo, value)
            result, headers = jobs.wait("reminder")
            self.assertEqual([result, headers["tenant"], headers.get("x-magne-revision")], [value, "acme", None])

    def test_progress_and_cancel(self):
        id = jobs.send(endless)
        until(lambda: jobs.status(id).progress == Progress(40, "page 4"))
        self.assertRaises(JobTimeout, jobs.wait, id, timeout=0.1)
        self.assertTrue(jobs.cancel(id).cancel_requested)
        self.assertRaisesRegex(JobFailed, "cancelled", jobs.wait, id)

    def test_signals(self):
        value, first, second = Report(datetime.date(2030, 1, 2)), jobs.send(approval), jobs.send(approval)
        until(lambda: jobs.status(first).due)
        jobs.signal(first, "approved", value, key="first", expires=3600)
        asyncio.run(jobs.asignal(second, "approved", value))
        self.assertEqual([jobs.wait(id, approval) for id in (first, second)], [value, value])
        self.assertRaisesRegex(ValueError, "1 to 100 bytes", jobs.signal, first, "")

    def test_id_is_an_idempotency_key(self):
        first = jobs.options(id="once", headers={"n": "1"}).call(echo, 1)
        self.assertEqual(jobs.options(id="once", headers={"n": "2"}).call(echo, 1), first)
        with self.assertRaises(JobFailed) as reused:
            jobs.options(id="once").call(echo, 2)
        self.assertEqual(reused.exception.reason, "id_reused")
        self.assertEqual(jobs.status("once", report).error.kind, "TypeError")

    def test_status_has_the_failed_attempts(self):
        id = jobs.send("no_such_task")
        self.assertRaises(JobFailed, jobs.wait, id)
        (failure,) = jobs.status(id).failures
        self.assertEqual([failure.attempt, type(failure.started), failure.seconds > 0], [1, datetime.datetime, True])
        self.assertIn("no_such_task", failure.message)

    def test_no_record(self):
        self.assertEqual(jobs.status("never sent").state, "unknown")
        self.assertRaisesRegex(StoreUnavailable, "cannot reach", offline.wait, "a")
        self.assertRaisesRegex(
            StoreUnavailable, "add `store: {}`", Jobs(os.environ["NO_STORE_URL"], timeout=60).wait, "a"
        )


class Outbox(unittest.IsolatedAsyncioTestCase):
    """Each test rolls one job back and commits another, without a reachable broker."""

    def setUp(self):
        self.ids = []

    def send(self, tx):
        self.ids.append(offline.within(tx).send(report, DAY))

    async def asend(self, tx):
        self.ids.append(await offline.within(tx).asend(report, DAY))

    def tearDown(self):
        for id in self.ids[1::2]:
            self.assertEqual(jobs.wait(id, report), Report(DAY))
        for id in self.ids[::2]:
            self.assertEqual(jobs.status(id).state, "unknown")

    def roll_back_and_commit(self, tx):
        with contextlib.closing(tx):
            for end in tx.rollback, tx.commit:
                self.send(tx)
                end()

    async def aroll_back_and_commit(self, tx):
        self.assertRaisesRegex(TypeError, "is async", self.send, tx)
        for end in tx.rollback, tx.commit:
            await self.asend(tx)
            await end()
        await tx.close()

    def test_django(self):
        for alias, tx in (
            ("default", "default"),
            ("default", connection),
            ("postgres", "postgres"),
            ("postgres", connections["postgres"]),
        ):
            for rollback in True, False:
                with transaction.atomic(alias):
                    self.send(tx)
                    transaction.set_rollback(rollback, alias)

    async def test_django_async(self):
        for error in (ValueError, ValueError(), None), (None, None, None):
            atomic = transaction.atomic("postgres")
            await sync_to_async(atomic.__enter__)()
            await self.asend(connections["postgres"])
            await sync_to_async(atomic.__exit__)(*error)

    async def test_drivers(self):
        self.roll_back_and_commit(sqlite3.connect(settings.SQLITE, timeout=60))
        self.roll_back_and_commit(psycopg.connect(settings.POSTGRES))
        await self.aroll_back_and_commit(await aiosqlite.connect(settings.SQLITE, timeout=60))
        await self.aroll_back_and_commit(await psycopg.AsyncConnection.connect(settings.POSTGRES))
        async with asyncpg.create_pool(settings.POSTGRES, min_size=1) as pool, pool.acquire() as tx:
            self.assertRaisesRegex(TypeError, "cannot use asyncpg.Pool", offline.within, pool)
            for end in "ROLLBACK", "COMMIT":
                await tx.execute("BEGIN")
                await self.asend(tx)
                await tx.execute(end)

    async def test_sqlalchemy(self):
        postgres, sqlite = (
            settings.POSTGRES.replace("postgres:", "postgresql+psycopg:", 1),
            f":///{settings.SQLITE}?timeout=60",
        )
        for url, async_url in (postgres, postgres), ("sqlite" + sqlite, "sqlite+aiosqlite" + sqlite):
            engine = sqlalchemy.create_engine(url, poolclass=sqlalchemy.NullPool)
            self.assertRaises(TypeError, offline.within, engine)
            for tx in (
                engine.connect(),
                sqlalchemy.orm.Session(engine),
                sqlalchemy.orm.scoped_session(sqlalchemy.orm.sessionmaker(engine)),
            ):
                self.roll_back_and_commit(tx)
            async_engine = sqlalchemy.ext.asyncio.create_async_engine(async_url, poolclass=sqlalchemy.NullPool)
            await self.aroll_back_and_commit(await async_engine.connect())
            await self.aroll_back_and_commit(sqlalchemy.ext.asyncio.AsyncSession(async_engine))

    def test_options_chains_and_batches(self):
        text, at = "'%s ? :job $1 \0 é", timezone.now() + datetime.timedelta(seconds=0.3)
        with psycopg.connect(settings.POSTGRES) as tx:
            outbox = offline.within(tx)
            chain = outbox.chain(job(report, DAY), job(echo, RESULT).options(queue="other")).send()
            batch = outbox.options(delay=0.1, expires=600, priority=3, headers={"tenant": "acme"}).send_many(
                echo, [(text,), (2,)]
            )
            later = outbox.options(at=at).send(echo, 3)
            self.assertRaisesRegex(ValueError, "before the commit", outbox.call, echo, 1)
        self.assertEqual([jobs.wait(id)[0] for id in (chain, *batch, later)], [{"day": "2030-01-02"}, text, 2, 3])
        self.assertEqual(jobs.wait(batch[1])[1]["tenant"], "acme")
        self.assertGreaterEqual(jobs.status(later).started, at - datetime.timedelta(milliseconds=2))

    def test_migration_equals_the_schema(self):
        schemas = importlib.import_module("magne_actors.django.migrations.0001_outbox").SCHEMAS
        for vendor, dialect in ("postgresql", "postgres"), ("sqlite", "sqlite"):
            printed = subprocess.check_output([os.environ["PROGRAM"], "outbox", "schema", dialect], text=True)
            self.assertEqual(printed.count("CREATE"), schemas[vendor].count("CREATE"))
            for statement in schemas[vendor].split(";\n"):
                self.assertIn(statement, printed)


class Tracing(unittest.TestCase):
    def test_send_spans(self):
        with (
            trace.get_tracer("app").start_as_current_span("request") as request,
            psycopg.connect(settings.POSTGRES) as tx,
        ):
            ids = [
                jobs.send(echo, 1),
                asyncio.run(jobs.asend(echo, 2)),
                *jobs.send_many(echo, [(3,), (4,)]),
                offline.within(tx).send(echo, 5),
            ]
            self.assertRaises(Unroutable, jobs.options(queue="missing", id="lost").send, echo, 6)
        spans = {span.attributes.get("messaging.message.id"): span for span in SPANS.get_finished_spans()}
        for id in ids:
            span = spans[id]
            self.assertEqual(
                [span.name, span.kind, span.parent],
                ["send default", trace.SpanKind.PRODUCER, request.get_span_context()],
            )
            self.assertEqual(
                jobs.wait(id)[1]["traceparent"][3:52], f"{span.context.trace_id:032x}-{span.context.span_id:016x}"
            )
        self.assertEqual([spans["lost"].attributes["error.type"], spans["lost"].status.is_ok], ["not_sent", False])


class DjangoTasks(unittest.IsolatedAsyncioTestCase):
    def test_result(self):
        at = timezone.now() + datetime.timedelta(seconds=0.3)
        result = add.using(run_after=at).enqueue(1, b=2)
        self.assertEqual([result.status, result.attempts], ["READY", 0])
        self.assertEqual(jobs.wait(result.id), 3)
        result.refresh()
        self.assertEqual([result.status, result.return_value, result.attempts, result.args], ["SUCCESSFUL", 3, 1, [1]])
        self.assertTrue(
            max(result.enqueued_at, at - datetime.timedelta(milliseconds=2)) <= result.started_at <= result.finished_at
        )
        self.assertEqual(jobs.call(signals_of, result.id), ["RUNNING", "SUCCESSFUL"])
        self.assertRaises(TaskResultMismatch, refuse.get_result, result.id)
        for id in "123", "0" * 12 + result.id[12:], 123:
            self.assertRaises(TaskResultDoesNotExist, add.get_result, id)

    def test_the_instance_says_how_long_records_are_kept(self) -> None:
        record = asyncio.run(jobs._request("magne.status", "unknown", False, options={"keep": True}))
        self.assertEqual(record["keep"], 24 * 3600)

    def test_record_queued_needs_one_request(self):
        with (
            mock.patch.object(_recorder, "_WAIT", 60),
            mock.patch.object(_recorder, "_request", wraps=_recorder._request) as request,
            mock.patch.object(default_task_backend.jobs, "_recorder", _recorder.Recorder(True, "")),
        ):
            result = add.using(run_after=timezone.now() + datetime.timedelta(hours=1)).enqueue(1, 2)
        result.refresh()
        self.assertEqual([jobs.status(result.id).state, result.status, request.call_count], ["waiting", "READY", 1])

    def test_on_commit_records_the_job_after_the_commit(self):
        fake = Jobs.fake("default", record_queued=True)
        with transaction.atomic():
            ids = [fake.on_commit(echo, 1), fake.options(id="a", unless_pending=True).on_commit(echo, 2)]
            self.assertEqual(fake.list().jobs, [])
        self.assertEqual([fake.status(id).state for id in ids], ["waiting"] * 2)

    async def test_async_with_context(self):
        result = await describe.using(queue_name="other").aenqueue("a")
        await jobs.await_result(result.id)
        self.assertEqual((await describe.aget_result(result.id)).return_value, [result.id, 1, ["a"], "other"])

    def test_failure(self):
        result = refuse.enqueue()
        self.assertRaisesRegex(JobFailed, "not today", jobs.wait, result.id)
        result.refresh()
        self.assertEqual([result.status, result.errors[0].exception_class], ["FAILED", Refusal])
        self.assertRegex(
            result.errors[0].traceback,
            r'in refuse\n    raise Refusal\("not today"\)\nstore_tasks.Refusal: not today\n$',
        )
        self.assertEqual(jobs.call(signals_of, result.id), ["RUNNING", "FAILED"])

    def test_priorities(self):
        with mock.patch.object(default_task_backend, "jobs", Jobs.fake(priorities=4)) as fake:
            for priority in -100, -1, 0, 1, 100:
                add.using(priority=priority).enqueue(1, 2)
        self.assertEqual([sent.priority for sent in fake.sent], [0, 1, 2, 3, 4])
        self.assertRaises(InvalidTask, add.using, backend="outbox", priority=1)

    def test_outbox(self):
        with transaction.atomic("postgres"):
            with transaction.atomic("postgres"):
                undone = add.using(backend="outbox").enqueue(1, 1)
                transaction.set_rollback(True, "postgres")
            kept = add.using(backend="outbox").enqueue(2, 2)
        self.assertEqual(jobs.wait(kept.id), 4)
        undone.refresh()
        self.assertEqual(undone.status, "READY")
