"""The backend for django.tasks, in its own process because Django's settings are global."""

import subprocess
import unittest

from .test_celery import python_with
from .test_worker import SDK_DIR

WITHOUT_DECORATOR = """
from django.conf import settings
from django.tasks import Task, task
from magne_actors import Status

settings.configure(TASKS={"default": {"BACKEND": "magne_actors.django.backend.Backend"}})

def send_invoice(n): pass
def refuse(self): raise ValueError("as in Django 6.1, the function's path must name a Task")
Task.__reduce__ = refuse

invoice = task(send_invoice)
backend = invoice.get_backend()
with backend.jobs.use_fake() as fake:
    result = invoice.enqueue(7)
moved = backend.to_result(invoice, Status(result.id, "running", queue="other"))
print(fake.sent[0].task, result.task == invoice, moved.task.queue_name, invoice.queue_name)
"""

WITHOUT_RECORDS = """
import datetime, time
from unittest import mock
from django.conf import settings
from django.tasks import task
from django.tasks.exceptions import TaskResultDoesNotExist
from django.utils import timezone

backend = {"BACKEND": "magne_actors.django.backend.Backend", "OPTIONS": {"outbox": "default"}}
settings.configure(TASKS={"default": backend})
import django; django.setup()

@task
def invoice(): pass

def after(result, hours, **reply):
    async def request(task, id, blocking, options):
        return {"id": id, "state": "unknown", **reply}
    with mock.patch.object(jobs, "_request", request), mock.patch("time.time", return_value=began + 3600 * hours):
        try:
            return invoice.get_result(result.id).status
        except TaskResultDoesNotExist:
            return "missing"

jobs = invoice.get_backend().jobs
with jobs.use_fake():
    plain = invoice.enqueue()
    deferred = invoice.using(run_after=timezone.now() + datetime.timedelta(hours=48)).enqueue()
began = time.time()
print(after(plain, 23), after(plain, 24), after(plain, 1, keep=3600), after(plain, 25, state="waiting"))
print(after(deferred, 71), after(deferred, 72), len(deferred.id) == len(plain.id))
"""

STORED_ERROR = """
from django.conf import settings
from magne_actors import Discard, Failure, Status

settings.configure()
from magne_actors.django.backend import _errors

status = Status("a", "dead", error=Failure("Discard", "magne_worker.Discard: no"))
print(_errors(status, True)[0].exception_class is Discard)
"""

# The database "slow" answers only after "last" has been asked.
UNREACHABLE = """
import threading, django
from django.conf import settings

names = "default", "down", "slow", "last"
databases = {name: {"ENGINE": "django.db.backends.sqlite3", "NAME": name + ".db"} for name in names}
databases["unused"] = {"ENGINE": "a_driver_that_is_not_installed"}
settings.configure(INSTALLED_APPS=["magne_actors.django"], DATABASES=databases)
django.setup()
from magne_actors.django import _outboxes

answers = {name: threading.Event() for name in names}
def has_own_table(connection):
    if connection.alias == "last":
        answers["last"].set()
        answers["slow"].set()
    return answers[connection.alias].wait() and connection.alias != "slow"
_outboxes._has_own_table = has_own_table
print(list(_outboxes.outboxes(wait=2)))
"""


class Backend(unittest.TestCase):
    def test_a_task_can_have_another_name_than_its_function(self) -> None:
        python = python_with("django.tasks", needed=False)
        run = subprocess.run([python, "-B", "-c", WITHOUT_DECORATOR], cwd=SDK_DIR, capture_output=True, text=True)
        self.assertEqual(run.stdout, "__main__.send_invoice True other default\n", run.stderr)

    def test_a_job_whose_record_may_have_expired_is_not_ready(self) -> None:
        python = python_with("django.tasks", needed=False)
        run = subprocess.run([python, "-B", "-c", WITHOUT_RECORDS], cwd=SDK_DIR, capture_output=True, text=True)
        self.assertEqual(run.stdout, "READY missing missing READY\nREADY missing True\n", run.stderr)

    def test_an_error_that_was_stored_with_the_module_magne_worker_has_its_class(self) -> None:
        python = python_with("django.tasks", needed=False)
        run = subprocess.run([python, "-B", "-c", STORED_ERROR], cwd=SDK_DIR, capture_output=True, text=True)
        self.assertEqual(run.stdout, "True\n", run.stderr)

    def test_a_database_that_does_not_answer_hides_no_other_outbox(self) -> None:
        python = python_with("django.tasks", needed=False)
        run = subprocess.run([python, "-B", "-c", UNREACHABLE], cwd=SDK_DIR, capture_output=True, text=True)
        self.assertEqual(run.stdout, "['default', 'down', 'last']\n", run.stderr)
