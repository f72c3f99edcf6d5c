"""Celery's execution pools, driven over pipes as in test_celery.py."""

import json
import os
import signal
import subprocess
import unittest

from . import test_dramatiq
from .test_celery import CeleryCase, answer, send

TASKS = """
    import threading
    gate = threading.Event()

    @app.task(bind=True, acks_late=True)
    def waits(self, n):
        note("waits")
        gate.wait()
        return [n, self.request.args[0]]

    @app.task
    def opens():
        gate.set()

    @app.task
    def stuck(how):
        try:
            note("stuck")
            if how == "blocked":
                threading.Event().wait()
            while True:
                try:
                    if how != "spins":
                        time.sleep(0.01)
                except BaseException:
                    if how != "stubborn":
                        raise
        except SoftTimeLimitExceeded:
            return "cleaned up"
"""


def python_with_gevent(framework):
    """The Python of the conda environment python-new, which has gevent and a recent Celery."""
    cache = os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache")
    for python in os.path.join(cache, "magne-actors", "python-new", "bin", "python3"), "/usr/bin/python3":
        if (
            os.path.exists(python)
            and subprocess.run([python, "-c", f"import {framework}, gevent"], stderr=subprocess.DEVNULL).returncode == 0
        ):
            return python
    raise unittest.SkipTest(f"needs {framework} and gevent")


def cancel(s, reason="revoked", **more):
    s.send({"t": "cancel", "id": s.ids, "reason": reason, **more})


def reaches_soft_limit(test, s, how):
    """The task ends only by its limit. On a busy machine, that may come before the task can catch it."""
    send(s, "stuck", how, timelimit=[None, 0.05])
    test.assertIn(answer(s)[1].get("kind"), (None, "SoftTimeLimitExceeded"), how)


class Concurrent:
    """The tests that threads and gevent have in common. Each uses one process, which must survive all of it."""

    def test_tasks_are_independent(self):
        s = self.worker(TASKS, "-P", self.pool)
        waiting = [send(s, "waits", n) for n in range(50)]
        self.notes(len(waiting))
        for how in "sleeps", "spins":
            reaches_soft_limit(self, s, how)
        for how in "sleeps", "spins", "blocked":
            task = send(s, "stuck", how, timelimit=[0.05, None])
            # The frame has no limit_ms, which would end the process.
            self.assertEqual(s.wait("begin")[0], {"t": "begin", "id": s.ids, "settle": True, "after_ms": 50})
            self.assertEqual(
                (answer(s)[1]["kind"], self.result(task)), ("TimeLimitExceeded", ("FAILURE", "TimeLimitExceeded")), how
            )
        self.notes()
        for how, name, want in (
            ("sleeps", "SIGTERM", ("REVOKED", "TaskRevokedError")),
            ("spins", "SIGKILL", ("REVOKED", "TaskRevokedError")),
            ("stubborn", "SIGTERM", ("REVOKED", "TaskRevokedError")),
            ("sleeps", "SIGUSR1", ("SUCCESS", "cleaned up")),
        ):
            task = send(s, "stuck", how)
            self.notes(1)
            cancel(s, signal=name)
            self.assertEqual((answer(s)[1], self.result(task)), ({"t": "ok", "id": s.ids}, want), how)
        task = send(s, "raises", "SystemExit(3)")
        self.assertEqual((answer(s)[1]["kind"], self.result(task)), ("WorkerLostError", ("FAILURE", "WorkerLostError")))
        s.send({"t": "ping", "n": 7})
        self.assertEqual(s.wait("pong")[0]["n"], 7)

        send(s, "opens")
        s.send({"t": "drain"})  # the worker must first finish its running tasks
        self.assertEqual({answer(s)[1]["t"] for _ in range(len(waiting) + 1)}, {"ok"})
        self.assertEqual([self.result(task) for task in waiting], [("SUCCESS", [n, n]) for n in range(len(waiting))])
        self.assertEqual(s.end()[0], 0)

    def test_logs_and_events_belong_to_their_task(self):
        s = self.worker(
            TASKS
            + """
    import logging
    from magne_actors._frameworks.events import Events
    Events._send = lambda self, kind, uuid, **_: note(f"{kind} {uuid}")
    signals.worker_process_init.connect(lambda **_: note("worker_process_init"), weak=False)

    @app.task(acks_late=True)
    def logs(n):
        gate.wait()
        logging.getLogger("proj").warning("task %d", n)
        """,
            "-P",
            self.pool,
        )
        first = send(s, "logs", 1, hdr={"magne-events": "w@h", "magne-received": "true"})
        second = send(s, "logs", 2, hdr={"magne-events": "w@h"})
        self.assertEqual(set(self.notes(3)), {f"started {first}", f"received {second}", f"started {second}"})
        send(s, "opens")
        logged = [s.wait("log")[0] for _ in range(2)]
        self.assertEqual({(head["id"], head["msg"]) for head in logged}, {(1, "task 1"), (2, "task 2")})


