"""Runs a Celery application as it is: `magne-actors celery -A proj`.

    python3 -m magne_actors.celery inspect -A proj    # what the application says of itself, JSON
    python3 -m magne_actors.celery worker -A proj     # a worker process of magne-actors

magne-actors consumes, acknowledges, delays and restarts. The application's tasks run here, by
Celery's own code. It decodes them, stores results, calls callbacks and signals, and publishes
retries and the next steps of a chain. For Celery 5.2 and later.
"""

from __future__ import annotations

import argparse
import logging
import os
import sys
from types import SimpleNamespace
from typing import Any, Dict, Iterator, Optional

from magne_worker import LogHandler

from magne_actors._app import Inspection, Unusable, enter, importing
from magne_actors._link import Link
from magne_actors._remote import describe as remote
from magne_actors._template import share


def load(args: argparse.Namespace) -> Any:
    """The application that `celery -A` finds, with all its tasks."""
    enter(args.workdir)
    for variable, value in (("CELERY_BROKER_URL", args.broker), ("CELERY_CONFIG_MODULE", args.config)):
        if value:
            os.environ[variable] = value  # as the command celery does it
    try:
        from celery.app.utils import find_app
    except ModuleNotFoundError as e:
        if (e.name or "").partition(".")[0] != "celery":
            raise
        raise Unusable(f"{sys.executable} has no Celery", "run magne-actors in the application's virtual environment, or install Celery there") from None
    option = "-A names the module of the Celery application, or module:attribute"

    def find() -> Any:
        try:
            app = find_app(args.app)
        except AttributeError as e:
            if _of_application(e):
                raise
            app = None
        except ModuleNotFoundError as e:
            if e.name != args.app or ":" not in args.app:
                raise
            app = None  # module:attribute, and the module has no such attribute
        if not hasattr(app, "amqp"):
            raise Unusable(f"there is no Celery application in {args.app}", option)
        if args.run is work:
            app.loader.init_worker()
        else:
            app.loader.import_default_modules()
        app.finalize()
        return app

    return importing(args.app, option, find)


def _of_application(error: AttributeError) -> bool:
    """Whether the application's own code has raised it, and not find_app that found nothing."""
    trace, last = error.__traceback__, ""
    while trace is not None:
        last = trace.tb_frame.f_globals.get("__name__", "")
        trace = trace.tb_next
    return last.partition(".")[0] not in ("celery", "kombu", "importlib")


def inspect(args: argparse.Namespace) -> None:
    out = Inspection()
    try:
        app = load(args)
        select(app, args)
        found = describe(app, args.app)
        found["remote"] = remote(app, args.hostname, args.events)
    except Unusable as e:
        out.fail(e.error, e.do)
    for what in left_out(app):
        print(f"magne-actors does without {what}: only Celery's own worker has that", file=sys.stderr)
    if app.conf.beat_schedule:
        print("the application has a beat_schedule: `celery beat` sends these tasks, beside magne-actors", file=sys.stderr)
    out.answer(found)


def select(app: Any, args: argparse.Namespace) -> None:
    """Choose the queues to consume from, as -Q and -X do it."""
    from celery.exceptions import ImproperlyConfigured
    from celery.utils.nodenames import default_nodename, host_format
    from celery.worker import WorkController

    worker = SimpleNamespace(app=app, hostname=host_format(default_nodename(args.hostname)))
    try:
        WorkController.setup_queues(worker, args.queues, args.exclude_queues)
    except ImproperlyConfigured:
        known = ", ".join(sorted(app.amqp.queues))
        raise Unusable(f"the application has no queue {args.queues}, and task_create_missing_queues is off",
                       f"-Q takes queues of task_queues: {known}") from None


def left_out(app: Any) -> Iterator[str]:
    """What the application has that would do nothing here."""
    for steps in app.steps.values():
        for step in steps:
            yield f"the bootstep {step if isinstance(step, str) else step.__name__}"
    for queue in app.amqp.queues.consume_from.values():
        if queue.auto_delete or queue.exclusive:
            yield f"the queue {queue.name} that ends with its worker (Broadcast)"
        elif queue.bindings:
            yield f"the bindings of the queue {queue.name}, which publishers make"
    for task in app.tasks.values():
        if task.rate_limit:
            yield f"the rate limit {task.rate_limit} of {task.name}"


