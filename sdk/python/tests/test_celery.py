"""Drives workers of Celery applications over pipes as magne-actors does, without a broker."""

import json
import os
import pickle
import signal
import subprocess
import sys
import tempfile
import textwrap
import time
import unittest
import uuid
import zlib

from .test_worker import PATIENCE, SDK_DIR, Supervisor


def python_with(module, needed=True):
    """Return this Python or Debian's, whichever has the module."""
    for python in sys.executable, "/usr/bin/python3":
        if subprocess.run([python, "-c", f"import {module}"], stderr=subprocess.DEVNULL).returncode == 0:
            return python
    if needed and os.environ.get("CI"):
        raise RuntimeError(f"no Python with {module}: scripts/install-deps.sh installs it")
    raise unittest.SkipTest(f"needs {module}")


APP = """
    import os, signal, sys, time
    from celery import Celery, Task, signals
    from celery.exceptions import Ignore, Reject, SoftTimeLimitExceeded
    here = os.environ["HERE"]
    app = Celery("proj", broker="filesystem://", backend="file://" + here + "/results")
    app.conf.broker_transport_options = {"data_folder_in": here + "/queue", "data_folder_out": here + "/queue"}

    def note(text):
        with open(here + "/notes", "a") as f:
            f.write(text + "\\n")

    def wait_for_signal():
        for _ in range(400):  # Python handles a signal that arrives just before a sleep only after that sleep
            time.sleep(0.05)

    @app.task
    def add(x, y):
        return x + y

    @app.task(bind=True)
    def raises(self, what):
        note("ran " + what)
        raise eval(what)

    @app.task(acks_late=True)
    def late(what):
        note("ran " + what)
        return eval(what) and 1
"""


def notes(path, least=0):
    """Wait until the application has written enough lines since the last call, and return them."""
    end, found = time.monotonic() + PATIENCE, ""
    while True:
        if os.path.exists(path):
            with open(path) as f:
                found = f.read()
        if found.count("\n") >= least:
            break
        if time.monotonic() > end:
            raise AssertionError(f"noted in time: {found!r}")
        time.sleep(0.01)
    if found:
        os.remove(path)
    return found.splitlines()


