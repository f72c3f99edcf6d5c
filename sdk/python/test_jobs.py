"""What an application can get wrong, and what its tests see: without a broker, and without pika."""

import datetime
import json
import subprocess
import sys
import types
import unittest
from unittest import mock

from magne_actors import RESULT, Jobs, current, job
from magne_worker import Context
from test_magne_worker import HERE


class Sending(unittest.TestCase):
    def setUp(self):
        self.jobs = Jobs.fake(queue="images", priorities=5)

    def test_what_is_sent(self):
        id = self.jobs.send("resize", "a.png", (1, "ü"), width=640, task="name", self=None)
        (sent,) = self.jobs.sent
        self.assertEqual((sent.queue, sent.task, sent.args, sent.id), ("images", "resize", ["a.png", [1, "ü"]], id))
        self.assertEqual(sent.kwargs, {"width": 640, "task": "name", "self": None})

    def test_options(self):
        mail = self.jobs.options(queue="mail", delay=datetime.timedelta(minutes=10), id="welcome-17", priority=5, expires=900)
        self.assertEqual(mail.send("welcome"), "welcome-17")
        self.jobs.send("resize")
        sent, other = self.jobs.sent
        self.assertEqual((sent.queue, sent.delay, sent.priority, sent.expires), ("mail", 600, 5, 900))
        self.assertEqual((other.queue, other.delay, other.priority, other.expires), ("images", 0, None, None))

    def test_bad_arguments(self):
        endless = []
        endless.append(endless)
        for value in {1}, b"x", float("nan"), "\ud800", endless, {(1, 2): 3}, datetime.date(2001, 1, 1):
            with self.subTest(value=repr(value)), self.assertRaisesRegex(TypeError, "argument width is no JSON: "):
                self.jobs.send("resize", "a.png", width=value)
        with self.assertRaisesRegex(TypeError, "argument 2 is no JSON: "):
            self.jobs.send("resize", "a.png", {1})
        with self.assertRaisesRegex(ValueError, "store the data elsewhere and send a reference"):
            self.jobs.send("resize", "a" * (16 << 20))
        self.assertEqual(self.jobs.sent, [])

    def test_bad_options(self):
        for options, error in (
            ({"delay": -1}, "delay -1: want 0 to "),
            ({"delay": float("nan")}, "delay nan: want 0 to "),
            ({"delay": "5"}, "delay '5': want 0 to "),
            ({"delay": datetime.timedelta(days=400)}, "366 days"),
            ({"delay": 1, "queue": "a..b"}, "cannot be delayed"),
            ({"expires": 5, "delay": 5}, "expires after 5 s, but is not due before 5 s"),
            ({"priority": 6}, "priority 6: the queue has 0 to 5"),
            ({"priority": -1}, "priority -1: "),
            ({"priority": 1.5}, "priority 1.5: "),
            ({"id": "x" * 256}, "at most 255 bytes"),
            ({"queue": "ü" * 128}, "at most 255 bytes"),
        ):
            with self.subTest(options=options), self.assertRaisesRegex(ValueError, error):
                self.jobs.options(**options).send("resize")
        with self.assertRaisesRegex(ValueError, "the queue has none"):
            Jobs.fake("images").options(priority=1).send("resize")
        with self.assertRaisesRegex(ValueError, "no queue: "):
            Jobs.fake().send("resize")
        for task in "", "re size", "9", None:
            with self.subTest(task=task), self.assertRaisesRegex(ValueError, "want a name"):
                self.jobs.send(task)
        self.assertEqual(self.jobs.sent, [])

    def test_bad_broker(self):
        with self.assertRaisesRegex(ValueError, "want amqp://") as caught:
            Jobs("http://user:secret@mq/")
        self.assertNotIn("secret", str(caught.exception))
        with self.assertRaisesRegex(ValueError, "timeout 0"):
            Jobs(timeout=0)

    def test_call(self):
        self.jobs.results["measure"] = {"width": 640}
        self.assertEqual(self.jobs.options(wait=1).call("measure", "a.png"), {"width": 640})
        self.assertIsNone(self.jobs.call("resize"))
        self.assertEqual([sent.task for sent in self.jobs.sent], ["measure", "resize"])
        with self.assertRaisesRegex(ValueError, "use send"):
            self.jobs.options(delay=1).call("measure")

    def test_on_commit(self):
        committed = []
        db = types.SimpleNamespace(transaction=types.SimpleNamespace(on_commit=committed.append))
        pages = [1]
        with mock.patch.dict(sys.modules, {"django": types.ModuleType("django"), "django.db": db}):
            id = self.jobs.options(delay=5).on_commit("resize", pages)
        pages.append(2)
        self.assertEqual(self.jobs.sent, [])
        committed[0]()
        (sent,) = self.jobs.sent
        self.assertEqual((sent.id, sent.args, sent.delay), (id, [[1]], 5))


