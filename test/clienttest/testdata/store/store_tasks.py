"""The tasks of TestPythonStore."""

import asyncio
from dataclasses import dataclass
from datetime import date

from django.conf import settings
from django.dispatch import receiver
from django.tasks import task
from django.tasks.signals import task_finished, task_started

from magne_actors import Jobs, Worker, current

jobs = Jobs(settings.AMQP_URL, queue="default", timeout=60, priorities=4).options(wait=120)
worker = Worker(concurrency=4, jobs=jobs)
signals: list[list[str]] = []


@dataclass
class Report:
    day: date


class Refusal(Exception):
    pass


@worker.task
def report(day: date) -> Report:
    return Report(day)


@worker.task
def echo(value):
    return [value, current().headers]


@worker.task
async def endless():
    current().progress(40, "page 4")
    await asyncio.Event().wait()


@worker.task
async def approval() -> Report:
    return await current().await_for("approved", 600, type=Report)


@worker.task
def signals_of(id):
    return [status for result_id, status in signals if result_id == id]


@receiver([task_started, task_finished])
def record(task_result, **_):
    signals.append([task_result.id, task_result.status])


@task
def add(a, b):
    return a + b


@task(takes_context=True, priority=10)
async def describe(context, value):
    return [context.task_result.id, context.attempt, context.task_result.args, context.task_result.task.queue_name]


@task
def refuse():
    raise Refusal("not today")