class CeleryCase(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.python = python_with("celery")

    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = folder.name
        for name in "results", "queue":
            os.mkdir(os.path.join(self.folder, name))
        self.env = {"PYTHONPATH": SDK_DIR, "PYTHONDONTWRITEBYTECODE": "1", "HERE": self.folder}

    def write(self, source, name="proj.py"):
        path = os.path.join(self.folder, name)
        os.makedirs(os.path.dirname(path), exist_ok=True)
        with open(path, "w") as f:
            f.write(textwrap.dedent(source))

    def worker(self, source="", *options, **env):
        """Start a worker, and wait for its hello frame."""
        self.write(textwrap.dedent(APP) + textwrap.dedent(source))
        command = [self.python, "-m", "magne_actors.celery", "worker", "-A", "proj", *options]
        s = self.enterContext_(Supervisor(command=command, env={**self.env, **env}, cwd=self.folder))
        s.hello()
        return s

    def enterContext_(self, context):  # unittest has it from Python 3.11 on
        value = context.__enter__()
        self.addCleanup(context.__exit__, None, None, None)
        return value

    def result(self, task):
        """Return a task's state in the result backend, and its result or the class of its error."""
        with open(os.path.join(self.folder, "results", "celery-task-meta-" + task)) as f:
            found = json.load(f)
        result = found["result"]
        return found["status"], result.get("exc_type", result) if isinstance(result, dict) else result

    def notes(self, least=0):
        return notes(os.path.join(self.folder, "notes"), least)

    def published(self):
        """Return the headers of the messages that tasks have published since the last call."""
        folder, found = os.path.join(self.folder, "queue"), []
        for name in sorted(os.listdir(folder)):
            with open(os.path.join(folder, name)) as f:
                found.append(json.load(f)["headers"])
            os.remove(os.path.join(folder, name))
        return found


def send(s, name, *args, hdr=None, properties=None, embed=None, **headers):
    """Publish a task as Celery does, protocol 2; returns its id."""
    task = str(uuid.uuid4())
    body = json.dumps([args, {}, {"callbacks": None, "errbacks": None, "chain": None, "chord": None, **(embed or {})}])
    raw(
        s,
        body.encode(),
        {"content_type": "application/json", "content_encoding": "utf-8", "correlation_id": task, **(properties or {})},
        {
            "lang": "py",
            "task": "proj." + name,
            "id": task,
            "root_id": task,
            "retries": 0,
            "timelimit": [None, None],
            **headers,
        },
        hdr,
    )
    return task


def raw(s, body, properties, headers, hdr=None, **route):
    message = {
        "properties": properties,
        "headers": headers,
        "exchange": "",
        "routing_key": "celery",
        "redelivered": False,
        **route,
    }
    s.ids += 1
    head = {"t": "task", "id": s.ids, "name": "celery", "attempt": 1, "ct": "application/vnd.magne.raw"}
    s.send({**head, "hdr": {"magne-queue": "celery", **(hdr or {})}}, json.dumps(message).encode() + b"\n" + body)


def answer(s):
    """Read up to a task's reply. Return whether the task was acked early, and the reply's header and body."""
    settled = False
    while True:
        head, body = s.read()
        settled = settled or head["t"] == "begin" and head.get("settle", False)
        if head["t"] in ("ok", "error", "retry"):
            return settled, head, body


class Tasks(CeleryCase):
    def test_a_task_whose_code_has_not_run(self):
        s = self.worker("""
            @app.task(ignore_result=True)
            async def coroutine(): note("ran")
            @app.task(ignore_result=True)
            def generator(): yield note("ran")
            @app.task(ignore_result=True)
            async def async_generator(): yield note("ran")
            @app.task
            async def stored(): note("ran")
        """)
        for name, said in (
            ("coroutine", "a coroutine"),
            ("generator", "a generator"),
            ("async_generator", "a generator"),
            ("stored", "coroutine"),
        ):
            send(s, name)
            head = answer(s)[1]
            self.assertEqual(
                (head["t"], head.get("permanent"), said in head.get("msg", "")), ("error", True, True), head
            )
        self.assertEqual(self.notes(), [])

    def test_delay(self):
        s = self.worker()
        task = send(s, "add", 2, 3)
        self.assertEqual(s.read()[0], {"t": "begin", "id": 1, "settle": True})
        self.assertEqual(s.read()[0], {"t": "ok", "id": 1})
        self.assertEqual(self.result(task), ("SUCCESS", 5))
        self.assertEqual(s.end()[0], 0)

    def test_outcomes(self):
        s = self.worker()
        task = send(s, "raises", "ValueError('no width')")
        _, head, body = answer(s)
        self.assertEqual(
            (head["t"], head["permanent"], head["kind"], head["msg"]), ("error", True, "ValueError", "no width")
        )
        self.assertIn(b"proj.py", body)
        self.assertEqual(self.result(task), ("FAILURE", "ValueError"))
        for name, what, want in (
            ("raises", "Ignore()", "ok"),
            ("raises", "Reject('x', requeue=True)", "ok"),  # the message is already acknowledged
            ("raises", "self.update_state(state='FAILURE', meta=KeyError()) or Ignore()", "ok"),
            ("late", "1", "ok"),
            ("late", "exec('raise Ignore()')", "ok"),
            ("late", "exec('raise Reject(requeue=True)')", "retry"),
            ("late", "exec('raise Reject()')", "error"),
            ("late", "1/0", "error"),
        ):
            send(s, name, what)
            settled, head, _ = answer(s)
            self.assertEqual((settled, head["t"]), (name == "raises", want), what)

    def test_celery_decides_what_a_final_rejection_stores(self):
        s = self.worker("""
            from celery.worker.request import Request
            from kombu.exceptions import OperationalError
            def on_failure(self, info, **_):  # as after Celery 5.6
                self.task.backend.mark_as_failure(self.id, getattr(info.exception, "exc", info.exception))
            Request.on_failure = on_failure
        """)
        for name, what, want in ("late", "exec('raise Reject()')", "error"), ("raises", "Reject()", "ok"):
            task = send(s, name, what)
            self.assertEqual(answer(s)[1]["t"], want)
            self.assertEqual(self.result(task), ("FAILURE", "Reject"))
        for arguments in "requeue=True", "OperationalError()":
            task = send(s, "late", f"exec('raise Reject({arguments})')")
            answer(s)
            self.assertRaises(FileNotFoundError, self.result, task)

    def test_a_job_whose_retry_the_broker_refuses_becomes_a_dead_letter(self):
        s = self.worker("from amqp.exceptions import AccessRefused")
        for name, what in ("raises", "Reject(AccessRefused())"), ("late", "exec('raise Reject(AccessRefused())')"):
            send(s, name, what)
            head = answer(s)[1]
            self.assertEqual((head["t"], head.get("permanent"), head.get("expected")), ("error", True, None), name)

    def test_retry_and_chain(self):
        s = self.worker()
        task = send(s, "raises", "self.retry(countdown=5)")
        head = answer(s)[1]
        self.assertEqual((head["t"], head["kind"], head["after_ms"]), ("ok", "Retry", 5000))
        (again,) = self.published()
        self.assertEqual((again["id"], again["retries"], again["task"]), (task, 1, "proj.raises"))
        self.assertIsNotNone(again["eta"])
        self.assertEqual(self.result(task)[0], "RETRY")
        following = {
            "task": "proj.add",
            "args": [4],
            "kwargs": {},
            "options": {"task_id": "next"},
            "subtask_type": None,
            "immutable": False,
        }
        task = send(s, "add", 1, 2, embed={"chain": [following]})
        self.assertEqual(answer(s)[1]["t"], "ok")
        (then,) = self.published()
        self.assertEqual((then["id"], then["parent_id"], then["argsrepr"]), ("next", task, "(3, 4)"))

    def test_unknown_task(self):
        s = self.worker()
        task = send(s, "ad", 1)
        settled, head, _ = answer(s)
        self.assertEqual((settled, head["t"], head["permanent"], head["kind"]), (False, "error", True, "NotRegistered"))
        self.assertIn("proj.add", head["msg"])
        self.assertEqual(self.result(task), ("FAILURE", "NotRegistered"))

    def test_formats(self):
        self.python = python_with("celery, yaml")
        s = self.worker("    app.conf.accept_content = ['json', 'yaml']")
        headers = {"task": "proj.add", "id": "x"}
        for properties, more, body in (
            ({"content_type": "application/x-yaml"}, {}, b"[[2, 3], {}, {}]"),
            (
                {"content_type": "application/json"},
                {"compression": "application/x-gzip"},
                zlib.compress(b"[[2, 3], {}, {}]"),
            ),
            ({"content_type": "application/json"}, {}, b'{"args": [2, 3], "kwargs": {}}'),  # protocol 1 and 2
        ):
            raw(s, body, properties, {**headers, **more})
            self.assertEqual(answer(s)[1]["t"], "ok", body)
            self.assertEqual(self.result("x"), ("SUCCESS", 5))
            os.remove(os.path.join(self.folder, "results", "celery-task-meta-x"))
        first = {
            "task": "proj.add",
            "id": "y",
            "args": [2],
            "kwargs": {"y": 4},
            "retries": 0,
            "eta": None,
            "expires": None,
            "utc": True,
        }
        raw(s, json.dumps(first).encode(), {"content_type": "application/json"}, {})
        self.assertEqual(answer(s)[1]["t"], "ok")
        self.assertEqual(self.result("y"), ("SUCCESS", 6))
        for properties, body, kind, word in (
            ({"content_type": "application/x-python-serialize"}, b"x", "ContentDisallowed", "application/x-yaml"),
            ({"content_type": "application/json"}, b"{", "DecodeError", "cannot be read"),
            ({"content_type": "application/json"}, b"[1]", "DecodeError", "cannot be read"),
            ({}, b"hello", "InvalidTaskError", "cannot be read"),
        ):
            raw(s, body, properties, headers)
            _, head, _ = answer(s)
            self.assertEqual((head["t"], head["permanent"], head["kind"]), ("error", True, kind))
            self.assertIn(word, head["msg"])
        raw(s, b'{"hello": 1}', {"content_type": "application/json"}, {})
        self.assertIn("name a task", answer(s)[1]["msg"])

    def test_eta_that_only_celery_can_read(self):
        self.python = python_with("celery, yaml")
        s = self.worker("    app.conf.accept_content = ['json', 'yaml']")
        for year, want in (2999, "retry"), (2020, "ok"):
            raw(
                s,
                b"{task: proj.add, id: x, args: [2, 3], eta: '%d-01-01T00:00:00+00:00'}" % year,
                {"content_type": "application/x-yaml"},
                {},
            )
            settled, head, _ = answer(s)
            self.assertEqual((settled, head["t"], head.get("after_ms", 0) > 1e9), (want == "ok", want, want == "retry"))

    def test_a_message_that_has_waited_looks_as_it_was_published(self):
        s = self.worker("""
            @app.task(bind=True)
            def looks(self):
                info = self.request.delivery_info
                return info["exchange"], info["routing_key"], [name for name in vars(self.request) if name.startswith("x-")]
        """)
        headers = {
            "task": "proj.looks",
            "id": "x",
            "x-mine": 1,
            "x-magne-copies": 1,
            "x-magne-lost": 1,
            "x-death": [],
            "x-attempt": 2,
        }
        raw(
            s,
            b"[[], {}, {}]",
            {"content_type": "application/json"},
            headers,
            exchange="magne.v1.deliver",
            routing_key="0.0.1.celery",
        )
        self.assertEqual((answer(s)[1]["t"], self.result("x")), ("ok", ("SUCCESS", ["", "celery", ["x-mine"]])))

    def test_pickle_where_the_application_allows_it(self):
        s = self.worker("    app.conf.accept_content = ['pickle']", C_FORCE_ROOT="1")
        body = pickle.dumps([(2, 3), {}, None])
        raw(
            s,
            body,
            {"content_type": "application/x-python-serialize", "content_encoding": "binary"},
            {"task": "proj.add", "id": "x"},
        )
        self.assertEqual(answer(s)[1]["t"], "ok")
        self.assertEqual(self.result("x"), ("SUCCESS", 5))

    def test_result_backend_away(self):
        s = self.worker("""
            @signals.task_prerun.connect
            def away(task, **_):
                if task.name == "proj.add":
                    os.rename(here + "/results", here + "/away")
        """)
        send(s, "add", 1, 2)
        self.assertEqual(answer(s)[1]["t"], "error")
        os.rename(self.folder + "/away", self.folder + "/results")
        send(s, "late", "1")
        self.assertEqual(answer(s)[1]["t"], "ok")

    def test_log_and_replies_for_records(self):
        s = self.worker("", "--events", "-l", "info")
        task = send(s, "add", 2, 3, hdr={"magne-record": "true"})
        frames = [s.read() for _ in range(4)]
        self.assertEqual([head["t"] for head, _ in frames], ["log", "begin", "log", "ok"])
        self.assertEqual((frames[0][0]["id"], frames[0][0]["msg"]), (1, f"Task proj.add[{task}] received"))
        self.assertEqual(frames[3][1], b"5")
        send(s, "raises", "self.retry()", hdr={"magne-record": "true"})
        _, head, body = answer(s)
        self.assertEqual((head["t"], head["kind"]), ("ok", "Retry"))
        self.assertIn("Traceback", json.loads(body))


class Limits(CeleryCase):
    def test_limits(self):
        s = self.worker("""
            @app.task(soft_time_limit=0.2, time_limit=30)
            def slow(catch):
                try:
                    wait_for_signal()
                except SoftTimeLimitExceeded:
                    if not catch: raise
                    return "cleaned up"
        """)
        task = send(s, "slow", True)
        self.assertEqual(s.read()[0], {"t": "begin", "id": 1, "settle": True, "limit_ms": 30000})
        self.assertEqual(answer(s)[1]["t"], "ok")
        self.assertEqual(self.result(task), ("SUCCESS", "cleaned up"))
        task = send(s, "slow", False, timelimit=[40, 0.1])
        self.assertEqual(s.read()[0]["limit_ms"], 40000)
        self.assertEqual(answer(s)[1]["kind"], "SoftTimeLimitExceeded")
        self.assertEqual(self.result(task), ("FAILURE", "SoftTimeLimitExceeded"))
        send(s, "late", "time.sleep(0.3)")  # the time limits of earlier tasks do not apply to this one
        self.assertEqual(answer(s)[1]["t"], "ok")

    def test_limits_of_the_application(self):
        s = self.worker("    app.conf.task_time_limit = 7\n    app.conf.task_soft_time_limit = 0.1")
        send(s, "late", "wait_for_signal()")
        self.assertEqual(s.read()[0], {"t": "begin", "id": 1, "limit_ms": 7000})
        self.assertEqual(answer(s)[1]["kind"], "SoftTimeLimitExceeded")

    def test_lost(self):
        s = self.worker("""
            class Noting(Task):
                def on_failure(self, exc, task_id, args, kwargs, einfo):
                    note(f"failed {type(exc).__name__} {self.request.id == task_id} {args}")
            @app.task(base=Noting, time_limit=3)
            def watched(x): note("ran")
            @signals.task_failure.connect
            def failure(exception, **_): note("signal " + type(exception).__name__)
        """)
        back = {"task": "elsewhere", "args": [], "kwargs": {}, "options": {}, "subtask_type": None, "immutable": True}
        for why, kind in ("killed by SIGKILL", "WorkerLostError"), ("timeout", "TimeLimitExceeded"):
            task = send(s, "watched", 1, hdr={"magne-lost": "1", "magne-lost-why": why}, embed={"errbacks": [back]})
            settled, head, _ = answer(s)
            self.assertEqual((settled, head["t"], head["permanent"], head["kind"]), (False, "error", True, kind))
            self.assertEqual(self.result(task), ("FAILURE", kind))
            self.assertEqual(self.notes(), [f"failed {kind} True [1]", f"signal {kind}"])
            self.assertEqual([m["task"] for m in self.published()], ["elsewhere"])
        for why, want in ("killed by SIGKILL", "ok"), ("timeout", "error"):  # acks_on_failure_or_timeout is the default
            send(s, "late", "1", hdr={"magne-lost": "1", "magne-lost-why": why})
            self.assertEqual(answer(s)[1]["t"], want)

    def test_expired_and_revoked(self):
        s = self.worker(
            """
            @signals.task_revoked.connect
            def revoked(request, terminated, expired, **_): note(f"{request.id} {terminated} {expired}")
        """,
            "--events",
        )
        ran = send(s, "late", "1", expires="2999-01-01T00:00:00+00:00")
        self.assertEqual(answer(s)[1]["t"], "ok")
        self.assertEqual((self.notes(), self.result(ran)[0]), (["ran 1"], "SUCCESS"))
        old = send(s, "late", "1", expires="2020-01-01T00:00:00+00:00")
        self.assertEqual(answer(s)[1]["t"], "ok")
        self.assertEqual((self.notes(), self.result(old)[0]), ([f"{old} False True"], "REVOKED"))
        revoked = send(s, "late", "1", hdr={"magne-revoked": "true"})
        self.assertEqual(answer(s)[1]["t"], "ok")
        self.assertEqual((self.notes(), self.result(revoked)[0]), ([f"{revoked} False False"], "REVOKED"))

    def test_cancelled(self):
        s = self.worker("""
            @app.task
            def stuck():
                note("stuck")
                try: wait_for_signal()
                except Exception: pass
        """)

        def cancel(id, reason):
            s.send({"t": "cancel", "id": id, "reason": reason})
            s.process.send_signal(signal.SIGUSR1)

        task = send(s, "stuck")
        waiting = send(s, "add", 1, 2)
        s.read()  # the task has started
        cancel(2, "revoked")
        cancel(1, "revoked")
        self.assertEqual((answer(s)[1], answer(s)[1]), ({"t": "ok", "id": 1}, {"t": "ok", "id": 2}))
        self.assertEqual((self.result(task)[0], self.result(waiting)[0]), ("REVOKED", "REVOKED"))
        task = send(s, "stuck")
        s.read()
        cancel(3, "shutdown")
        self.assertEqual(answer(s)[1]["kind"], "WorkerLostError")
        self.assertEqual(self.result(task), ("FAILURE", "WorkerLostError"))
        self.notes()
        send(s, "late", "wait_for_signal()")
        self.notes(1)  # the task has started
        cancel(4, "shutdown")
        self.assertEqual(
            answer(s)[1], {"t": "error", "id": 4, "kind": "Cancelled", "msg": "shutdown", "permanent": False}
        )


class Process(CeleryCase):
    SIGNALS = """
        from billiard import current_process
        for name in ("celeryd_init", "worker_init", "celeryd_after_setup", "worker_process_init", "worker_ready", "worker_shutting_down",
                     "task_received", "task_prerun", "task_success", "task_postrun", "worker_process_shutdown", "worker_shutdown"):
            getattr(signals, name).connect(lambda name=name, **_: note(name), weak=False)
        @app.task
        def index(): return current_process().index, current_process().name
    """
    START = ["celeryd_init", "worker_init", "celeryd_after_setup"]

    def test_signals_of_a_worker(self):
        s = self.worker(self.SIGNALS, "-n", "w1@%h", MAGNE_SLOT="mail/2")
        task = send(s, "index")
        self.assertEqual(answer(s)[1]["t"], "ok")
        self.assertEqual(self.result(task), ("SUCCESS", [1, "ForkPoolWorker-2"]))
        self.assertEqual(s.end()[0], 0)
        of_task = ["task_received", "task_prerun", "task_success", "task_postrun"]
        self.assertEqual(self.notes(), [*self.START, "worker_process_init", *of_task, "worker_process_shutdown"])

    def test_signals_of_the_companion(self):
        for number in signal.SIGINT, signal.SIGTERM, None:
            s = self.worker(self.SIGNALS, MAGNE_SLOT="companion:mail/1")
            self.assertEqual(self.notes(4), [*self.START, "worker_ready"])
            early = []
            if number:
                s.process.send_signal(number)
                early = self.notes(1)
            self.assertEqual((s.end()[0], early + self.notes()), (0, ["worker_shutting_down", "worker_shutdown"]))

    def test_flags_of_the_application_and_the_size_of_the_pool(self):
        self.worker(
            """
            from click import Option
            app.user_options["worker"].update({Option(["--region"]), Option(["--shards"], type=int), Option(["--fast"], is_flag=True)})
            app.user_options["preload"].add(Option(["-Z", "--ini"]))
            signals.user_preload_options.connect(lambda options, **_: note(options["ini"]), weak=False)
            signals.celeryd_init.connect(lambda options, **_: note("{region} {shards} {fast}".format(**options)), weak=False)
            signals.worker_init.connect(lambda sender, **_: note(str(sender.concurrency)), weak=False)
        """,
            "--user-arg=--region",
            "--user-arg=eu",
            "--user-arg=-Za.ini",
            CELERY_WORKER_SHARDS="3",
            MAGNE_CELERY_CONCURRENCY="77",
        )
        self.assertEqual(self.notes(3), ["a.ini", "eu 3 False", "77"])

    def test_a_method_of_a_bootstep_as_a_signal_handler(self):
        self.worker("""
            from celery import bootsteps
            class Context(bootsteps.Step):  # as django-structlog does it
                def __init__(self, parent, **options): signals.worker_process_init.connect(self.handle)
                def handle(self, **_): note("handled")
            app.steps["worker"].add(Context)
        """)
        self.assertEqual(self.notes(), ["handled"])

    def test_calls_of_the_companion(self):
        self.python = python_with("celery, yaml")
        s = self.worker(
            """
            from celery.worker.control import inspect_command
            app.conf.update(task_serializer="yaml", accept_content=["yaml"])
            signals.heartbeat_sent.connect(lambda sender, **_: note(f"beat {sender.controller.concurrency}"), weak=False)
            @inspect_command()
            def twice(state, n): return {state.hostname: {2 * n}}
        """,
            "-n",
            "w1@here",
            "-c",
            "7",
            MAGNE_SLOT="companion:mail",
        )
        self.assertEqual(self.notes(1)[0], "beat 7")

        def call(name, *args):
            s.task(name, *args)
            _, head, body = answer(s)
            return json.loads(body) if head["t"] == "ok" else head["kind"]

        self.assertEqual(call("command", "twice", {"n": 2}), {"w1@here": [4]})
        self.assertEqual(call("command", "twice", {}), "TypeError")
        packed = call("dumps", {"a": [1]})
        self.assertEqual((packed["type"], call("loads", packed)), ("application/x-yaml", {"a": [1]}))
        self.assertEqual(call("loads", {**packed, "type": "application/x-python-serialize"}), "ContentDisallowed")

    def test_beat_does_not_repeat_what_another_instance_has_sent(self):
        s = self.worker(
            """
            from datetime import timedelta
            from celery.schedules import crontab
            long_ago = app.now() - timedelta(days=3, hours=1)
            app.conf.beat_schedule = {name: {"task": name, "schedule": when, "last_run_at": long_ago}
                                      for name, when in (("cron", crontab(0, (app.now().hour + 12) % 24)), ("daily", 86400), ("often", 0.2))}
            signals.after_task_publish.connect(lambda sender, **_: note(sender), weak=False)
        """,
            "-B",
            MAGNE_SLOT="companion:mail",
        )
        for where in "elsewhere", "here":
            s.task("beat", where)
            self.assertEqual(answer(s)[2], b'""')
        self.assertEqual(set(self.notes(3)), {"often"})
        self.assertEqual(s.end()[0], 0)

    def test_django_gets_a_new_connection_for_each_task(self):
        python_with("celery, django")
        self.write(
            "SECRET_KEY = 'x'\nDATABASES = {'default': {'ENGINE': 'django.db.backends.sqlite3', 'NAME': 'db'}}",
            "settings.py",
        )
        s = self.worker(
            """
            @app.task
            def query():
                from django.db import connection
                note(f"open: {connection.connection is not None}")
                connection.cursor()
        """,
            DJANGO_SETTINGS_MODULE="settings",
        )
        for _ in range(2):
            send(s, "query")
            self.assertEqual(answer(s)[1]["t"], "ok")
        self.assertEqual(self.notes(), ["open: False"] * 2)

    def test_what_is_printed_reaches_the_handlers_of_the_application(self):
        s = self.worker("""
            import logging
            signals.after_setup_logger.connect(lambda logger, **_: logger.addHandler(logging.FileHandler(here + "/notes")), weak=False)
            @app.task
            def prints(): print("a line")
        """)
        send(s, "prints")
        self.assertEqual((answer(s)[1]["t"], self.notes()), ("ok", ["a line"]))

    def test_printed_lines_are_logged_whole(self):
        s = self.worker("""
            @app.task
            def prints():
                print("a", "line")
                print("x" * 3000 + "\\n" + "y" * 5000)
                if os.fork() == 0:
                    print("from a child")
                    os._exit(0)
                os.wait()
                print("no end", end="")
        """)
        send(s, "prints")
        frames = [s.read()[0] for _ in range(7)]
        self.assertEqual(
            [head.get("msg", head["t"]) for head in frames],
            ["begin", "a line", "x" * 3000, "y" * 4096, "y" * 904, "no end", "ok"],
        )
        self.assertEqual({head["id"] for head in frames}, {1})
        self.assertIn("from a child", s.end()[1])

    def test_a_task_that_is_ended_gets_to_its_finally(self):
        s = self.worker("""
            @app.task
            def locks():
                try:
                    note("locked")
                    wait_for_signal()
                finally:
                    note("released")
        """)
        send(s, "locks")
        self.notes(1)
        s.process.send_signal(signal.SIGURG)
        s.process.terminate()
        # SIGURG starts the exit. If SIGTERM comes late, Python has already restored its default action.
        self.assertIn(s.process.wait(PATIENCE), (128 + signal.SIGTERM, -signal.SIGTERM))
        self.assertEqual(self.notes(), ["released"])

    def test_sigterm_from_somebody_else_lets_the_task_finish(self):
        for remap, want in ("", {"ok", "bye"}), ("SIGQUIT", {"ok"}):
            s = self.worker(REMAP_SIGTERM=remap)
            send(s, "late", "os.kill(os.getpid(), signal.SIGTERM)")
            self.assertEqual({s.read()[0]["t"] for _ in want}, want)

    def test_exit_in_a_task(self):
        s = self.worker()
        send(s, "raises", "SystemExit(3)")
        self.assertEqual(s.read()[0]["t"], "begin")
        self.assertRaises(EOFError, s.read)
        self.assertEqual(s.process.wait(PATIENCE), 3)

    def test_fork_in_a_task(self):
        s = self.worker()
        send(s, "late", "os.fork() or 1")
        self.assertEqual(answer(s)[1]["t"], "ok")
        send(s, "late", "1")
        self.assertEqual(answer(s)[1]["id"], 2)


class Inspect(CeleryCase):
    def inspect(self, *options, python=None):
        command = [python or self.python, "-m", "magne_actors.celery", "inspect", *options]
        run = subprocess.run(
            command, cwd=self.folder, env=self.env, stdout=subprocess.PIPE, stderr=subprocess.PIPE, timeout=PATIENCE
        )
        return run.returncode, json.loads(run.stdout), run.stderr.decode()

    def test_application(self):
        self.write("""
            import os
            from celery import Celery
            from kombu import Exchange, Queue
            print("hello"); os.system("echo from a program")
            app = Celery("proj", broker="amqp://u:p@host//", include=["more"])
            app.conf.task_queues = [Queue("a"), Queue("b", Exchange("x", type="topic"), "b.#", max_priority=5, queue_arguments={"x-queue-type": "quorum"})]
            app.conf.task_default_queue = "a"
            app.conf.task_time_limit = 9
        """)
        self.write(
            """
            from proj import app
            @app.task(rate_limit="9/m")
            def another(): pass
        """,
            "more.py",
        )
        code, found, stderr = self.inspect("-A", "proj")
        self.assertEqual(
            (code, found["framework"], found["app"], found["broker_url"], found["time_limit"]),
            (0, "celery", "proj", "amqp://u:p@host//", 9),
        )
        self.assertIn("more.another", found["tasks"])
        self.assertIn("from a program", stderr)
        self.assertEqual(
            (found["remote"]["rate_limits"], found["refusals"], found["changed"]), ({"more.another": 0.15}, [], [])
        )
        self.assertEqual([q["name"] for q in found["queues"]], ["a", "b"])
        self.assertEqual(
            found["queues"][1]["topology"],
            {
                "Exchanges": [
                    {"Name": "x", "Kind": "topic", "Durable": True, "AutoDelete": False, "Internal": False, "Args": {}}
                ],
                "Queues": [
                    {
                        "Name": "b",
                        "Durable": True,
                        "Exclusive": False,
                        "AutoDelete": False,
                        "Args": {"x-queue-type": "quorum", "x-max-priority": 5},
                    }
                ],
                "Bindings": [{"Queue": "b", "Exchange": "x", "Key": "b.#", "Args": {}}],
            },
        )
        self.env["MAGNE_QUEUES"] = '["c"]'
        self.assertEqual([q["name"] for q in self.inspect("-A", "proj", "-Q", "a")[1]["queues"]], ["a", "c"])
        self.assertEqual(self.inspect("-A", "proj", "-b", "redis://other")[1]["broker_url"], "redis://other")

    def test_loader(self):
        self.write("""
            from celery import Celery
            from celery.loaders.app import AppLoader
            app = Celery("proj")
            class Loader(AppLoader):
                def read_configuration(self): return {"task_time_limit": 7}
        """)
        self.assertEqual(self.inspect("-A", "proj", "--loader", "proj:Loader")[1]["time_limit"], 7)
        self.assertIn("--loader names a class", str(self.inspect("-A", "proj", "--loader", "missing:Loader")[1]))

    def test_what_handlers_of_the_start_change(self):
        source = """
            from celery import Celery, signals
            app = Celery("proj")
            @signals.celeryd_init.connect
            def init(conf, options, **_): conf.worker_prefetch_multiplier = len(options["queues"])
            @signals.celeryd_after_setup.connect
            def setup(sender, instance, **_): instance.app.amqp.queues.select_add(sender + ".dq")
        """
        for more, companion in ("", False), ("signals.worker_ready.connect(init)", True):
            self.write(textwrap.dedent(source) + more)
            found = self.inspect("-A", "proj", "-Q", "a,b,c", "-X", "c", "-n", "w@h")[1]
            queues = sorted(q["name"] for q in found["queues"])
            self.assertEqual(
                (found["prefetch_multiplier"], queues, found["remote"]["companion"]),
                (3, ["a", "b", "w@h.dq"], companion),
            )

    def test_refusals(self):
        self.write("""
            import sys, threading, time
            from celery import Celery, Task, bootsteps
            assert sys.argv[0].endswith("celery"), sys.argv
            assert sys.argv[1:] == ["-A", "proj", "worker", "-B", "--scheduler=no.such", "-f", "no/log", "--typo=1"], sys.argv
            threading.Thread(target=time.sleep, args=(600,)).start()
            app = Celery("proj")
            app.conf.update(worker_state_db="state", worker_agent="", task_routes={"proj.apart": {"queue": "batches"}})
            class Batches(Task):
                def Strategy(self, task, app, consumer): pass
            @app.task(base=Batches)
            def clicks(requests): pass
            @app.task(base=Batches)
            def apart(requests): pass
            @app.task(rate_limit="1/d")
            def daily(): pass
            class Own(bootsteps.ConsumerStep): pass
            class Loop(bootsteps.Step): requires = {"celery.worker.components:Hub"}
            class Probe(bootsteps.Step): requires = {"celery.worker.components:Timer"}
            app.steps["consumer"].add(Own)
            app.steps["worker"].update({Loop, Probe})
        """)
        found = self.inspect("-A", "proj", "-B", "--scheduler=no.such", "-f", "no/log", "--user-arg=--typo=1")[1]
        want = [
            "--typo is not",
            "the task proj.clicks",
            "the bootstep Loop",
            "the bootstep Own",
            "the rate_limit '1/d'",
            "the scheduler no.such",
            "the log file",
        ]
        self.assertEqual([" ".join(each["what"].split()[:3]) for each in found["refusals"]], want)
        self.assertEqual(found["changed"], ["worker_state_db"])

    def test_a_statedb_that_cannot_be_written_is_refused(self):
        self.write("import celery\napp = celery.Celery()")
        found = self.inspect("-A", "proj", "-n", "w@h", "--statedb", "no/%n")[1]
        self.assertEqual(
            [each["what"].split()[2] for each in found["refusals"]], [os.path.realpath(self.folder) + "/no/w.magne"]
        )

    def test_errors(self):
        self.write("import celery\napp = celery.Celery(backend='nosuch://u:hunter2@h')", "backend.py")
        self.write("x = 1", "proj.py")
        self.write("import nowhere", "needs.py")
        self.write("1 / 0", "broken.py")
        self.write("import celery\napp = celery.Celery(broker='nosuch://u:hunter2@h')", "broker.py")
        for options, error, do in (
            (["-A", "nothing"], "no module 'nothing'", "--workdir"),
            (["-A", "proj"], "no Celery application in proj", "-A names"),
            (["-A", "proj:app"], "no Celery application in proj:app", "-A names"),
            (["-A", "needs"], "No module named 'nowhere'", "install"),
            (["-A", "broken"], "ZeroDivisionError: division by zero", "stderr"),
            (["-A", "broker"], "the settings of broker cannot be read", "stderr"),
            (["-A", "backend"], "the result backend of backend cannot be used", "result_backend"),
            (["-A", "proj", "--workdir", "nowhere"], "nowhere: No such file", "--workdir"),
        ):
            code, found, _ = self.inspect(*options)
            self.assertEqual(code, 2)
            self.assertIn(error, found["error"])
            self.assertIn(do, found["do"])
            self.assertNotIn("hunter2", found["error"])
