"""Lifespan and around hooks, Django's connections, Sentry, and `python3 -m magne_actors`, in real worker processes."""

import importlib.util
import json
import os
import pathlib
import signal
import sys
import tempfile
import textwrap
import unittest

from .test_worker import Supervisor

HOOKS = """
    import asyncio, contextvars, sys, threading, time
    worker, trail = Worker(), contextvars.ContextVar("trail", default="")
    def plain(task, run):
        trail.set(trail.get() + "p")
        task.thread = threading.get_ident()
        try:
            return run()
        finally:
            task.progress(100, "left")
            trail.set("")
    async def on_loop(task, run):
        trail.set(trail.get() + "a")
        return await run()
    @worker.task
    def blocking():
        return [trail.get(), current().thread == threading.get_ident()]
    @worker.task
    def decorated(seconds):
        async def inner():
            print("started", flush=True)
            await asyncio.sleep(0)
            for _ in range(20 * seconds):  # a long sleep could delay the signal handler
                await asyncio.sleep(0.05)
            return trail.get()
        return inner()
    @worker.task
    def leave():
        sys.exit(3)
    @worker.lifespan
    def resources():
        print("open", file=sys.stderr)
        yield
        print("close", file=sys.stderr)
"""


def result(supervisor, task, *args):
    supervisor.task(task, *args)
    head, body = reply(supervisor)
    return json.loads(body or "null") if head["t"] == "ok" else head


def reply(supervisor):
    while True:
        head, body = supervisor.read()
        if head["t"] in ("ok", "error", "retry"):
            return head, body


class Hooks(unittest.TestCase):
    def test_around(self):
        for hooks, trail in ("plain", "p"), ("plain, on_loop, plain", "pap"):
            with (
                self.subTest(hooks),
                Supervisor(HOOKS + f"    for hook in [{hooks}]: worker.around(hook)\n    worker.run()") as s,
            ):
                caps = s.hello()["caps"]
                self.assertEqual(result(s, "blocking"), [trail, True])
                self.assertEqual(result(s, "decorated", 0), trail)
                self.assertEqual(result(s, "leave")["kind"], "SystemExit")
                self.assertTrue(result(s, "blocking", "extra")["permanent"])
                self.assertEqual(result(s, "other")["msg"], "no task 'other' here")
                s.process.stdout.readline()
                id = s.task("decorated", 600)
                s.process.stdout.readline()
                s.send({"t": "cancel", "id": id, "reason": "timeout"})
                if "cancel-signal" in caps:
                    s.process.send_signal(signal.SIGUSR1)
                self.assertEqual(s.wait("progress")[0]["msg"], "left")
                self.assertEqual(reply(s)[0]["kind"], "Cancelled")
                self.assertEqual(s.end(), (0, "open\nclose\n"))

    def test_async_lifespan_and_a_hook_that_does_not_await(self):
        source = """
            import asyncio, sys
            worker, loops = Worker(), []
            @worker.lifespan
            async def resources():
                worker.step("connecting")
                loops.append(asyncio.get_running_loop())
                yield
                print("closed", file=sys.stderr)
            @worker.around
            async def hook(task, run):
                coroutine = run()
                if task.name == "same_loop":
                    return await coroutine
            @worker.task
            async def same_loop():
                return loops == [asyncio.get_running_loop()]
            worker.add(print)
            worker.run()
        """
        with Supervisor(source) as s:
            self.assertEqual(s.read()[0], {"t": "step", "msg": "connecting"})  # before hello
            s.hello()
            self.assertIs(result(s, "same_loop"), True)
            self.assertIn("return await run()", result(s, "print")["msg"])
            self.assertIn("closed", s.end()[1])

    def test_a_lifespan_may_log_before_the_worker_is_ready(self):
        source = """
            import logging
            worker = Worker()
            @worker.lifespan
            def resources():
                logging.warning("connecting")
                yield
            worker.add(print)
            worker.run()
        """
        with Supervisor(source) as s:
            s.hello()  # fails if another frame comes first
            self.assertIn("connecting", s.end()[1])

    def test_hooks_that_cannot_work(self):
        from magne_actors import Worker

        with self.assertRaisesRegex(TypeError, "needs a yield"):
            Worker().lifespan(lambda: None)
        with self.assertRaisesRegex(TypeError, "cannot use yield"):
            Worker().around(lambda task, run: (yield))

    @unittest.skipUnless(importlib.util.find_spec("sentry_sdk"), "needs sentry_sdk")
    def test_sentry_as_documented(self):
        source = textwrap.dedent("""
            import functools, sentry_sdk
            worker, events = Worker(concurrency=2), []
            class Recorder(sentry_sdk.transport.Transport):
                def capture_envelope(self, envelope):
                    if event := envelope.get_event():
                        events.append([event["tags"]["task"], event["exception"]["values"][-1]["type"]])
            sentry_sdk.init = functools.partial(sentry_sdk.init, dsn="http://key@127.0.0.1/1", transport=Recorder, auto_enabling_integrations=False)
            @worker.task
            async def later(): raise Retry()
            @worker.task
            async def on_loop(): raise KeyError()
            worker.add(lambda: 1 / 0, "plain")
            worker.add(lambda: events, "events")

            import sentry_sdk

            from magne_actors import Retry

            sentry_sdk.init()

            @worker.around
            def report_errors(task, run):
                with sentry_sdk.isolation_scope() as scope:
                    scope.set_tags({"task": task.name, "job_id": task.job_id, "attempt": task.attempt})
                    try:
                        return run()
                    except Exception as error:
                        if not isinstance(error, Retry):
                            sentry_sdk.capture_exception()
                        raise

            worker.run()
        """)
        with Supervisor(source) as s:
            s.hello()
            self.assertEqual(
                [result(s, task)["t"] for task in ("later", "on_loop", "plain")], ["retry", "error", "error"]
            )
            self.assertEqual(result(s, "events"), [["on_loop", "KeyError"], ["plain", "ZeroDivisionError"]])


