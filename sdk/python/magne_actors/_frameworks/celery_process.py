"""Sets processes up as Celery's worker does it (celery.apps.worker), with the signals that it sends then."""

from __future__ import annotations

import argparse
import contextlib
import functools
import logging
import os
import signal
import sys
from types import SimpleNamespace
from typing import Any, Callable, Dict, Iterator, Optional

import billiard
from celery import _state, platforms, signals
from celery.app import trace
from celery.app.defaults import DEFAULT_PROCESS_LOG_FMT, DEFAULT_TASK_LOG_FMT
from celery.utils.nodenames import default_nodename, host_format, worker_direct
from kombu.utils.encoding import safe_str

from magne_actors._app import Unusable
from magne_actors._frameworks import bootsteps, native, refusals
from magne_actors._frameworks.link import Link, Log, on_term
from magne_actors._frameworks.pool import celery_pool

_NOT_OPTIONS = "run app broker config loader workdir skip_checks user_arg user_options user_refusals".split()


class Instance(SimpleNamespace):
    """Stands in for Celery's worker and consumer objects in signal handlers."""

    __hash__ = object.__hash__  # type: ignore[assignment]
    # Can also be solo, threads or gevent. Celery closes Django's connection pools after each task only with prefork.
    pool_cls = "prefork"
    printed: Optional[Printed] = None  # set if printed output goes to the log of magne-actors

    @property
    def controller(self) -> Instance:
        return self

    consumer = controller

    @functools.cached_property
    def timer(self) -> Any:
        """Runs its functions in a thread, which starts with the first of them."""
        from celery.utils.timer2 import Timer

        return Timer(max_interval=self.app.conf.worker_timer_precision)

    @functools.cached_property
    def connection(self) -> Any:
        """A connection to the broker, which is opened when it is first used."""
        return self.app.connection_for_read()

    @functools.cached_property
    def pool(self) -> Any:
        """An idle object with the class and module of Celery's pool, by which libraries recognize the pool."""
        from celery.concurrency import get_implementation

        original = get_implementation(self.pool_cls)
        size = self.concurrency
        attributes = {
            "__module__": original.__module__,
            "limit": size,
            "num_processes": size,
            "active": True,
            "info": {"max-concurrency": size},
        }
        return object.__new__(type(original.__name__, (original,), attributes))

    @property
    def task_consumer(self) -> Any:
        queues = self.app.amqp.queues.consume_from
        return SimpleNamespace(
            queues=list(queues.values()), consuming_from=lambda queue: getattr(queue, "name", queue) in queues
        )

    def add_task_queue(self, queue: str, *_: Any, **__: Any) -> None:
        if not self.task_consumer.consuming_from(queue):
            raise NotImplementedError(
                f"magne-actors cannot add the queue {queue} while it runs: name it with -Q, "
                "or call app.amqp.queues.select_add in a handler of celeryd_after_setup"
            )


def _options(app: Any, args: argparse.Namespace) -> Dict[str, Any]:
    """Return the options that Celery's command passes to celeryd_init and to bootsteps."""
    options: Dict[str, Any] = dict.fromkeys(("pool", "pool_cls", "pidfile", "umask", "executable"))
    options.update(
        dict.fromkeys(("detach", "purge", "quiet", "no_color", "without_gossip", "disable_prefetch"), False),
        optimization="fair",
    )
    options.update((name, value) for name, value in vars(args).items() if name not in _NOT_OPTIONS)
    options["task_events"] = options.pop("events")
    for name in "queues", "exclude_queues", "include":
        options[name] = options[name].split(",") if options[name] else None
    if args.autoscale:
        options["autoscale"] = tuple(sorted(map(int, (args.autoscale + ",0").split(",")[:2]), reverse=True))
    settings = {
        "pool": "worker_pool",
        "concurrency": "worker_concurrency",
        "prefetch_multiplier": "worker_prefetch_multiplier",
        "schedule_filename": "beat_schedule_filename",
    }
    options.update((name, options[name] or app.conf[setting]) for name, setting in settings.items())
    return {**options, "pool_cls": options["pool"], **args.user_options}


