"""How the tasks of the applications report to a session, and wait for it."""

import os
import time

HERE = os.environ["HERE"]
SESSION = os.environ["SESSION"]
PREFIX = os.path.basename(HERE)  # of all queues and exchanges, because the sessions share a broker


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