def describe(app: Any, name: str) -> Dict[str, Any]:
    """What magne-actors has to know of an application to consume for it."""
    from celery import __version__

    conf = app.conf
    url = conf.broker_read_url
    return {
        "framework": "celery",
        "version": __version__,
        "app": name,
        "broker_url": ";".join(url) if isinstance(url, (list, tuple)) else url,
        "tls": _tls(conf.broker_use_ssl),
        "backend": conf.result_backend,
        "concurrency": conf.worker_concurrency,
        "prefetch_multiplier": conf.worker_prefetch_multiplier,
        "queues": [_queue(q) for q in app.amqp.queues.consume_from.values() if not (q.auto_delete or q.exclusive)],
        "default_queue": conf.task_default_queue,
        "tasks": sorted(app.tasks),
        "time_limit": conf.task_time_limit,
        "soft_time_limit": conf.task_soft_time_limit,
        "events": bool(conf.worker_send_task_events),
        "max_tasks_per_child": conf.worker_max_tasks_per_child,
        "max_memory_per_child": conf.worker_max_memory_per_child,
        "control_exchange": conf.control_exchange,
        "event_exchange": conf.event_exchange,
        "utc": bool(conf.enable_utc),
        "timezone": str(app.timezone),
    }


def _tls(ssl: Any) -> Optional[Dict[str, str]]:
    """broker_use_ssl as broker.tls of magne.yaml."""
    if not ssl:
        return None
    given = ssl if isinstance(ssl, dict) else {}
    files = {"ca_certs": "ca_file", "certfile": "cert_file", "keyfile": "key_file"}
    tls = {ours: os.path.abspath(given[theirs]) for theirs, ours in files.items() if given.get(theirs)}
    if given.get("server_hostname"):
        tls["server_name"] = given["server_hostname"]
    return {**tls, "min_version": "1.2"}  # as Python has it


def _queue(queue: Any) -> Dict[str, Any]:
    """A kombu.Queue as it is declared: another argument would make the next declare of a publisher fail."""
    from kombu.transport.base import to_rabbitmq_queue_arguments

    limits = ("expires", "message_ttl", "max_length", "max_length_bytes", "max_priority")
    arguments = to_rabbitmq_queue_arguments(queue.queue_arguments or {}, **{k: getattr(queue, k) for k in limits})
    exchange = queue.exchange
    return {
        "name": queue.name,
        "exchange": exchange.name if exchange else "",
        "exchange_type": exchange.type if exchange else "direct",
        "routing_key": queue.routing_key or "",
        "transient": not queue.durable,
        "arguments": arguments,
    }


def work(args: argparse.Namespace) -> None:
    link = Link()  # before the application can start a process
    link.step(f"importing {args.app}")
    try:
        app = load(args)
    except Unusable as e:
        sys.exit(str(e))
    link.step("preparing the worker")
    instance = start(app, args)
    from celery import signals

    from magne_actors._celery import Worker  # which needs Celery

    if share():
        link = Link()
        after_fork()
    start_process(app)
    worker = Worker(app, link, args)
    link.hello(sorted(app.tasks))
    log_to(link)  # not before: a worker that is not ready says nothing else
    if os.environ.get("MAGNE_GEN") == "1" and os.environ.get("MAGNE_SLOT", "").endswith("/1"):
        declare_delays(instance)  # these two once for all processes, as Celery does it
        signals.worker_ready.send(sender=instance)
    code = 0
    try:
        worker.serve()
    except SystemExit as e:  # of a task: the next process records that this one has ended under it
        code = e.code if isinstance(e.code, int) else 1
        raise
    finally:
        if not link.channel.forked:
            signals.worker_process_shutdown.send(sender=None, pid=os.getpid(), exitcode=code)
            signals.worker_shutdown.send(sender=instance)
            app.loader.shutdown_worker()


class Instance(SimpleNamespace):
    """What handlers of the signals get as the worker."""

    __hash__ = object.__hash__  # type: ignore[assignment]