def _concurrency(instance: Instance, args: argparse.Namespace) -> int:
    """Return the size of the pool. magne-actors sets the variable once it has read the application's settings."""
    if instance.pool_cls == "solo":
        return 1
    return int(
        os.environ.get("MAGNE_CELERY_CONCURRENCY")
        or args.concurrency
        or instance.app.conf.worker_concurrency
        or os.cpu_count()
        or 1
    )


def configure(app: Any, args: argparse.Namespace) -> Instance:
    """Let the application change its settings for this worker, and choose the queues as -Q and -X do it."""
    args.hostname = hostname = host_format(default_nodename(args.hostname))
    options = _options(app, args)
    names = "concurrency hostname loglevel logfile time_limit soft_time_limit beat autoscale prefetch_multiplier schedule_filename".split()
    instance = Instance(app=app, pid=os.getpid(), options=options, steps=[], **{name: options[name] for name in names})
    signals.celeryd_init.send(sender=hostname, instance=instance, conf=app.conf, options=options)
    instance.pool_cls = celery_pool(args.pool or app.conf.worker_pool)
    instance.concurrency = _concurrency(instance, args)
    instance.scheduler = args.scheduler or app.conf.beat_scheduler
    try:
        app.amqp.queues.select(options["queues"])
        aliases = {queue.alias: name for name, queue in app.amqp.queues.items()}  # a Broadcast queue has a random name
        app.amqp.queues.deselect([aliases.get(name, name) for name in options["exclude_queues"] or ()])
    except KeyError:
        known = ", ".join(sorted(app.amqp.queues))
        raise Unusable(
            f"the application has no queue {args.queues}, and task_create_missing_queues is off",
            f"-Q takes queues of task_queues: {known}",
        ) from None
    if app.conf.worker_direct:
        app.amqp.queues.select_add(worker_direct(hostname))
    return instance


def after_setup(instance: Instance) -> None:
    signals.celeryd_after_setup.send(sender=instance.hostname, instance=instance, conf=instance.app.conf)


def start(app: Any, args: argparse.Namespace) -> Instance:
    """Do the setup that Celery's worker does before it forks."""
    trace.setup_worker_optimizations(app, host_format(default_nodename(args.hostname)))
    instance = configure(app, args)
    if {"pickle", "application/x-python-serialize"} & set(app.conf.accept_content):
        platforms.check_privileges(app.conf.accept_content)
    # Without forking, every process gets here. Servers that the handlers start belong in the one that runs the tasks.
    if instance.pool_cls == "prefork" or not os.environ.get("MAGNE_SLOT", "").startswith("companion:"):
        signals.worker_init.send(sender=instance)
    instance.own_logging = app.log.setup(args.loglevel, args.logfile, hostname=instance.hostname)
    bootsteps.create(instance)
    after_setup(instance)
    for what, do in (*args.user_refusals, *refusals.strategies(app)):
        raise Unusable(what, do)
    for task in refusals.with_own_strategy(app):  # a message that arrives here after all becomes a dead letter
        del app.tasks[task.name]
    platforms.signals.ignore("SIGINT")
    if hasattr(signals, "worker_before_create_process"):  # from Celery 5.3 on
        signals.worker_before_create_process.send(sender=instance)
    return instance


def after_fork() -> None:
    """Run the after-fork hooks, so that Celery and the application drop the parent's connections and other state."""
    from billiard import util

    util._finalizer_registry.clear()
    util._run_after_forkers()


def log_to(link: Link, instance: Instance) -> None:
    """Replace Celery's default stderr log handlers with ones that send the level and task to
    magne-actors.

    Handlers that the application has configured are kept.
    """
    for logger in logging.getLogger(), logging.getLogger("celery.task"):
        for handler in logger.handlers[:]:
            written = getattr(handler.formatter, "_fmt", None)
            if getattr(handler, "stream", None) is sys.__stderr__ and written in (
                DEFAULT_PROCESS_LOG_FMT,
                DEFAULT_TASK_LOG_FMT,
            ):
                logger.removeHandler(handler)
                logger.addHandler(Log(link, lambda: link.task))
    app = instance.app
    if app.conf.worker_redirect_stdouts and not instance.own_logging:
        app.log.redirect_stdouts(app.conf.worker_redirect_stdouts_level)
        if all(isinstance(handler, Log) for handler in logging.root.handlers):
            instance.printed = Printed(sys.stdout, link)