class Command(unittest.TestCase):
    def start(self, files, *args):
        app = tempfile.TemporaryDirectory()
        self.addCleanup(app.cleanup)
        for name, text in files.items():
            os.makedirs(os.path.dirname(os.path.join(app.name, name)), exist_ok=True)
            pathlib.Path(app.name, name).write_text(textwrap.dedent(text))
        return Supervisor(command=[sys.executable, "-B", "-m", "magne_actors", *args], cwd=app.name)

    def test_decodes(self):
        tasks = """
            import datetime
            from magne_actors import Jobs, Worker
            worker = Worker(jobs=Jobs())
            @worker.task
            def tomorrow(day: datetime.date):
                return day + datetime.timedelta(days=1)
            worker.add(lambda: b"123", "binary")
        """
        with self.start({"tasks.py": tasks}, "tasks:worker") as s:
            s.hello()
            self.assertEqual([result(s, "tomorrow", "2030-01-31"), result(s, "binary")], ["2030-02-01", "MTIz"])
            head = result(s, "tomorrow", "soon")
            self.assertEqual(
                (head["permanent"], head["msg"]), (True, "task tomorrow: argument day: want a date such as 2030-01-31")
            )

    def test_errors(self):
        tasks = "from magne_actors import Worker\nworker, empty = Worker(decode=True), Worker()\n@worker.task\ndef f(x: 'Missing'): pass"
        for target, error in {
            "tasks:wroker": "no Worker named wroker",
            "tasks:empty": "has no tasks",
            "tasks": "the annotation of x",
            "broken": "broken.py, line 2)",
        }.items():
            with self.subTest(target), self.start({"tasks.py": tasks, "broken.py": "\ndef ("}, target) as s:
                code, said = s.end()
                self.assertEqual(code, 1)
                self.assertIn(error, said)

    @unittest.skipUnless(importlib.util.find_spec("django"), "needs Django")
    def test_django(self):
        """A task finds a working connection and an empty query log, whatever the task before it has done."""
        files = {
            "settings.py": """
                DEBUG, SECRET_KEY, INSTALLED_APPS = True, "x", ["shop"]
                DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": "db"}}
            """,
            "jobs.py": "from magne_actors import Worker\nworker, threads = Worker(), Worker(concurrency=2)",
            "shop/__init__.py": "",
            "shop/tasks.py": """
                from asgiref.sync import sync_to_async
                from django.db import connection
                from jobs import threads, worker
                @worker.task
                @threads.task
                def query():
                    connection.cursor().execute("select 1")
                    connection.connection.close()  # as if the server had closed it
                    return len(connection.queries)
                @threads.task
                async def aquery():
                    return await sync_to_async(query)()
            """,
        }
        for worker, tasks in ("worker", ["query"]), ("threads", ["query", "aquery"]):
            with self.subTest(worker), self.start(files, "--settings", "settings", f"jobs:{worker}") as s:
                s.hello()
                self.assertEqual([result(s, task) for task in tasks * 3], [1] * len(tasks) * 3)