def start(app: Any, args: argparse.Namespace) -> Any:
    """Set the process up as Celery's worker does it before it forks: celery.apps.worker."""
    from celery import platforms, signals
    from celery.app import trace
    from celery.utils.nodenames import default_nodename, host_format

    conf, hostname = app.conf, host_format(default_nodename(args.hostname))
    args.hostname = hostname
    instance = Instance(app=app, hostname=hostname, pid=os.getpid(), concurrency=1, loglevel=args.loglevel, logfile=args.logfile, options={})
    trace.setup_worker_optimizations(app, hostname)
    signals.celeryd_init.send(sender=hostname, instance=instance, conf=conf, options={})
    if {"pickle", "application/x-python-serialize"} & set(conf.accept_content):
        platforms.check_privileges(conf.accept_content)
    signals.worker_init.send(sender=instance)
    app.log.setup(args.loglevel, args.logfile, hostname=hostname)  # worker_redirect_stdouts: it is in the log anyway
    signals.celeryd_after_setup.send(sender=hostname, instance=instance, conf=conf)
    platforms.signals.ignore("SIGINT")
    return instance


def after_fork() -> None:
    """Have Celery and the application forget what is of the process that was forked, such as connections."""
    from billiard import util

    util._finalizer_registry.clear()
    util._run_after_forkers()


def start_process(app: Any) -> None:
    """Set the process up as one of the worker's pool.

    That is what celery.concurrency.prefork.process_initializer does. It cannot be called: it has
    the system kill the process when the thread that started it ends, and threads of a Go program end.
    """
    from billiard import current_process
    from celery import _state, signals

    slot = os.environ.get("MAGNE_SLOT", "").rpartition("/")[2]
    current_process().index = int(slot) - 1 if slot.isdigit() else 0  # applications choose a GPU by it
    _state._set_task_join_will_block(True)  # AsyncResult.get in a task says that it is a mistake
    app.loader.init_worker_process()
    signals.worker_process_init.send(sender=None)


def declare_delays(instance: Instance) -> None:
    """Where there are quorum queues, publishers of Celery 5.5 and later send tasks with an eta to exchanges.

    Its workers declare these, in a step of their start.
    """
    try:
        from celery.utils.quorum_queues import detect_quorum_queues

        if detect_quorum_queues(instance.app, instance.app.connection_for_write().transport.driver_type)[0]:
            from celery.worker.consumer.delayed_delivery import DelayedDelivery

            DelayedDelivery(instance).start(instance)
    except ImportError:
        pass  # an older Celery
    except Exception:
        logging.getLogger("celery.worker").exception("the exchanges for tasks with an eta could not be declared")


class Log(LogHandler):
    """Without the fields that Celery has in the text already."""

    _standard = LogHandler._standard | {"data"}


def log_to(link: Link) -> None:
    """Have what Celery would write to stderr in its own format in the log, with level and task.

    What an application has set up itself stays.
    """
    from celery.app.defaults import DEFAULT_PROCESS_LOG_FMT, DEFAULT_TASK_LOG_FMT

    for logger in logging.getLogger(), logging.getLogger("celery.task"):
        for handler in logger.handlers[:]:
            written = getattr(handler.formatter, "_fmt", None)
            if getattr(handler, "stream", None) is sys.__stderr__ and written in (DEFAULT_PROCESS_LOG_FMT, DEFAULT_TASK_LOG_FMT):
                logger.removeHandler(handler)
                logger.addHandler(Log(link.channel, lambda: link.task))


def main() -> None:
    parser = argparse.ArgumentParser(prog="python3 -m magne_actors.celery", description="Runs a Celery application for magne-actors.")
    commands = parser.add_subparsers(required=True, metavar="inspect | worker")
    for run in inspect, work:
        command = commands.add_parser({"work": "worker"}.get(run.__name__, run.__name__))
        command.set_defaults(run=run)
        command.add_argument("-A", "--app", required=True)
        command.add_argument("-b", "--broker")
        command.add_argument("-Q", "--queues")
        command.add_argument("-X", "--exclude-queues")
        command.add_argument("--workdir")
        command.add_argument("--config")
        command.add_argument("-n", "--hostname")
        command.add_argument("-E", "--events", "--task-events", action="store_true")
        command.add_argument("-l", "--loglevel", default="WARNING", type=str.upper, choices=("DEBUG", "INFO", "WARNING", "ERROR", "CRITICAL", "FATAL"))
        command.add_argument("-f", "--logfile")
        command.add_argument("--time-limit", type=float)
        command.add_argument("--soft-time-limit", type=float)
    args = parser.parse_args()
    args.run(args)


if __name__ == "__main__":
    main()
