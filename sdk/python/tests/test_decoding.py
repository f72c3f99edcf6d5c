"""Sending by function, decoding by annotations, and the fake that runs jobs."""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import datetime as dt
import enum
import functools
import importlib.util
import threading
import unittest
from decimal import Decimal
from pathlib import Path
from typing import Annotated, Any, Literal, NamedTuple, NewType, Optional, TypedDict, Union
from uuid import UUID

from magne_actors import RESULT, Discard, JobFailed, Jobs, Worker, current, job

ID = UUID(int=7)
NOON = dt.datetime(2030, 1, 31, 12, 0, 0, 123456, dt.timezone.utc)


class Size(enum.Enum):
    SMALL = "s"


@dataclasses.dataclass
class Line:
    price: Decimal
    parts: list[Line] = dataclasses.field(default_factory=list)


@dataclasses.dataclass
class Discounted:
    price: Decimal
    percent: int


class Point(NamedTuple):
    x: int
    y: int = 0


class Row(TypedDict):
    day: dt.date


def echo(hint):
    """Return a fake, and a task that takes and returns the given type."""

    def task(value):
        return value

    task.__annotations__ = {"value": hint, "return": hint}
    worker = Worker(decode=True)
    return Jobs.fake("q", worker=worker), worker.add(task)


class Decoding(unittest.TestCase):
    def round_trip(self, hint, value, plain):
        fake, task = echo(hint)
        self.assertEqual(repr(fake.call(task, value)), repr(value))
        self.assertEqual(fake.sent[0].args, [plain])

    def rejected(self, hint, plain, error):
        with self.assertRaisesRegex(TypeError, f"^task task: argument {error}") as caught:
            echo(hint)[0].send("task", plain)
        self.assertNotIn("s3cr3t", str(caught.exception))

    def test_round_trips(self):
        for hint, value, plain in (
            (dt.datetime, NOON, "2030-01-31T12:00:00.123456+00:00"),
            (dt.date, NOON.date(), "2030-01-31"),
            (dt.time, dt.time(9, 30), "09:30:00"),
            (dt.timedelta, dt.timedelta(minutes=1.5), 90),
            (UUID, ID, str(ID)),
            (NewType("Account", UUID), ID, str(ID)),
            (Annotated[Decimal, "euros"], Decimal("0.10"), "0.10"),
            (Size, Size.SMALL, "s"),
            (Literal[Size.SMALL, 1], Size.SMALL, "s"),
            (Path, Path("/a/b"), "/a/b"),
            (bytes, b"123", "MTIz"),
            ("Line", Line(Decimal(1), [Line(Decimal(2))]), {"price": "1", "parts": [{"price": "2", "parts": []}]}),
            (Union[Line, Discounted], Discounted(Decimal(1), 5), {"price": "1", "percent": 5}),
            (Point, Point(1, 2), [1, 2]),
            (Row, {"day": NOON.date()}, {"day": "2030-01-31"}),
            (dict[UUID, set[int]], {ID: {2, 1}}, {str(ID): [1, 2]}),
            (dict[int, tuple[Size, ...]], {1: (Size.SMALL,)}, {"1": ["s"]}),
            (tuple[int, Optional[Path]], (1, None), [1, None]),
            (Any, {"a": [1]}, {"a": [1]}),
        ):
            with self.subTest(hint=hint):
                self.round_trip(hint, value, plain)

    def test_json_of_other_languages(self):
        for hint, plain, value in (
            (dt.datetime, "2030-01-31T12:00:00.123456789Z", NOON),
            (dt.datetime, "2030-01-31T12:00:00.5Z", NOON.replace(microsecond=500000)),
            (Decimal, 0.1, Decimal("0.1")),
            (float, 1, 1.0),
            (int, 1.0, 1),
            (Line, {"price": 1, "added_in_the_next_release": True}, Line(Decimal(1))),
        ):
            fake, _ = echo(hint)
            fake.send("task", plain)
            self.assertEqual(repr(fake.drain()[0].result), repr(value))

    def test_mismatches(self):
        for hint, plain, error in (
            (int, "s3cr3t", "value: want a number, got a string"),
            (int, True, "value: want a number, got a boolean"),
            (int, 1.5, "value: want a whole number"),
            (str, None, "value: want a string, got null"),
            (Optional[UUID], "s3cr3t", "value: want a UUID"),
            (dt.datetime, 5, "value: want a date and time"),
            (Size, "s3cr3t", "value: want one of 's'"),
            (Literal[1], True, "value: want one of 1"),
            (Line, {"price": 1, "parts": [{"price": "s3cr3t"}]}, r"value.parts\[0\].price: want a decimal number"),
            (Line, {}, "value.price: this field is required"),
            (tuple[int, int], [1], "value: want 2 elements, got 1"),
            (dict[int, int], {"a": 1}, "a key of value: want a number"),
            (threading.Thread, {}, "value: the type Thread cannot be decoded"),
        ):
            with self.subTest(error):
                self.rejected(hint, plain, error)

    @unittest.skipUnless(importlib.util.find_spec("pydantic"), "needs pydantic")
    def test_pydantic(self):
        import pydantic

        model = pydantic.create_model(
            "Export",
            __config__={"strict": True},
            since=(dt.datetime, pydantic.Field(alias="from")),
            ids=(list[UUID], []),
        )
        self.round_trip(
            list[model],
            [model(**{"from": dt.datetime(2030, 1, 1)}, ids=[ID])],
            [{"from": "2030-01-01T00:00:00", "ids": [str(ID)]}],
        )
        self.round_trip(pydantic.HttpUrl, pydantic.HttpUrl("http://a.example/"), "http://a.example/")
        self.rejected(model, {"from": "2030-01-01T00:00:00", "ids": [5]}, r"value.ids\[0\]: ")
        self.rejected(pydantic.PositiveInt, 0, "value: Input should be greater than 0")
        login = pydantic.create_model("Login", password=(pydantic.SecretStr, ...))
        with self.assertRaisesRegex(TypeError, "would replace a secret"):
            Jobs.fake("q").send("task", login(password="s3cr3t"))

    def test_every_kind_of_parameter(self):
        worker = Worker(decode=True)

        @worker.task
        def task(a: Path, /, b: Path, c: int = None, *more: Path, d: Path, **named: Path):  # type: ignore[assignment]
            return a, b, c, more, d, named

        fake, p = Jobs.fake("q", worker=worker), Path("p")
        fake.send(task, p, p, None, p, d=p, a=p)
        fake.send(task, p, d=p, b=p)
        self.assertEqual(
            [done.result for done in fake.drain()], [(p, p, None, (p,), p, {"a": p}), (p, p, None, (), p, {})]
        )

    def test_existing_tasks_still_receive_json(self):
        def old(when: dt.datetime, n: int):
            return [when, n]

        for worker, options in (
            (Worker(), {}),
            (Worker(decode=True), {"decode": False}),
            (Worker(jobs=Jobs(), decode=False), {}),
        ):
            fake = Jobs.fake("q", worker=worker)
            worker.add(old, **options)
            self.assertEqual(fake.call("old", "2030-01-31", "5"), ["2030-01-31", "5"])
            with self.assertRaisesRegex(TypeError, r"would receive argument 1 as plain JSON.*decode=True"):
                fake.send(old, NOON, 5)


