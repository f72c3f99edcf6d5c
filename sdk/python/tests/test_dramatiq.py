"""Drives workers of Dramatiq applications over pipes as magne-actors does, without a broker."""

import json
import os
import pickle
import signal
import subprocess
import tempfile
import textwrap
import unittest

from .test_celery import answer, notes, python_with
from .test_worker import PATIENCE, SDK_DIR, Supervisor
from .test_outcomes import FREED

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


class DramatiqCase(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.python = python_with("dramatiq, pika", needed=False)

    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder, self.path = folder.name, os.path.join(folder.name, "notes")
        path = os.pathsep.join(filter(None, (SDK_DIR, os.environ.get("PYTHONPATH"))))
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
        message = {
            "queue_name": queue,
            "actor_name": actor,
            "args": args,
            "kwargs": {},
            "options": options,
            "message_id": "x",
            "message_timestamp": 1,
        }
        s.task(actor, body=b"{}\n" + json.dumps(message).encode(), ct="application/vnd.magne.raw", hdr={})


class Dramatiq(DramatiqCase):
    def test_outcomes(self):
        s = self.worker()
        self.send(s, "add", 2, 3)
        self.assertEqual(answer(s)[1], {"t": "ok", "id": 1})
        self.send(s, "add", 2, 4, queue="default.DQ", eta=1)  # the eta has passed
        self.assertEqual(answer(s)[1], {"t": "ok", "id": 2})
        self.assertEqual(self.notes(), ["add 5", "add 6"])
        self.send(s, "fails", "ValueError('no width')")  # Dramatiq publishes the retry
        retried = answer(s)[1]
        self.assertGreater(retried.pop("after_ms"), 0)
        self.assertEqual(retried, {"t": "ok", "id": 3, "kind": "ValueError", "msg": "no width"})
        self.assertEqual(self.notes(), ["ran", "enqueue fails 1 True"])
        self.send(s, "fails", "ValueError('no width')", retries=1)
        _, head, body = answer(s)
        self.assertEqual(
            (head["t"], head["permanent"], head["kind"], head["msg"]), ("error", True, "ValueError", "no width")
        )
        self.assertIn(b"proj.py", body)
        self.send(s, "nobody")
        head = answer(s)[1]
        self.assertEqual((head["kind"], "no actor nobody" in head["msg"]), ("ActorNotFound", True))
        s.task("x", body=b"{", ct="application/vnd.magne.raw", hdr={})
        self.assertEqual(answer(s)[1]["kind"], "DecodeError")
        self.assertEqual(s.end()[0], 0)

    def test_the_variables_of_a_failed_actor_are_freed_before_the_next_one(self) -> None:
        actors = """
    @dramatiq.actor(max_retries=1)
    def allocates():
        allocate()
    @dramatiq.actor
    def count():
        note(f"{len(blocks)} blocks")
"""
        for threads in "1", "2":
            s = self.worker(FREED + actors, "--threads", threads)
            for retries in 0, 1:
                self.send(s, "allocates", retries=retries)
                self.assertEqual(answer(s)[1]["kind"], "MemoryError")
                self.send(s, "count")
                answer(s)
                self.assertEqual(self.notes()[-1], "0 blocks")

    def test_a_rate_limit_is_not_a_failure(self):
        s = self.worker()
        for error in "Retry", "RateLimitExceeded":
            self.send(s, "fails", f"dramatiq.{error}('not now')")
            head = answer(s)[1]
            self.assertEqual((head["t"], head["kind"], head["msg"]), ("ok", "Retry", "not now"))

    def test_a_time_limit_is_reported(self):
        s = self.worker("""
            @dramatiq.actor(time_limit=3_600_000)
            def export(): pass
        """)
        for options, want in ({}, 3_600_000), ({"time_limit": 5000}, 5000):
            self.send(s, "export", **options)
            self.assertEqual(s.wait("begin")[0]["after_ms"], want)
            self.assertEqual(answer(s)[1]["t"], "ok")

    def test_an_actor_whose_code_has_not_run(self):
        s = self.worker("""
            async def save(): note("saved")
            @dramatiq.actor
            def coroutine(): return save()
            @dramatiq.actor
            def generator(): yield note("ran")
        """)
        for name in "coroutine", "generator":
            self.send(s, name)
            head = answer(s)[1]
            self.assertEqual(
                (head["t"], head.get("permanent"), f"returned a {name}" in head.get("msg", "")), ("error", True, True)
            )
        self.assertEqual(self.notes(), [])

    def test_another_encoder(self):
        s = self.worker("dramatiq.set_encoder(dramatiq.PickleEncoder())")
        for options, want, noted in ({}, "ok", ["add 3"]), ({"eta": 1}, "ok", ["add 3"]), ({"eta": 1e13}, "retry", []):
            message = {"queue_name": "default", "actor_name": "add", "args": (1, 2), "kwargs": {}, "options": options}
            s.task("dramatiq", body=b"{}\n" + pickle.dumps(message), ct="application/vnd.magne.raw", hdr={})
            self.assertEqual((answer(s)[1]["t"], self.notes()), (want, noted))

    def test_the_message_is_the_one_that_dramatiq_decodes(self):
        s = self.worker("""
            broker.add_middleware(dramatiq.middleware.CurrentMessage())
            @dramatiq.actor
            def compare(*_):
                message = dramatiq.middleware.CurrentMessage.get_current_message().copy()
                note(f"{message == dramatiq.Message.decode(message.encode())} {message.args}")
        """)
        self.send(s, "compare", float("inf"), "\xe4")
        self.assertEqual((answer(s)[1]["t"], self.notes()), ("ok", ["True (inf, '\xe4')"]))

    def test_pipeline(self):
        s = self.worker()
        self.send(
            s,
            "add",
            1,
            2,
            pipe_target={"queue_name": "default", "actor_name": "fails", "args": [], "kwargs": {}, "options": {}},
        )
        self.assertEqual((answer(s)[1]["t"], self.notes()), ("ok", ["add 3", "enqueue fails None False"]))

    def test_actors_that_ask_for_it_hear_of_a_stop(self):
        source = """
            @dramatiq.actor(notify_shutdown=True)
            def polite():
                try:
                    note("began")
                    for _ in range(2000): time.sleep(0.01)
                except dramatiq.middleware.Shutdown:
                    note("heard")
        """
        for threads, number in ("1", signal.SIGINT), ("2", signal.SIGINT), ("2", signal.SIGTERM):
            s = self.worker(source, "--threads", threads)
            self.send(s, "polite")
            self.assertEqual(self.notes(1), ["began"])
            s.process.send_signal(number)
            # SIGTERM does not come from magne-actors, so the worker has to announce that it stops.
            want = {"ok", "bye"} if number == signal.SIGTERM else {"ok"}
            while want:
                want.discard(s.read()[0]["t"])
            self.assertEqual((self.notes(), s.end()[0]), (["heard"], 0))

    def test_a_process_that_is_scaled_down_interrupts_no_actor(self):
        s = self.worker(
            """
            @dramatiq.actor(notify_shutdown=True)
            def polite():
                note("began")
                for _ in range(50): time.sleep(0.01)
                note("finished")
        """,
            "--threads",
            "2",
        )
        self.send(s, "polite")
        self.assertEqual(self.notes(1), ["began"])
        s.send({"t": "drain", "deadline_ms": 60000})
        self.assertEqual((answer(s)[1], self.notes()), ({"t": "ok", "id": 1}, ["finished"]))

    def test_a_paused_worker_returns_its_message_at_the_shutdown(self):
        source = """
            class Pausing(Middleware):
                def after_worker_boot(self, broker, worker): worker.pause()
            broker.add_middleware(Pausing())
        """
        for threads in "1", "2":
            s = self.worker(source, "--threads", threads)
            self.send(s, "add", 1, 2)
            s.process.send_signal(signal.SIGINT)
            self.assertEqual((answer(s)[1]["t"], self.notes(), s.end()[0]), ("retry", [], 0))

    def test_a_thread_that_never_ends_does_not_prevent_the_exit(self):
        s = self.worker("import threading; threading.Thread(target=time.sleep, args=(600,)).start()")
        self.assertEqual(s.end()[0], 0)

    def test_a_queue_that_is_declared_too_late_is_reported(self):
        s = self.worker("""
            class Late(Middleware):
                def before_worker_boot(self, broker, worker): broker.declare_queue("late")
            broker.add_middleware(Late())
        """)
        self.assertEqual([line.split()[3] for line in s.end()[1].splitlines() if "was not declared" in line], ["late"])

    def test_logging_is_set_up_before_the_import(self):
        s = self.worker("""
            import logging
            logging.info("while it is imported")
            logging.root.addHandler(logging.FileHandler(os.environ["NOTES"]))
            @dramatiq.actor
            def logs(): logging.info("a line")
        """)
        self.send(s, "logs")
        head = s.wait("log")[0]
        self.assertEqual(
            (head["id"], head["msg"], answer(s)[1]["t"], self.notes()[-1:]), (1, "a line", "ok", ["a line"])
        )
        self.assertIn("INFO while it is imported", s.end()[1])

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
            self.assertEqual(
                sorted(set(found)),
                sorted(
                    {
                        "after_process_boot",
                        "before_worker_boot",
                        "after_worker_thread_boot",
                        "after_worker_boot",
                        "before_process_message",
                        "add 2",
                        "after_process_message",
                        "before_ack",
                        "after_ack",
                        "before_worker_thread_shutdown",
                        "before_worker_shutdown",
                        "after_worker_shutdown",
                    }
                ),
            )
            self.assertEqual(found.count("after_worker_thread_boot"), int(threads))

    def test_threads(self):
        s = self.worker(
            """
            import threading
            both = threading.Barrier(2, timeout=20)
            @dramatiq.actor
            def meet(): both.wait()
        """,
            "--threads",
            "2",
        )
        self.send(s, "meet")
        self.send(s, "meet")
        self.assertEqual({answer(s)[1]["id"], answer(s)[1]["id"]}, {1, 2})

    def test_spare_threads_come_back_after_short_actors(self):
        s = self.worker(
            """
            import threading
            everybody = threading.Barrier(4, timeout=20)
            @dramatiq.actor(max_retries=0)
            def meet(wanted):
                if wanted: everybody.wait()
        """,
            "--threads",
            "4",
        )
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
        for call, want in (
            (["install"], "after b,after a"),
            (["add", 1, 1], "before a,before b,add 2,after b,after a"),
            (["add", 0, 1], "before a"),
        ):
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
        for id, reason, want in (2, "timeout", "ok"), (3, "revoked", "error"):
            self.send(s, "long")
            self.assertEqual(self.notes(1), ["long"])
            s.send({"t": "cancel", "id": id, "reason": reason})
            s.process.send_signal(signal.SIGUSR1)
            self.assertEqual(answer(s)[1]["t"], want)
            self.assertEqual(self.notes(), ["enqueue long 1 True"] if want == "ok" else [])

    def test_a_cancellation_stops_only_its_own_thread(self):
        s = self.worker(
            """
            @dramatiq.actor
            def wait():
                note("started")
                while not os.path.exists("go"): time.sleep(0.01)
        """,
            "--threads",
            "3",
        )
        for _ in range(3):
            self.send(s, "wait")
        self.notes(3)
        for id in 2, 3:  # first while all threads are busy, and then while one reads
            s.send({"t": "cancel", "id": id, "reason": "revoked"})
            s.process.send_signal(signal.SIGUSR1)
            head = answer(s)[1]
            self.assertEqual((head["id"], head["kind"], head["permanent"]), (id, "Revoked", True))
        open(os.path.join(self.folder, "go"), "w").close()
        self.assertEqual(answer(s)[1], {"t": "ok", "id": 1})
        self.assertEqual(self.notes(), [])  # no retry was sent

    def test_threads_keep_the_applications_handler_of_sigusr1(self):
        for install in (
            "signal.signal(signal.SIGUSR1, lambda *_: note('called'))",
            "faulthandler.register(signal.SIGUSR1, open('notes', 'a'))",
        ):
            s = self.worker("import faulthandler, signal; " + install, "--threads", "2")
            s.process.send_signal(signal.SIGUSR1)
            self.assertTrue(self.notes(1), install)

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

    def inspect(self, *words, cwd=None):
        command = [self.python, "-m", "magne_actors.dramatiq", "inspect", *words]
        run = subprocess.run(command, cwd=cwd or self.folder, env=self.env, capture_output=True, timeout=PATIENCE)
        return run.returncode, json.loads(run.stdout), run.stderr.decode()

    def test_inspect_without_a_broker_from_elsewhere(self):
        self.write("import dramatiq, os\nassert os.getcwd() == '/'\ndramatiq.actor(lambda: None)")
        _, found, stderr = self.inspect("proj", "--path", self.folder, "--queue", "more", cwd="/")
        self.assertEqual((found["broker_url"], [q["name"] for q in found["queues"]]), (None, ["default", "more"]))
        self.assertIn("no actor of the application has the queue more", stderr)

    def test_inspect_a_django_project(self):
        self.python = python_with("django, django_dramatiq, dramatiq, pika", needed=False)
        os.mkdir(os.path.join(self.folder, "shop"))
        files = {
            "manage.py": "import os, sys\nfrom django.core.management import execute_from_command_line\n"
            "os.environ.setdefault('DJANGO_SETTINGS_MODULE', 'proj')\nsys.exit(execute_from_command_line(sys.argv))",
            "shop/__init__.py": "",
            "shop/tasks.py": "import dramatiq\n@dramatiq.actor(queue_name='orders')\ndef ship(): pass",
            "proj.py": "INSTALLED_APPS = ['django_dramatiq', 'shop']\n"
            "DRAMATIQ_BROKER = {'BROKER': 'dramatiq.brokers.rabbitmq.RabbitmqBroker', 'OPTIONS': {}, 'MIDDLEWARE': []}",
        }
        for name, text in files.items():
            with open(os.path.join(self.folder, name), "w") as f:
                f.write(text)
        _, found, stderr = self.inspect("django_dramatiq.setup")
        self.assertEqual(found.get("tasks"), ["delete_old_tasks", "ship"], stderr)
        self.assertEqual([q["name"] for q in found["queues"]], ["default", "orders"])

    def test_inspect(self):
        self.write(
            textwrap.dedent("""
            import dramatiq
            from dramatiq.brokers.rabbitmq import RabbitmqBroker
            from dramatiq.brokers.stub import StubBroker
            print("hello")
            mine = RabbitmqBroker(url="amqps://u:p%2F@host:5673/v", max_priority=5)
            dramatiq.set_broker(mine)
            @dramatiq.actor(queue_name="q")
            def add(): pass
            other = StubBroker()
        """)
        )
        for module, code in (
            ("proj", 0),
            ("proj:mine", 0),
            ("proj:other", 2),
            ("proj:nothing", 2),
            ("proj:__name__", 2),
            ("nothing", 2),
        ):
            status, found, _ = self.inspect(module)
            self.assertEqual((status, "error" in found), (code, code == 2), module)
            if code == 0:
                arguments = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "q.XQ", "x-max-priority": 5}
                self.assertEqual((found["broker_url"], found["tasks"]), ("amqps://u:p%2F@host:5673/v", ["add"]))
                queues = [(q["Name"], q["Args"]) for q in found["queues"][0]["topology"]["Queues"]]
                self.assertEqual(
                    queues, [("q", arguments), ("q.DQ", arguments), ("q.XQ", {"x-message-ttl": 604800000})]
                )
