"""The sidecar process of a Dramatiq application. It runs each fork function in a child process."""

from __future__ import annotations

import logging
import multiprocessing
import signal
import sys
from typing import Any, Callable, List

from magne_actors._frameworks.link import Link, on_term
from magne_actors._frameworks.template import when_outdated


def of_middleware(broker: Any) -> List[str]:
    """Return the fork functions of a broker's middleware, named as for --fork-function."""
    return [f"{fork.__module__}:{fork.__name__}" for middleware in broker.middleware for fork in middleware.forks]


def _run(path: str, after_import: Callable[[], None]) -> None:
    """Do what dramatiq.cli.fork_process does."""
    from dramatiq.cli import import_object

    signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
    _, function = import_object(path)
    after_import()
    logging.getLogger("dramatiq.ForkProcess").info("Fork process %r is ready for action.", path)
    sys.exit(function())


def accompany(link: Link, paths: List[str], after_import: Callable[[], None]) -> None:
    """Run the fork functions until magne-actors stops this process.

    As in Dramatiq, one that ends is not started again.
    """
    children = [
        multiprocessing.get_context("fork").Process(target=_run, args=(path, after_import), name=path) for path in paths
    ]
    for child in children:
        child.start()
    on_term(lambda: None)  # a service manager may send SIGTERM to every process
    link.hello([])
    when_outdated(lambda: link.channel.send({"t": "bye"}))
    for _ in link.tasks():
        pass
    for child in children:
        child.terminate()
    for child in children:
        child.join()