class Fake(unittest.TestCase):
    def setUp(self):
        self.worker = worker = Worker(decode=True)
        self.fake = Jobs.fake("exports", worker=worker)

        @worker.task("mail.send", queue="mail")
        def mail(account: UUID) -> str:
            return f"{current().job_id} {current().headers['magne-queue']} {threading.current_thread().name}"

        @worker.task
        async def export(account: UUID) -> Line:
            current().options(delay=60, id="later").send(mail, account)
            current().send(mail, account)
            return Line(Decimal(5))

        @worker.task
        def total(line: Line) -> Decimal:
            if not line.price:
                raise Discard("free")
            return line.price

        self.mail, self.export, self.total = mail, export, total

    def test_names_and_queues(self):
        self.fake.send(functools.wraps(self.mail)(lambda account: None), ID)
        self.fake.options(queue="urgent").send(self.mail, ID)
        self.fake.chain(job(self.mail, ID), job(self.export, ID)).send()
        self.assertEqual(
            [(sent.task, sent.queue) for sent in self.fake.sent],
            [("mail.send", "mail"), ("mail.send", "urgent"), ("mail.send", "mail")],
        )
        self.assertEqual(self.fake.sent[2].then[0]["queue"], "exports")

    def test_rejects(self):
        for error, send in {
            "no task 'exprot'; the worker has: export, mail.send, total": lambda: self.fake.send("exprot"),
            "no task 'second'": lambda: self.fake.chain(job(self.mail, ID), job("second")).send(),
            "no task 'child'": lambda: self.fake.run(lambda: current().send("child")),
            "account: want a UUID": lambda: self.fake.send("export", 1),
            "task export: missing a required argument": lambda: Jobs.fake("q").send(self.export),
            "echo is not a task": lambda: self.fake.send(echo, 1),
        }.items():
            with self.subTest(error), self.assertRaisesRegex((TypeError, ValueError), error):
                send()
        self.assertEqual(self.fake.sent, [])

    def test_drain(self):
        self.fake.results["elsewhere"] = 1
        self.fake.options(id="e").send(self.export, ID)
        self.fake.send("elsewhere")
        self.assertEqual(
            [done.result for done in self.fake.drain()],
            [Line(Decimal(5)), 1, "e/2 mail MainThread", "later mail MainThread"],
        )
        self.assertEqual((self.fake.drain(), len(self.fake.sent)), ([], 4))
        self.fake.send(self.total, Line(Decimal(0)))
        with self.assertRaisesRegex(Discard, "free"):
            self.fake.drain()

    def test_calls(self):
        chain = self.fake.chain(job(self.export, ID), job(self.total, RESULT))
        self.assertEqual([chain.call(), asyncio.run(chain.acall())], [Decimal(5)] * 2)
        with self.assertRaisesRegex(JobFailed, "failed: Discard: free"):
            self.fake.call(self.total, Line(Decimal(0)))
        self.fake.results["total"] = "many"
        with self.assertRaisesRegex(JobFailed, "result: want a decimal number"):
            self.fake.call(self.total, Line(Decimal(0)))

    def test_hooks_and_lifespan(self):
        events = []

        @self.worker.lifespan
        @contextlib.asynccontextmanager
        async def resources():
            events.append(asyncio.get_running_loop())
            yield
            events.append("stop")

        @self.worker.around
        async def traced(task, run):
            events.append(asyncio.get_running_loop() is events[0] and task.name)
            return await run()

        for drain in self.fake.drain, lambda: asyncio.run(self.fake.adrain()):
            events.clear()
            self.fake.send(self.export, ID)
            drain()
            self.assertEqual(events[1:], ["export", "mail.send", "mail.send", "stop"])
