"""The context of a job that has ended, which shared threads and asyncio tasks keep."""

import contextvars
import json
import unittest
from unittest import mock

from magne_actors import Jobs, Worker, current, job
from magne_actors import Context
from .test_worker import Supervisor

SOURCE = """
    import concurrent.futures, contextvars, logging
    worker = Worker(concurrency=%d)
    pool = concurrent.futures.ThreadPoolExecutor()
    @worker.task
    def first(outcome):
        global stale
        stale = contextvars.copy_context()
        if outcome == "error":
            raise ValueError(outcome)
        return outcome
    @worker.task
    def logs():
        stale.run(logging.info, "hello")
    @worker.task
    def passes():
        t = current()
        stale.run(t.send, "mail")
    @worker.task
    def reads():
        return stale.run(current).job_id
    @worker.task
    def sends():
        stale.run(current).send("mail")
    @worker.task
    def forgets():
        concurrent.futures.wait([pool.submit(stale.run(current).send, "mail")])
    worker.run()
"""


class EndedJob(unittest.TestCase):
    def run_job(self, s, name, want):
        """Check the levels of the job's log frames and the types of its other frames. Return its reply."""
        s.task(name, hdr={"magne-id": "b"})
        frames = [s.read()]
        while frames[-1][0]["t"] in ("log", "send"):
            frames.append(s.read())
        self.assertEqual([head.get("level", head["t"]) for head, _ in frames], want)
        return frames[-1]

    def test_it_can_be_read_with_one_warning_but_cannot_send(self):
        for concurrency, outcome in (1, None), (2, "result"), (2, "error"):
            with self.subTest(outcome), Supervisor(SOURCE % concurrency) as s:
                s.hello()
                s.task("first", outcome, hdr={"magne-id": "a"})
                s.read()
                self.run_job(s, "logs", ["info", "ok"])
                self.run_job(s, "passes", ["send", "ok"])
                self.run_job(s, "reads", ["warning", "ok"])
                self.assertEqual(json.loads(self.run_job(s, "reads", ["ok"])[1]), "a")
                self.run_job(s, "forgets", ["error", "ok"])
                head, _ = self.run_job(s, "sends", ["error", "error"])
                self.assertIn("'mail', because the job 'a' of the task 'first' has ended", head["msg"])
                self.assertNotIn("permanent", head)

    def test_a_send_fails_if_the_job_ends_meanwhile(self):
        ctx = Context(channel=mock.Mock(forked=False, send=lambda *_: setattr(ctx, "_ended", True)))
        with self.assertLogs("magne_actors"), self.assertRaisesRegex(RuntimeError, "has ended"):
            ctx.send("mail")

    def test_the_fake_refuses_child_jobs_and_chains(self):
        contexts = []
        worker = Worker()

        @worker.task
        def keep():
            contexts.append((current(), contextvars.copy_context()))

        fake = Jobs.fake("q", worker=worker)
        fake.run(keep)
        fake.call(keep)
        with self.assertLogs("magne_actors") as logs:
            for t, stale in contexts:
                self.assertRaisesRegex(RuntimeError, "has ended", t.send, keep)
                self.assertRaisesRegex(RuntimeError, "has ended", stale.run, fake.chain(job(keep)).on_success)
        self.assertEqual([record.levelname for record in logs.records], ["ERROR"] * 4)
