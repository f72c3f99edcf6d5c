"""The limit on the child jobs of one run."""

import contextlib
import unittest

from magne_actors import Discard, JobFailed, Jobs, Worker, current


class ChildLimit(unittest.TestCase):
    def setUp(self) -> None:
        self.accepted = 0
        worker = Worker()
        worker.task(name="plain")(lambda *counts: self.send_batches(*counts))
        worker.task(name="durable", durable=True)(lambda *counts: self.send_batches(*counts))
        worker.task(name="ignores")(self.ignore_the_error)
        worker.task(name="restarts", durable=True)(self.send_and_restart)
        self.fake = Jobs.fake("q", worker=worker)
        self.fake.results["child"] = None

    def send_batches(self, *counts: int) -> None:
        for i, count in enumerate(counts):
            current().sleep(f"pause {i}", 60)
            for _ in range(count):
                current().send("child")
                self.accepted += 1

    def send_and_restart(self, *counts: int) -> None:
        if counts:
            self.send_batches(*counts)
            current().restart()

    def ignore_the_error(self) -> None:
        with contextlib.suppress(Discard):
            self.send_batches(1001)

    def children(self) -> int:
        return sum(sent.task == "child" for sent in self.fake.sent)

    def test_1000_jobs_are_sent(self) -> None:
        self.fake.call("plain", 1000)
        self.assertEqual(self.children(), 1000)

    def test_the_next_send_fails(self) -> None:
        with self.assertRaisesRegex(JobFailed, "may send 1000 child jobs"):
            self.fake.call("plain", 1500)
        self.assertEqual((self.accepted, self.children()), (1000, 0))

    def test_a_task_that_ignores_the_error_fails(self) -> None:
        self.assertRaisesRegex(JobFailed, "may send 1000", self.fake.call, "ignores")
        self.assertRaisesRegex(Discard, "may send 1000", self.fake.run, self.ignore_the_error)
        self.assertEqual(self.children(), 0)

    def test_only_the_new_jobs_of_a_durable_task_count(self) -> None:
        self.fake.call("durable", 2, 1000)
        self.assertEqual(self.children(), 1002)
        self.assertRaisesRegex(JobFailed, "may send 1000", self.fake.call, "durable", 2, 1001)

    def test_a_restart_is_refused_after_too_many_new_jobs(self) -> None:
        self.assertRaisesRegex(JobFailed, "restart is refused.*may send 1000", self.fake.call, "restarts", 1001)
        self.assertEqual(self.children(), 0)
        self.fake.call("restarts", 1000)
        self.fake.call("restarts", 1200, 0)
        self.assertEqual(self.children(), 2200)
