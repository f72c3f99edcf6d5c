"""Runs one session under one worker, and prints what it saw as JSON. See ../doc.go."""

import collections
import contextlib
import json
import os
import signal
import socket
import subprocess
import sys
import threading
import time
import urllib.parse

import pika
from notes import HERE, PADDING, SESSION, noted

BROKER = os.environ["BROKER"]
PROGRAM = os.environ["PROGRAM"]  # magne-actors, or "" for the framework's own worker
TIMEOUT = float(os.environ.get("SESSION_TIMEOUT", 60))

_sessions = {}


def session(function):
    _sessions[function.__name__] = function


def wait(what, condition):
    """Return the first true value of condition()."""
    end = time.monotonic() + TIMEOUT
    while not (value := condition()):
        if time.monotonic() > end:
            raise TimeoutError(f"timed out waiting for: {what}")
        time.sleep(0.05)
    return value


def wait_for(*prefixes, times=1):
    """Wait until the tasks have written these notes."""
    for prefix in prefixes:
        wait(f"{times} of the note {prefix!r}", lambda: len(noted(prefix)) >= times)


def counted(prefix):
    """Return how often each note with the prefix was written."""
    return dict(collections.Counter(line[len(prefix) :].strip() for line in noted(prefix)))


@contextlib.contextmanager
def channel():
    with pika.BlockingConnection(pika.URLParameters(BROKER)) as connection:
        yield connection.channel()


def _counts(queue):
    with channel() as c:
        try:
            return c.queue_declare(queue, passive=True).method
        except pika.exceptions.ChannelClosedByBroker:
            return None


def length(queue):
    """Return the number of ready messages in a queue, or None if it does not exist."""
    return getattr(_counts(queue), "message_count", None)


def consumers(queue):
    return getattr(_counts(queue), "consumer_count", 0)


def wait_for_consumers(queue, least=1):
    wait(f"{least} consumers of {queue}", lambda: consumers(queue) >= least)


def take(queue, least=0):
    """Remove all messages from a queue once it has enough, and return their properties and bodies."""
    wait(f"{least} messages in {queue}", lambda: (length(queue) or 0) >= least)
    with channel() as c:
        return [message[1:] for message in iter(lambda: c.basic_get(queue, auto_ack=True), (None, None, None))]


class Network:
    """A TCP proxy between the worker and the broker."""

    def __init__(self):
        broker = urllib.parse.urlsplit(BROKER)
        self._upstream = broker.hostname, broker.port
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.url = BROKER.replace(f":{broker.port}", f":{self._listener.getsockname()[1]}")
        self._sockets, self._state, self._lock = [], "up", threading.Lock()
        threading.Thread(target=self._accept, daemon=True).start()

    def drop(self):
        """Discard all data, as a broker that is about to crash does."""
        self._state = "dropping"

    def cut(self):
        """Close all connections, and every new one."""
        with self._lock:
            self._state = "down"
            self._close(*self._sockets)

    def restore(self):
        self._state = "up"

    def _close(self, *sockets):
        for each in sockets:
            with contextlib.suppress(OSError):
                each.shutdown(socket.SHUT_RDWR)

    def _accept(self):
        while True:
            client = self._listener.accept()[0]
            with self._lock:
                if self._state == "down":
                    client.close()
                    continue
                server = socket.create_connection(self._upstream)
                self._sockets += client, server
            for pair in (client, server), (server, client):
                pair[0].setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                threading.Thread(target=self._copy, args=pair, daemon=True).start()

    def _copy(self, source, target):
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                if self._state == "up":
                    target.sendall(data)
        self._close(source, target)


class Worker:
    """The worker of a session, and what the session has seen."""

    def __init__(self):
        self.seen, self.process, self.network = {}, None, Network()
        self._program = PROGRAM

    @contextlib.contextmanager
    def own_worker(self):
        """Make start use the framework's own worker, as before a switch to magne-actors."""
        self._program = ""
        yield
        self._program = PROGRAM

    def start(self, own, ours, **env):
        """Start the framework's worker with the Python arguments own, or magne-actors with the arguments ours."""
        here = os.path.dirname(os.path.abspath(__file__))
        env = {
            **os.environ,
            **env,
            "BROKER": self.network.url,
            "PYTHONPATH": os.pathsep.join(filter(None, [here, os.environ.get("PYTHONPATH")])),
            "PYTHONDONTWRITEBYTECODE": "1",
            "XDG_CACHE_HOME": HERE,
            "MAGNE_CONTROL_SOCKET": f"{HERE}/magne.sock",
            "C_FORCE_ROOT": "1",
            "MAGNE_BROKER_RECONNECT_MAX": "500ms",
            "GORACE": "atexit_sleep_ms=0",
        }
        command = [self._program, *ours] if self._program else [sys.executable, *own]
        with open(f"{HERE}/stdout", "a") as out, open(f"{HERE}/stderr", "a") as err:
            self.process = subprocess.Popen(
                command, cwd=HERE, env=env, stdin=subprocess.DEVNULL, stdout=out, stderr=err, start_new_session=True
            )

    def output(self, stream):
        """Return what the worker has written to "stdout" or "stderr"."""
        with open(f"{HERE}/{stream}", errors="replace") as f:
            return f.read()

    def log(self):
        return self.output("stdout") + self.output("stderr")

    def own_lines(self):
        """Return what the worker has made of the lines of notes.log_own_lines, by stream."""
        wait("the application's log lines", lambda: self.log().count("own-line") >= 3)
        return {
            stream: [line.replace(PADDING, "...") for line in self.output(stream).splitlines() if "own-line" in line]
            for stream in ("stdout", "stderr")
        }

    def signal(self, name):
        self.process.send_signal(getattr(signal, name))

    def exit_status(self):
        return self.process.wait(TIMEOUT)

    @contextlib.contextmanager
    def scenario(self, name):
        """Yield the dictionary for what is seen in a scenario."""
        yield self.seen.setdefault(name, {})


def main():
    w = Worker()
    try:
        _sessions[SESSION](w)
        if "DATA RACE" in w.log():
            raise AssertionError("the worker has reported a data race")
    except BaseException as error:
        print(
            repr(error),  # first, because CI's summary shows only the first lines
            "\nseen:",
            w.seen,
            "\nnotes:",
            noted()[-60:],
            "\nthe worker's log:\n",
            w.process and w.log()[-6000:],
            file=sys.stderr,
        )
        raise
    finally:
        if w.process is not None:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(w.process.pid, signal.SIGKILL)
    json.dump(w.seen, sys.stdout)
