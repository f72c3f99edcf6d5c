"""batched combines the calls of concurrent jobs, and each job keeps its own outcome."""

import asyncio
import concurrent.futures
import json
import logging
import signal
import threading
import unittest
import weakref
from typing import Any, Callable, List

from magne_actors import Discard, JobFailed, Jobs, RateLimited, Retry, Worker, batched, current

from .test_worker import PATIENCE, Supervisor


def batch(size: int, function: Any) -> Any:
    return batched(size)(function)


def outcomes(function: Callable[[Any], Any], items: Any) -> List[Any]:
    async def call_all() -> List[Any]:
        return await asyncio.gather(*map(function, items), return_exceptions=True)

    return asyncio.run(call_all())


class Calls(unittest.TestCase):
    def setUp(self) -> None:
        self.calls: List[List[int]] = []
        logging.disable(logging.WARNING)
        self.addCleanup(logging.disable, logging.NOTSET)

    def failing_for(self, bad: Any, error: Callable[[], Exception] = ValueError) -> Any:
        @batched(64)
        def double(items: List[int]) -> List[int]:
            self.calls.append(items[:])
            if any(item in bad for item in items):
                items.clear()
                raise error()
            return [2 * item for item in items]

        return double

    def test_items_share_calls_of_at_most_the_size(self) -> None:
        self.assertEqual(outcomes(self.failing_for(()), range(150)), list(range(0, 300, 2)))
        self.assertEqual(list(map(len, self.calls)), [64, 64, 22])

    def test_kinds_of_function(self) -> None:
        async def coroutine(items: List[int]) -> List[int]:
            return items

        def generator(items: List[int]) -> Any:
            yield from items

        for function in coroutine, generator, tuple, iter, lambda items: coroutine(items):
            self.assertEqual(outcomes(batch(2, function), range(3)), [0, 1, 2])
            self.assertEqual(batch(2, function).blocking(7), 7)
        self.assertEqual(outcomes(batch(2, lambda items: None), range(2)), [None, None])

    def test_bad_items_fail_alone(self) -> None:
        for bad in {0}, {63}, {5, 40}, set(range(30)), set(range(0, 64, 3)):
            got = outcomes(self.failing_for(bad, Discard), range(64))
            self.assertEqual([Discard if n in bad else 2 * n for n in range(64)], [kind_or_value(x) for x in got])

    def test_one_bad_item_takes_few_calls(self) -> None:
        outcomes(self.failing_for({37}), range(64))
        self.assertLessEqual(len(self.calls), 14)

    def test_an_outage_takes_nine_calls_and_fails_only_the_items_that_were_tried_alone(self) -> None:
        got = outcomes(self.failing_for(range(64)), range(64))
        self.assertEqual(self.calls, [list(range(64)), *([n] for n in range(0, 64, 8))])
        self.assertEqual(list(map(type, got)), [Retry if n % 8 else ValueError for n in range(64)])

    def test_a_rate_limit_applies_to_the_whole_batch(self) -> None:
        got = outcomes(self.failing_for({0}, lambda: RateLimited(after=3)), range(64))
        self.assertEqual((len(self.calls), set(map(type, got))), (1, {RateLimited}))

    def test_an_exception_among_the_results_needs_no_second_call(self) -> None:
        error = KeyError()
        self.assertEqual(outcomes(batch(3, lambda _: [1, error, 3]), range(3)), [1, error, 3])

    def test_wrong_results_are_errors(self) -> None:
        for returned, want in [
            ([1], "1 results for 2 items"),
            ([1, 2, 3], "more results for 2 items"),
            ({"a": 1, "b": 2}, "has returned dict"),
            ("ab", "has returned str"),
            (2, "has returned int"),
        ]:
            for error in outcomes(batch(2, lambda _: returned), range(2)):
                self.assertIn(want, str(error))

    def test_the_variables_of_a_failed_call_are_freed_before_the_next(self) -> None:
        blocks: Any = weakref.WeakSet()

        @batched(4)
        def allocate(items: List[int]) -> List[int]:
            block = threading.Event()
            blocks.add(block)
            if len(items) > 1:
                raise MemoryError
            return [len(blocks)]

        self.assertEqual(outcomes(allocate, range(4)), [1] * 4)

    def test_each_instance_of_a_method_has_its_own_batches(self) -> None:
        class Model:
            __slots__ = ("factor",)

            def __init__(self, factor: int) -> None:
                self.factor = factor

            @batched(8)
            def scale(self, items: List[int]) -> List[Any]:
                return [(self.factor * item, len(items)) for item in items]

        models = Model(2), Model(3)
        got = outcomes(lambda n: models[n % 2].scale(n), range(4))
        self.assertEqual(got, [(0, 2), (3, 2), (4, 2), (9, 2)])

    def test_threads_outside_a_worker_never_call_the_function_at_the_same_time(self) -> None:
        where = batch(8, lambda items: [(item, threading.get_ident()) for item in items])
        with concurrent.futures.ThreadPoolExecutor(8) as threads:
            items, idents = zip(*threads.map(where.blocking, range(200)))
        self.assertEqual((items, len(set(idents))), (tuple(range(200)), 1))

    def test_mistakes_are_refused(self) -> None:
        function = batch(2, list)
        self.assertRaisesRegex(RuntimeError, r"call list.blocking\(item\)", function, 1)
        self.assertRaisesRegex(RuntimeError, "would block the event loop", outcomes, function.blocking, [1])
        self.assertRaisesRegex(TypeError, "cannot be a task", Worker().task, function)
        self.assertRaisesRegex(ValueError, r"as in @batched\(64\)", batched, list)
        self.assertRaisesRegex(ValueError, "timeout 0", batched, 2, timeout=0)
        self.assertRaisesRegex(RuntimeError, "has no current", batch(2, lambda _: [current()]).blocking, 1)

    def test_a_logging_filter_may_call_current(self) -> None:
        ids: Any = []
        logger = logging.Logger("filtered")
        logger.addFilter(lambda _: bool(ids.append(current().job_id)))
        batch(2, lambda _: logger.error("text")).blocking(1)
        self.assertEqual(ids, [""])

    def test_under_the_fake(self) -> None:
        worker = Worker(concurrency=2)

        @batched(2)
        def where(items: List[int]) -> List[Any]:
            return [threading.get_ident() if item else Discard("zero") for item in items]

        @worker.task
        def plain(item: int) -> Any:
            return where.blocking(item)

        @worker.task
        async def awaits(item: int) -> Any:
            return await where(item)

        fake = Jobs.fake("q", worker=worker)
        self.assertEqual(fake.call(plain, 1), threading.get_ident())
        self.assertEqual(fake.call(awaits, 1), fake.call(awaits, 2))
        for task in plain, awaits:
            self.assertRaisesRegex(JobFailed, "zero", fake.call, task, 0)