class Following(unittest.TestCase):
    def setUp(self):
        self.jobs = Jobs.fake(queue="images")

    def test_chain(self):
        self.jobs.results["c"] = 3
        steps = job("a", 1).options(queue="first"), job("b", 0, RESULT).options(delay=5), job("c", x=RESULT).options(queue="mail")
        self.assertEqual(self.jobs.options(id="v").chain(*steps).call(), 3)
        (sent,) = self.jobs.sent
        self.assertEqual((sent.queue, sent.task, sent.id, sent.args), ("first", "a", "v", [1]))
        self.assertEqual(sent.then, [
            {"queue": "images", "task": "b", "args": [0, None], "kwargs": {}, "into": "1", "delay": 5},
            {"queue": "mail", "task": "c", "args": [], "kwargs": {"x": None}, "into": "x"},
        ])

    def test_bad_chains(self):
        for error, steps in {
            "of 0 steps": lambda: [],
            "of 65 steps": lambda: [job("a")] * 65,
            "made by job": lambda: [[job("a")]],
            "first step cannot": lambda: [job("a", RESULT)],
            "one of its arguments": lambda: [job("a"), job("b", RESULT, x=RESULT)],
            "argument 1 is no JSON": lambda: [job("a"), job("b", [RESULT])],
            "delay -1": lambda: [job("a"), job("b").options(delay=-1)],
            "the queue has none": lambda: [job("a"), job("b").options(priority=1)],
        }.items():
            with self.subTest(error), self.assertRaisesRegex((TypeError, ValueError), error):
                self.jobs.chain(*steps()).send()
        self.assertEqual(self.jobs.sent, [])

    def test_from_a_task(self):
        def task(last):
            current().options(queue="mail", delay=5, expires=60).send("a", 1)
            self.jobs.chain(job("b"), job("c")).on_success()
            return current().send("d", x=last)

        with self.assertRaisesRegex(TypeError, "argument x is no JSON"):
            self.jobs.run(task, {1})
        id = self.jobs.run(task, 2)
        a, b, d = self.jobs.sent
        self.assertEqual((a.queue, a.delay, b.then[0]["task"], d.queue, d.kwargs, d.id), ("mail", 5, "c", "images", {"x": 2}, id))

    def test_nobody_would_send_it(self):
        with self.assertRaisesRegex(RuntimeError, "not inside a task"):
            current().send("a")
        with self.assertRaisesRegex(RuntimeError, "upgrade it"):
            Context(channel=mock.Mock(forked=False, caps=[])).send("a")


class Imports(unittest.TestCase):
    def test_workers_need_no_pika(self):
        """A program that shares its module with the application works until it sends."""
        program = """if True:
            import json, sys
            sys.modules["pika"] = None
            from magne_actors import Discard, Jobs, Retry, Worker, current
            jobs, worker = Jobs(queue="images"), Worker()
            try:
                jobs.send("resize")
            except ModuleNotFoundError as e:
                print(json.dumps(str(e)))
        """
        out = subprocess.run([sys.executable, "-B", "-c", program], cwd=HERE, check=True, stdout=subprocess.PIPE).stdout
        self.assertIn("pip install pika", json.loads(out))


if __name__ == "__main__":
    unittest.main()