class Threads(Concurrent, CeleryCase):
    pool = "threads"


class Gevent(Concurrent, CeleryCase):
    pool = "gevent"

    @classmethod
    def setUpClass(cls):
        cls.python = python_with_gevent("celery")

    def test_prefork_with_an_application_that_patches(self):
        s = self.worker("    from gevent import monkey; monkey.patch_all()" + TASKS)
        for how in "sleeps", "spins":
            reaches_soft_limit(self, s, how)


class Prefork(CeleryCase):
    def test_terminate_with_a_signal(self):
        s = self.worker(
            TASKS
            + """
    @app.task
    def handles():
        told = []
        signal.signal(signal.SIGTERM, lambda number, _: told.append(number))
        note("handles")
        while not told:
            time.sleep(0.01)
        return told
    signals.task_revoked.connect(lambda terminated, signum, **_: note(f"revoked {terminated} {int(signum)}"), weak=False)
        """
        )
        for name, args, number, want in (
            ("stuck", ["sleeps"], signal.SIGTERM, ("REVOKED", "TaskRevokedError")),
            ("stuck", ["sleeps"], signal.SIGUSR1, ("SUCCESS", "cleaned up")),
            ("handles", [], signal.SIGTERM, ("SUCCESS", [15])),
        ):
            task = send(s, name, *args)
            self.notes(1)
            s.wait("begin")
            cancel(s, signal=number.name)
            s.process.send_signal(signal.SIGUSR1)
            if want[0] == "SUCCESS":
                self.assertEqual(s.read()[0], {"t": "begin", "id": s.ids, "keep": True})
            self.assertEqual(
                (answer(s)[1]["t"], self.result(task), self.notes()), ("ok", want, [f"revoked True {int(number)}"])
            )

    def test_pool_names(self):
        self.write("import os, celery\napp = celery.Celery()\napp.conf.worker_pool = os.environ['POOL']")
        for setting, options, want in (
            ("celery.concurrency.thread:TaskPool", [], "threads"),
            ("threads", ["-P", "solo"], "solo"),
            ("eventlet", [], "use -P gevent, which runs tasks in greenlets too"),
        ):
            command = [self.python, "-m", "magne_actors.celery", "inspect", "-A", "proj", *options]
            found = json.loads(
                subprocess.run(command, cwd=self.folder, env={**self.env, "POOL": setting}, capture_output=True).stdout
            )
            self.assertEqual(found.get("pool") or found["do"], want)

    def test_solo_starts_no_companion_only_to_mark_revoked_jobs(self):
        self.write("import celery\napp = celery.Celery(backend='cache+memory://')")

        def inspect(*options):
            command = [self.python, "-m", "magne_actors.celery", "inspect", "-A", "proj", *options]
            found = json.loads(subprocess.run(command, cwd=self.folder, env=self.env, capture_output=True).stdout)
            return found["remote"]["companion"], found["remote"]["marks_revoked"]

        needed, marks = inspect("-P", "prefork")  # it depends on the version of Celery
        self.assertEqual(needed, marks)
        self.assertEqual(inspect("-P", "solo"), (False, False))
        self.assertEqual(inspect("-P", "solo", "--beat"), (True, marks))


class DramatiqGevent(test_dramatiq.DramatiqCase):
    @classmethod
    def setUpClass(cls):
        cls.python = python_with_gevent("dramatiq")

    def test_actors_are_independent(self):
        s = self.worker(
            """
            class Threads(Middleware):
                def before_worker_thread_shutdown(self, broker, thread): note("thread ends")
            broker.add_middleware(Threads())

            @dramatiq.actor(notify_shutdown=True, max_retries=0)
            def waits():
                try:
                    note("waits")
                    for _ in range(12000):  # a long sleep could delay the signal handler
                        time.sleep(0.05)
                except dramatiq.middleware.Shutdown:
                    pass
        """,
            "--gevent",
        )
        for _ in range(20):
            self.send(s, "waits")
        self.notes(20)
        cancel(s)
        head = answer(s)[1]
        self.assertEqual((head["id"], head["kind"], head["permanent"]), (20, "Revoked", True))
        self.send(s, "waits", time_limit=50)
        self.assertEqual(answer(s)[1]["kind"], "TimeLimitExceeded")
        self.notes()
        s.process.send_signal(signal.SIGINT)  # the pool begins to stop
        self.assertEqual({answer(s)[1]["t"] for _ in range(19)}, {"ok"})
        self.assertEqual((s.end()[0], self.notes()), (0, ["thread ends"] * 20))  # the last actor has reused a greenlet
