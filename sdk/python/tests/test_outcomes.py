"""Which ends of a task count as a success, and what a failed task leaves behind, in real worker processes."""

import textwrap
import unittest
from typing import Any, Dict

from .test_hooks import reply, result
from .test_worker import Supervisor

STOPPED = """
    import asyncio, time
    worker = Worker(concurrency=2)
    def await_stop():
        current().progress(1)
        while current()._cancelled is None:  # a task that reads this field cannot be told from one that is slow
            time.sleep(0.01)
    @worker.around
    async def log_reason(task, run):
        try:
            return await run()
        finally:
            print(task.cancelled)
    @worker.task
    def loop():
        current().progress(1)
        while not current().cancelled:
            time.sleep(0.01)
        return "half"
    @worker.task
    async def async_loop():
        current().progress(1)
        while not current().cancelled:
            try:
                await asyncio.sleep(0.01)
            except asyncio.CancelledError:
                pass
        return "half"
    @worker.task
    def payment():
        assert not current().cancelled
        current().remaining()
        await_stop()
    @worker.task
    async def shielded_payment():
        paying = asyncio.ensure_future(asyncio.to_thread(await_stop))
        try:
            await asyncio.shield(paying)
        except asyncio.CancelledError:
            await paying
    worker.run()
"""

# The garbage collector is off, so a variable that is part of a cycle is never freed.
FREED = """
    import gc, weakref
    gc.disable()
    class Block: pass
    blocks = weakref.WeakSet()
    def allocate():
        block = Block()
        blocks.add(block)
        raise MemoryError("the device is full")
"""


class Outcomes(unittest.TestCase):
    def stop(self, s: Supervisor, task: str, reason: str) -> Dict[str, Any]:
        id = s.task(task)
        s.wait("progress")
        s.send({"t": "cancel", "id": id, "reason": reason})
        head: Dict[str, Any] = reply(s)[0]
        return head

    def test_a_return_fails_only_if_the_task_has_seen_the_stop(self) -> None:
        with Supervisor(STOPPED) as s:
            s.hello()
            for reason in "timeout", "revoked":
                for task in "loop", "async_loop":
                    head = self.stop(s, task, reason)
                    self.assertEqual((task, head.get("kind"), head.get("msg")), (task, "Cancelled", reason))
                for task in "payment", "shielded_payment":
                    self.assertEqual((task, self.stop(s, task, reason)["t"]), (task, "ok"))

    def test_a_hook_that_forgets_to_call_run_fails_the_attempt(self) -> None:
        source = """
            worker = Worker()
            worker.around(lambda task, run: run())
            @worker.around
            {} hook(task, run):
                return {{"forgets": lambda: None, "skips": lambda: False, "runs": run}}[task.name]()
            for name in "forgets", "skips", "runs":
                worker.add(lambda: None, name)
            worker.run()
        """
        for definition in "def", "async def":
            with self.subTest(definition), Supervisor(source.format(definition)) as s:
                s.hello()
                self.assertIn("without calling run()", result(s, "forgets")["msg"])
                self.assertIs(result(s, "skips"), False)
                self.assertIsNone(result(s, "runs"))

    def test_a_schedule_in_a_task_fails_the_attempt(self) -> None:
        source = """
            worker = Worker()
            worker.add(lambda: worker.schedule("late", every=60), "late")
            worker.run()
        """
        with Supervisor(source, env={"MAGNE_SLOT": "test/1"}) as s:
            s.hello()
            self.assertIn("cannot be used here", result(s, "late")["msg"])

    def test_the_variables_of_a_failed_job_are_freed_before_the_next_job(self) -> None:
        source = """
            worker = Worker(concurrency={})
            @worker.task
            {} fails(chained):
                try:
                    allocate()
                except MemoryError as e:
                    if chained:
                        raise Retry("later") from e
                    raise
            worker.add(lambda: len(blocks), "count")
            worker.run()
        """
        for concurrency, definition in (1, "def"), (2, "def"), (1, "async def"):
            program = textwrap.dedent(FREED) + textwrap.dedent(source.format(concurrency, definition))
            with self.subTest(concurrency=concurrency, definition=definition), Supervisor(program) as s:
                s.hello()
                for chained in False, True:
                    self.assertEqual(result(s, "fails", chained)["t"], "retry" if chained else "error")
                    self.assertEqual(result(s, "count"), 0)