class Printed:
    """Makes Celery's replacement for stdout log whole lines.

    It would log each argument of print as a record of its own.
    """

    def __init__(self, proxy: Any, link: Link) -> None:
        self._link = link
        self._log = proxy.write
        self._pending: Dict[int, str] = {}  # the incomplete line of each task
        proxy.write = self.write
        proxy.flush = self.flush

    def write(self, data: Any) -> int:
        task = self._link.task
        lines, _, rest = (self._pending.pop(task, "") + safe_str(data)).rpartition("\n")
        if rest:
            self._pending[task] = rest
        if lines:
            self._log(lines)
        return len(data)

    def flush(self) -> None:
        if self._pending:
            self._log(self._pending.pop(self._link.task, ""))


@contextlib.contextmanager
def in_pool(instance: Instance, link: Link) -> Iterator[None]:
    """Set the process up for running tasks, for the duration of the block."""
    if instance.pool_cls in ("prefork", "solo"):
        with _as_child(instance.app, link):
            yield
        return
    # Celery runs threads and greenlets in its main process, so it sends no worker_process_* signals.
    _state._set_task_join_will_block(instance.pool_cls != "gevent")
    _handle_sigterm(link, os._exit)  # SystemExit would reach only one of the tasks
    yield
    instance.app.loader.shutdown_worker()


@contextlib.contextmanager
def _as_child(app: Any, link: Link) -> Iterator[None]:
    """Set the process up as a child of Celery's prefork pool, for the duration of the block.

    This replaces celery.concurrency.prefork.process_initializer. That function makes the kernel
    kill the process when the thread that started it ends, and a Go program's threads can end at any
    time.
    """
    slot = os.environ.get("MAGNE_SLOT", "").rpartition("/")[2]
    number = int(slot) if slot.isdigit() else 1
    billiard.current_process().index = number - 1  # applications choose a GPU by it
    for module in billiard, sys.modules.get("multiprocessing"):
        if module is not None:
            module.current_process().name = f"ForkPoolWorker-{number}"
    logfile = os.environ.get("CELERY_LOG_FILE", "")
    if "%i" in logfile.lower():  # each process has a file of its own
        type(app.log)._setup = False
        app.log.setup(int(os.environ["CELERY_LOG_LEVEL"]), logfile, hostname=trace._localized[2])
    _state._set_task_join_will_block(True)  # makes AsyncResult.get raise inside a task, as in Celery
    _handle_sigterm(link)
    app.loader.init_worker_process()
    signals.worker_process_init.send(sender=None)
    code = 0
    try:
        yield
    except SystemExit as e:  # from a task or SIGTERM; the next process records the task as lost
        code = e.code if isinstance(e.code, int) else 1
        raise
    finally:
        if not link.channel.forked:
            signals.worker_process_shutdown.send(sender=None, pid=os.getpid(), exitcode=code)
            app.loader.shutdown_worker()


def _handle_sigterm(link: Link, exit: Callable[[int], object] = sys.exit) -> None:
    """Let only magne-actors end a task with SIGTERM, which it announces with SIGURG.

    Heroku and systemd send SIGTERM to every process at a deployment. The task then goes on, and the
    process asks to be replaced afterwards. With REMAP_SIGTERM it ignores the signal, as Celery's do.
    """
    leaving = os.environ.get("REMAP_SIGTERM") == "SIGQUIT"

    def leave() -> None:
        nonlocal leaving
        if link.ready and not leaving:
            leaving = True
            native.start_thread(link.channel.send, ({"t": "bye"},))  # this thread may be writing a frame

    def terminate(*_: Any) -> None:
        nonlocal leaving
        leaving = True
        if signal.getsignal(signal.SIGTERM) is ours:  # otherwise the application's own handler decides
            # Raise SystemExit as Celery's pool does, so that `finally` blocks run at the hard time limit.
            exit(128 + signal.SIGTERM)

    on_term(leave)
    ours = signal.getsignal(signal.SIGTERM)
    signal.signal(signal.SIGURG, terminate)