def kind_or_value(outcome: Any) -> Any:
    return type(outcome) if isinstance(outcome, BaseException) else outcome


# A call with the item "hold" lasts until the task release runs. Each call logs its items.
WORKER = """
    import asyncio, logging, threading
    worker = Worker(concurrency=%d)
    released = threading.Event()

    @batched(4, timeout=%g)
    def echo(items):
        logging.info("call %%s", items)
        if "hold" in items:
            released.wait()
        return items

    @worker.task
    async def awaits(item):
        return await echo(item)

    @worker.task
    def blocks(item):
        return echo.blocking(item)

    @worker.task
    async def until_waiting(count):
        while sum(len(queue.waiting) for queue in echo._function.queues.values()) < count:
            await asyncio.sleep(0.01)

    worker.add(released.set, "release")
    worker.run()
"""


def replies(s: Supervisor, count: int) -> Any:
    """Return the next replies by id, and the messages of the other frames among them."""
    found: Any = {}
    messages = []
    while len(found) < count:
        head, body = s.read()
        if head["t"] in ("ok", "error", "retry"):
            found[head["id"]] = json.loads(body or "null") if head["t"] == "ok" else head.get("kind", "retry")
        elif head["t"] in ("log", "bye"):
            messages.append(head.get("msg") or head["t"])
    return found, messages


