"""Runs the tasks of django.tasks in a worker, with Django's signals and task context."""

from __future__ import annotations

import datetime
import importlib
import inspect
import socket
import traceback
from typing import Any, Dict, List

from django.apps import apps
from django.tasks import Task, TaskContext, TaskResultStatus, task_backends
from django.tasks.base import TaskError
from django.tasks.signals import task_finished, task_started
from django.utils import timezone
from django.utils.json import normalize_json

from .._runtime.context import current
from .._runtime.errors import Retry, _text
from .._runtime.tasks import _Task
from .._status import Status
from .._worker import Worker
from .backend import Backend, loaded_tasks

_MESSAGE = 500  # bytes of an error's kind and message that fit into a job's record


def add_tasks(worker: Worker) -> None:
    """Add all imported tasks to the worker, if the project uses this backend. Task.using can send any of them here."""
    backends = [backend for backend in task_backends.all() if isinstance(backend, Backend)]

    def add(task: Any) -> None:
        if task.module_path not in worker._tasks:
            backend = next((backend for backend in backends if backend.alias == task.backend), backends[0])
            worker._register(_DjangoTask(_function(backend, task), task.module_path, task.queue_name))

    def load(name: str) -> None:
        """Add a task that is defined in another module of an installed app than tasks."""
        module, _, attribute = name.rpartition(".")
        if "__" in module or not apps.get_containing_app_config(module):  # importing __main__ would run a program
            return
        try:
            task = getattr(importlib.import_module(module), attribute, None)
        except ModuleNotFoundError as e:
            if not f"{module}.".startswith(f"{e.name}."):
                raise
            return
        if issubclass(type(task), Task):
            add(task)

    if backends:
        worker._load_task = load
        for task in loaded_tasks():
            add(task)


def description(worker: Worker) -> Dict[str, Any]:
    """Return what `magne-actors run` must know about the backends, if the project has no Worker of its own."""
    backends = [backend for backend in task_backends.all() if isinstance(backend, Backend)]
    if not backends:
        return {}
    described = Worker(jobs=backends[0].jobs)._description()
    queues = [task.queue for task in worker._tasks.values()] + [
        queue for backend in backends for queue in backend.queues
    ]
    return {
        "queues": queues,
        "default_queue": "default",
        **{key: described[key] for key in ("priorities", "max_body", "other_broker")},
    }


def reported_settings() -> Dict[str, Any]:
    """Return the limits of the first backend, for the hello frame of a project that has no Worker of its own."""
    backends = [backend for backend in task_backends.all() if isinstance(backend, Backend)]
    return Worker(jobs=backends[0].jobs)._reported_settings() if backends else {}


class _DjangoTask(_Task):
    def encode_result(self, result: Any) -> bytes:
        return super().encode_result(normalize_json(result))


def _function(backend: Backend, task: Any) -> Any:
    def run(*args: Any, **kwargs: Any) -> Any:
        attempt = _Attempt(backend, task, args, kwargs)
        task_started.send(type(backend), task_result=attempt.result)
        try:
            attempt.succeeded(attempt.call())
        except Retry:
            raise
        except BaseException as e:
            attempt.failed(e)
            task_finished.send_robust(type(backend), task_result=attempt.result)
            raise
        # A receiver's error must not repeat the task.
        task_finished.send_robust(type(backend), task_result=attempt.result)
        return attempt.returned

    async def run_async(*args: Any, **kwargs: Any) -> Any:
        attempt = _Attempt(backend, task, args, kwargs)
        await task_started.asend(type(backend), task_result=attempt.result)
        try:
            attempt.succeeded(await attempt.call())
        except Retry:
            raise
        except BaseException as e:
            attempt.failed(e)
            await task_finished.asend_robust(type(backend), task_result=attempt.result)
            raise
        await task_finished.asend_robust(type(backend), task_result=attempt.result)
        return attempt.returned

    return run_async if inspect.iscoroutinefunction(task.func) else run


class _Attempt:
    """One run of a task, and its TaskResult."""

    def __init__(self, backend: Backend, task: Any, args: Any, kwargs: Dict[str, Any]) -> None:
        job = current()
        now = datetime.datetime.now(datetime.timezone.utc)
        status: Status[Any] = Status(
            job.job_id,
            "running",
            queue=job.headers.get("magne-queue"),
            attempt=job.attempt,
            node=socket.gethostname(),
            started=now,
        )
        self.result = backend.to_result(task, status, args, kwargs)

    def call(self) -> Any:
        task = self.result.task
        context = [TaskContext(task_result=self.result)] if task.takes_context else []
        return task.func(*context, *self.result.args, **self.result.kwargs)

    def succeeded(self, value: Any) -> None:
        self.returned = value
        try:
            object.__setattr__(self.result, "_return_value", normalize_json(value))
        except (TypeError, ValueError) as e:  # the task must not run again; the reply says why there is no result
            self.failed(e)
        else:
            self._finish(TaskResultStatus.SUCCESSFUL)

    def failed(self, error: BaseException) -> None:
        path = f"{type(error).__module__}.{type(error).__qualname__}"
        self.result.errors.append(
            TaskError(
                exception_class_path=path,
                traceback="".join(traceback.format_exception(type(error), error, error.__traceback__)),
            )
        )
        self._finish(TaskResultStatus.FAILED)
        current()._described = error, _describe(path, error)

    def _finish(self, status: Any) -> None:
        object.__setattr__(self.result, "status", status)
        object.__setattr__(self.result, "finished_at", timezone.now())


def _describe(path: str, error: BaseException) -> str:
    """Describe an exception for the job's record: its class path, its message, and as many of the last frames as fit."""
    text = f"{path}: {_text(error)}"
    room = _MESSAGE - len(f"{type(error).__name__}{text}".encode(errors="replace"))
    frames: List[str] = []
    for frame in reversed(traceback.extract_tb(error.__traceback__)):
        lines = f'\n  File "{frame.filename}", line {frame.lineno}, in {frame.name}\n    {frame.line}'
        room -= len(lines.encode(errors="replace"))
        if room < 0 or frame.filename == __file__:
            break
        frames.insert(0, lines)
    return text + "".join(frames)
