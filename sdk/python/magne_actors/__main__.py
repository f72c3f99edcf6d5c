"""Starts a worker process: python3 -m magne_actors tasks:worker"""

from __future__ import annotations

import argparse
import functools
import importlib
import importlib.machinery
import os
import sys
from types import ModuleType
from typing import List, NoReturn, Optional

from ._app import Unusable, importing
from ._conflicts import SingleFileRefused
from ._runtime.constants import _PROTO
from ._runtime.protocol import _connect
from ._worker import Worker

_WHERE = "name the module and its Worker, as in tasks:worker, and run it in the application's directory (process.cwd in magne.yaml)"

# The program that runs the Worker of a copied magne_worker.py. Its arguments are MODULE, NAME and further modules.
_RUN_WITHOUT_PACKAGE = """
import importlib, os, sys
sys.path[:] = [entry or os.getcwd() for entry in sys.path]
_, module, name, *others = sys.argv
worker = getattr(importlib.import_module(module), name)
for other in others:
    importlib.import_module(other)
worker.run()
"""


def main() -> None:
    parser = argparse.ArgumentParser(
        prog="python3 -m magne_actors",
        description="Run a Worker. Use this as the process.command of a pool in magne.yaml.",
    )
    parser.add_argument(
        "worker",
        metavar="MODULE[:NAME]",
        nargs="?",
        help="the module and the name of the Worker in it; the default name is worker. Leave it out to run only django.tasks",
    )
    parser.add_argument(
        "modules", metavar="MODULE", nargs="*", help="more modules to import, which add tasks to the worker"
    )
    parser.add_argument("--settings", help="Django's settings module; the default is DJANGO_SETTINGS_MODULE")
    args = parser.parse_intermixed_args()
    if args.settings:
        os.environ["DJANGO_SETTINGS_MODULE"] = args.settings
    if not args.worker and not os.environ.get("DJANGO_SETTINGS_MODULE"):
        parser.error("name the module with the Worker, as in tasks:worker, or Django's settings with --settings")
    _connect()  # before the application can print or start processes
    try:
        worker = _load(args.worker, args.modules)
    except Unusable as e:
        if type(e.__cause__).__name__ in ("ImproperlyConfigured", "AppRegistryNotReady") and not os.environ.get(
            "DJANGO_SETTINGS_MODULE"
        ):
            e.do = "add --settings with Django's settings module to the command, or set DJANGO_SETTINGS_MODULE"
        sys.exit(f"{e.error}: {e.do}")
    worker.run()


def _load(target: Optional[str], modules: List[str]) -> Worker:
    settings = os.environ.get("DJANGO_SETTINGS_MODULE")
    if settings:
        importing(
            settings,
            "check --settings or DJANGO_SETTINGS_MODULE, and process.cwd",
            lambda: importlib.import_module("django").setup(),
        )
        importing("the module tasks of an installed app", "check its imports", _discover_tasks)
    worker = _find_worker(target, modules) if target else Worker()
    for other in modules:
        importing(other, "check the module's name and process.cwd", functools.partial(importlib.import_module, other))
    if settings and "django.tasks" in sys.modules:
        importing(
            settings,
            "check TASKS in the settings",
            lambda: importlib.import_module("magne_actors.django._run").add_tasks(worker),
        )
    if settings and "MAGNE_DESCRIBE" in os.environ:
        worker._described["outboxes"] = importlib.import_module("magne_actors.django._outboxes").outboxes(wait=10)
        if not target and worker._tasks:
            worker._described.update(importlib.import_module("magne_actors.django._run").description(worker))
    elif settings and "MAGNE_REPORT_SETTINGS" in os.environ:
        worker._settings["outbox_urls"] = importlib.import_module("magne_actors.django._outboxes").outboxes(wait=2)
        if not target and worker._tasks:
            worker._settings.update(importlib.import_module("magne_actors.django._run").reported_settings())
    if not worker._tasks and not worker._schedules:
        if not target:
            raise Unusable(
                "no tasks of django.tasks were found",
                "use magne_actors.django.backend.Backend in TASKS, and define tasks in an app's tasks.py",
            )
        raise Unusable(f"the worker {target} has no tasks", "add the modules that define them to the command")
    return worker


def _find_worker(target: str, others: List[str]) -> Worker:
    module, _, name = target.partition(":")

    def load() -> ModuleType:
        try:
            return importlib.import_module(module)
        except SingleFileRefused:
            if os.environ.get("DJANGO_SETTINGS_MODULE") or not importlib.machinery.PathFinder.find_spec("magne_worker"):
                raise
            _restart_without_package([module, name or "worker", *others])

    worker = getattr(importing(module, _WHERE, load), name or "worker", None)
    if not isinstance(worker, Worker):
        raise Unusable(f"the module {module} has no Worker named {name or 'worker'}", _WHERE)
    return worker


def _restart_without_package(arguments: List[str]) -> NoReturn:
    """Replace this process, in which only this launcher may have imported the package.

    An application that imports both the package and magne_worker.py fails in the new process.
    """
    import subprocess

    channel = _connect()
    if channel is not None:
        os.set_inheritable(channel.fd_in, True)
        os.set_inheritable(channel.fd_out, True)
        os.environ.update(
            MAGNE_PROTO=str(_PROTO),
            MAGNE_FD_IN=str(channel.fd_in),
            MAGNE_FD_OUT=str(channel.fd_out),
            MAGNE_FD_INODE=str(os.fstat(channel.fd_in).st_ino),
        )
    flags = subprocess._args_from_interpreter_flags()  # type: ignore[attr-defined]  # multiprocessing uses it too
    os.execv(sys.executable, [sys.executable, *flags, "-u", "-c", _RUN_WITHOUT_PACKAGE, *arguments])


def _discover_tasks() -> None:
    """Import the module `tasks` of each installed Django app."""
    importlib.import_module("django.utils.module_loading").autodiscover_modules("tasks")


if __name__ == "__main__":
    main()
