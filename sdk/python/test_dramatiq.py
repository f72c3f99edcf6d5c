"""Drives workers of Dramatiq applications over pipes as magne-actors does, without a broker."""

import json
import os
import signal
import subprocess
import tempfile
import textwrap
import unittest

from test_celery import answer, notes, python_with
from test_magne_worker import HERE, PATIENCE, Supervisor

APP = """
    import os, time
    import dramatiq
    from dramatiq.brokers.stub import StubBroker
    from dramatiq.middleware import Middleware, Interrupt, TimeLimitExceeded

    def note(text):
        with open(os.environ["NOTES"], "a") as f:
            f.write(text + "\\n")

    class Watching(Middleware):
        def before_enqueue(self, broker, message, delay):
            note(f"enqueue {message.actor_name} {message.options.get('retries')} {delay is not None}")

    broker = StubBroker()
    broker.add_middleware(Watching())
    dramatiq.set_broker(broker)

    @dramatiq.actor
    def add(x, y):
        note(f"add {x + y}")

    @dramatiq.actor(max_retries=1)
    def fails(what):
        note("ran")
        raise eval(what)
"""


class Dramatiq(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.python = python_with("dramatiq, pika", needed=False)

    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder, self.path = folder.name, os.path.join(folder.name, "notes")
        path = os.pathsep.join(filter(None, (HERE, os.environ.get("PYTHONPATH"))))
        self.env = {"PYTHONPATH": path, "PYTHONDONTWRITEBYTECODE": "1", "NOTES": self.path}

    def write(self, source):
        with open(os.path.join(self.folder, "proj.py"), "w") as f:
            f.write(source)

    def worker(self, source="", *options):
        self.write(textwrap.dedent(APP) + textwrap.dedent(source))
        command = [self.python, "-m", "magne_actors.dramatiq", "worker", "proj", *options]
        s = Supervisor(command=command, env={**os.environ, **self.env}, cwd=self.folder)
        self.addCleanup(s.__exit__)
        s.hello()
        return s

    def notes(self, least=0):
        return notes(self.path, least)

    def send(self, s, actor, *args, queue="default", **options):
        message = {"queue_name": queue, "actor_name": actor, "args": args, "kwargs": {}, "options": options, "message_id": "x", "message_timestamp": 1}
        s.task(actor, body=b"{}\n" + json.dumps(message).encode(), ct="application/vnd.magne.raw", hdr={})

    def test_outcomes(self):
        s = self.worker()
        self.send(s, "add", 2, 3)
        self.assertEqual(answer(s)[1], {"t": "ok", "id": 1})
        self.send(s, "add", 2, 4, queue="default.DQ", eta=1)  # it has waited
        self.assertEqual(answer(s)[1], {"t": "ok", "id": 2})
        self.assertEqual(self.notes(), ["add 5", "add 6"])
        self.send(s, "fails", "ValueError('no width')")  # Dramatiq publishes the retry
        self.assertEqual(answer(s)[1], {"t": "ok", "id": 3})
        self.assertEqual(self.notes(), ["ran", "enqueue fails 1 True"])
        self.send(s, "fails", "ValueError('no width')", retries=1)
        _, head, body = answer(s)
        self.assertEqual((head["t"], head["permanent"], head["kind"], head["msg"]), ("error", True, "ValueError", "no width"))
        self.assertIn(b"proj.py", body)
        self.send(s, "nobody")
        self.assertEqual(answer(s)[1]["kind"], "ActorNotFound")
        s.task("x", body=b"{", ct="application/vnd.magne.raw", hdr={})
        self.assertEqual(answer(s)[1]["kind"], "DecodeError")
        self.assertEqual(s.end()[0], 0)

    def test_middleware(self):
        source = """
            class Signals(Middleware):
                def __getattribute__(self, name):
                    if name.startswith(("before_", "after_")) and "enqueue" not in name and "declare" not in name:
                        return lambda *_, **__: note(name)
                    return super().__getattribute__(name)
            broker.add_middleware(Signals())
        """
        for threads in "1", "2":
            s = self.worker(source, "--threads", threads)
            self.send(s, "add", 1, 1)
            self.assertEqual(answer(s)[1]["t"], "ok")
            self.assertEqual(s.end()[0], 0)
            found = self.notes()
            self.assertEqual(sorted(set(found)), sorted({
                "after_process_boot", "before_worker_boot", "after_worker_thread_boot", "after_worker_boot",
                "before_process_message", "add 2", "after_process_message", "before_ack", "after_ack",
                "before_worker_thread_shutdown", "before_worker_shutdown", "after_worker_shutdown",
            }))  # fmt: skip
            self.assertEqual(found.count("after_worker_thread_boot"), int(threads))

    def test_threads(self):
        s = self.worker("""
            import threading
            both = threading.Barrier(2, timeout=20)
            @dramatiq.actor
            def meet(): both.wait()
        """, "--threads", "2")
        self.send(s, "meet")
        self.send(s, "meet")
        self.assertEqual({answer(s)[1]["id"], answer(s)[1]["id"]}, {1, 2})

    def test_spare_threads_come_back_after_short_actors(self):
        s = self.worker("""
            import threading
            everybody = threading.Barrier(4, timeout=20)
            @dramatiq.actor(max_retries=0)
            def meet(wanted):
                if wanted: everybody.wait()
        """, "--threads", "4")
        for i in range(104):
            self.send(s, "meet", i >= 100)
        self.assertEqual({answer(s)[1]["t"] for _ in range(104)}, {"ok"})

    def test_hooks_are_called_as_dramatiq_does_it(self):
        s = self.worker("""
            class Named(Middleware):
                def before_process_message(self, broker, message):
                    note("before " + type(self).__name__)
                    raise ValueError() if message.args[0] else dramatiq.middleware.SkipMessage()
                def after_process_message(self, broker, message, **_):
                    note("after " + type(self).__name__)
                    raise dramatiq.middleware.SkipMessage()
            @dramatiq.actor
            def install():
                for name in "ab": broker.add_middleware(type(name, (Named,), {})())
            import logging
            logging.disable()
        """)
        for call, want in (["install"], "after b,after a"), (["add", 1, 1], "before a,before b,add 2,after b,after a"), (["add", 0, 1], "before a"):
            self.send(s, *call)
            self.assertEqual(answer(s)[1]["t"], "ok")
            self.assertEqual(",".join(self.notes()), want)

    def test_limits(self):
        s = self.worker("""
            @dramatiq.actor(time_limit=200, max_retries=0)
            def slow():
                try:
                    for _ in range(2000): time.sleep(0.01)
                except Interrupt as e:
                    note(type(e).__name__)
                    raise
            @dramatiq.actor
            def long():
                note("long")
                for _ in range(2000): time.sleep(0.01)
        """)
        self.send(s, "slow")
        self.assertEqual(answer(s)[1]["kind"], "TimeLimitExceeded")
        self.assertEqual(self.notes(), ["TimeLimitExceeded"])
        for id, reason, want in (2, "shutdown", "ok"), (3, "revoked", "error"):
            self.send(s, "long")
            self.assertEqual(self.notes(1), ["long"])
            s.send({"t": "cancel", "id": id, "reason": reason})
            s.process.send_signal(signal.SIGUSR1)
            self.assertEqual(answer(s)[1]["t"], want)
            self.assertEqual(self.notes(), ["enqueue long 1 True"] if want == "ok" else [])

    def test_cancelled_before_it_began(self):
        s = self.worker("""
            @dramatiq.actor
            def wait():
                note("long")
                while not os.path.exists("go"): time.sleep(0.01)
        """)
        self.send(s, "wait")
        self.send(s, "add", 1, 2)
        self.assertEqual(self.notes(1), ["long"])
        s.send({"t": "cancel", "id": 2, "reason": "revoked"})
        s.process.send_signal(signal.SIGUSR1)
        open(os.path.join(self.folder, "go"), "w").close()
        self.assertEqual((answer(s)[1]["t"], answer(s)[1]["kind"]), ("ok", "Cancelled"))
        self.assertEqual(self.notes(), [])

    def test_inspect(self):
        self.write(textwrap.dedent("""
            import dramatiq
            from dramatiq.brokers.rabbitmq import RabbitmqBroker
            from dramatiq.brokers.stub import StubBroker
            print("hello")
            mine = RabbitmqBroker(url="amqps://u:p%2F@host:5673/v", max_priority=5)
            dramatiq.set_broker(mine)
            @dramatiq.actor(queue_name="q")
            def add(): pass
            other = StubBroker()
        """))
        command = [self.python, "-m", "magne_actors.dramatiq", "inspect"]
        for module, code in ("proj", 0), ("proj:mine", 0), ("proj:other", 2), ("proj:nothing", 2), ("nothing", 2):
            run = subprocess.run([*command, module], cwd=self.folder, env=self.env, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, timeout=PATIENCE)
            found = json.loads(run.stdout)
            self.assertEqual((run.returncode, "error" in found), (code, code == 2), module)
            if code == 0:
                arguments = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "q.XQ", "x-max-priority": 5}
                self.assertEqual((found["broker_url"], found["tasks"]), ("amqps://u:p%2F@host:5673/v", ["add"]))
                queues = [(q["name"], q["arguments"]) for q in found["queues"]]
                self.assertEqual(queues, [("q", arguments), ("q.DQ", arguments), ("q.XQ", {"x-message-ttl": 604800000})])


if __name__ == "__main__":
    unittest.main()
