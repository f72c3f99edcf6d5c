"""How the tasks of the applications report to a session, and wait for it."""

import logging
import os
import sys
import time

HERE = os.environ["HERE"]
SESSION = os.environ["SESSION"]
PREFIX = os.path.basename(HERE)  # of all queues and exchanges, because the sessions share a broker
PADDING = "x" * 40_000


def note(text):
    with open(f"{HERE}/notes", "a") as f:
        f.write(text + "\n")


def noted(prefix=""):
    """Return the notes that begin with prefix, in their order."""
    with open(f"{HERE}/notes", "a+") as f:
        f.seek(0)
        return [line[:-1] for line in f if line.startswith(prefix) and line.endswith("\n")]


def wait_at(gate):
    """Block until the session has opened the gate."""
    while not os.path.exists(f"{HERE}/gate-{gate}"):
        time.sleep(0.02)


def open_gate(gate):
    open(f"{HERE}/gate-{gate}", "w").close()


def log_own_lines(stdout):
    """Log JSON to stdout and text to stderr, with handlers of the application."""
    for stream, form, texts in (
        (stdout, '{"event": "%(message)s", "request_id": 7, "level": "debug"}', ["own-line", "own-line " + PADDING]),
        (sys.__stderr__, "[%(levelname)s] %(message)s", ["own-line"]),
    ):
        logger, handler = logging.Logger("own"), logging.StreamHandler(stream)
        handler.setFormatter(logging.Formatter(form))
        logger.addHandler(handler)
        for text in texts:
            logger.warning(text)