class InAWorker(unittest.TestCase):
    def test_a_cancelled_job_leaves_the_queue_but_not_a_running_call(self) -> None:
        for task, cancelled_in_call in ("awaits", "Cancelled"), ("blocks", "hold"):
            with self.subTest(task), Supervisor(WORKER % (8, 10 * PATIENCE)) as s:
                s.hello()
                held = s.task(task, "hold")
                s.wait("log")
                waiting = s.task(task, "cancelled")
                other = s.task("awaits", "other")
                s.task("until_waiting", 2)
                s.wait("ok")
                for id in held, waiting:
                    s.send({"t": "cancel", "id": id, "reason": "revoked"})
                self.assertEqual(replies(s, 1)[0], {waiting: "Cancelled"})
                release = s.task("release")
                want = {held: cancelled_in_call, other: "other", release: None}
                self.assertEqual(replies(s, 3), (want, ["call ['other']"]))

    def test_a_call_that_hangs_ends_its_process_although_no_job_has_a_timeout(self) -> None:
        with Supervisor(WORKER.replace("batched(4", "batched(1") % (8, 0.2)) as s:
            s.hello()
            held = s.task("awaits", "hold")
            waiting = [s.task(task, "waits") for task in ("awaits", "blocks")]
            found, messages = replies(s, 3)
            self.assertEqual(found, {held: "TimeoutError", **dict.fromkeys(waiting, "retry")})
            self.assertIn("bye", messages)
            self.assertEqual(s.end()[0], 0)

    def test_a_low_concurrency_is_reported_once(self) -> None:
        for concurrency, pool, want in (4, 4, 0), (2, 4, 1), (4, 1, 1):
            with Supervisor(WORKER % (concurrency, 10 * PATIENCE), env={"MAGNE_MAX_CONCURRENCY": str(pool)}) as s:
                s.hello()
                for item in "abc":
                    s.task("blocks", item)
                found, messages = replies(s, 3)
                self.assertEqual(found, {1: "a", 2: "b", 3: "c"})
                self.assertEqual(sum("raise the concurrency" in message for message in messages), want)

    def test_a_worker_without_an_event_loop_can_still_interrupt_its_task(self) -> None:
        with Supervisor("""
            import time
            worker = Worker()
            echo = batched(1)(list)
            @worker.task
            def sleeps():
                current().progress(echo.blocking(5))
                while True:
                    time.sleep(0.05)
            worker.run()
        """) as s:
            s.hello()
            id = s.task("sleeps")
            self.assertEqual(s.wait("progress")[0]["pct"], 5)
            s.send({"t": "cancel", "id": id, "reason": "timeout"})
            s.process.send_signal(signal.SIGUSR1)
            self.assertEqual(replies(s, 1)[0], {id: "Cancelled"})

    def test_the_function_sees_the_context_variables_of_the_lifespan_and_not_of_a_job(self) -> None:
        for concurrency, prefix in (1, ""), (2, ""), (2, "async "):
            source = f"""
                import contextvars
                worker = Worker(concurrency={concurrency})
                app = contextvars.ContextVar("app", default="none")
                @worker.lifespan
                {prefix}def start():
                    app.set("lifespan")
                    yield
                @batched(1)
                {prefix}def read(items):
                    return [app.get()]
                @worker.task
                def plain():
                    app.set("job")
                    return read.blocking(1)
                worker.run()
            """
            with self.subTest(concurrency=concurrency, prefix=prefix), Supervisor(source) as s:
                s.hello()
                s.task("plain")
                self.assertEqual(replies(s, 1)[0], {1: "lifespan"})

    def test_a_plain_task_calls_an_async_function_on_the_loop_of_the_lifespan(self) -> None:
        with Supervisor("""
            import asyncio
            worker = Worker(concurrency=2)
            loops = []
            @worker.lifespan
            async def start():
                loops.append(asyncio.get_running_loop())
                yield
            @batched(2)
            async def check(items):
                return [asyncio.get_running_loop() in loops]
            worker.add(lambda: check.blocking(1), "plain")
            worker.run()
        """) as s:
            s.hello()
            s.task("plain")
            self.assertEqual(replies(s, 1)[0], {1: True})
