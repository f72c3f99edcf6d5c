"""Sends the output of logging and print() to the log of magne-actors."""

from __future__ import annotations

import contextlib
import faulthandler
import json
import logging
import os
import signal
import stat
import sys
import weakref
from typing import TYPE_CHECKING, Callable

from .constants import _TEXT
from .context import _current

if TYPE_CHECKING:
    from .protocol import _Channel


class LogHandler(logging.Handler):
    """Sends records to the log of magne-actors with their task and their extra fields."""

    _standard = set(logging.makeLogRecord({}).__dict__) | {"message", "asctime", "taskName"}
    _sent: weakref.WeakSet[logging.LogRecord] = weakref.WeakSet()  # a record may reach the handlers of several loggers

    def __init__(self, channel: _Channel, task: Callable[[], int] = lambda: _current.get().id) -> None:
        super().__init__()
        self._channel = channel
        self._task = task

    def emit(self, record: logging.LogRecord) -> None:
        try:
            if record in self._sent:
                return
            self._sent.add(record)
            message = self.format(record)
            if self._channel.forked or not self._channel.hello_sent:
                sys.stderr.write(message + "\n")
                return
            fields = {k: v for k, v in record.__dict__.items() if k not in self._standard}
            # A custom formatter may write JSON.
            if self.formatter is not None and type(self.formatter) is not logging.Formatter and message.startswith("{"):
                with contextlib.suppress(ValueError):
                    fields = json.loads(message)
                    message = str(next((fields.pop(key) for key in ("message", "msg", "event") if key in fields), ""))
            if len(message) > _TEXT:  # a traceback names the error at its end
                message = message[: _TEXT // 2 - 5] + "\n...\n" + message[-_TEXT // 2 :]
            head = {"t": "log", "id": self._task(), "level": record.levelname.lower(), "msg": message}
            fields["logger"] = record.name
            try:
                self._channel.send({**head, "f": fields})
            except (ValueError, TypeError):  # the fields are too long, or cannot be encoded as JSON
                self._channel.send(head)
        except Exception:
            self.handleError(record)


def _capture_logging(channel: _Channel) -> None:
    """Replace the handlers that write to the console with LogHandlers, which keep a record's level and add the job's
    id.
    """
    root = logging.root
    for logger in [root, *root.manager.loggerDict.values()]:
        for old in list(logger.handlers) if isinstance(logger, logging.Logger) else []:
            if (
                type(old) is logging.StreamHandler
                and old.stream in (sys.stdout, sys.stderr)
                and isinstance(logger, logging.Logger)
            ):
                new = LogHandler(channel)
                new.level = old.level
                new.filters = old.filters
                # The log already has the time, the level and the logger.
                if type(old.formatter) is not logging.Formatter:
                    new.formatter = old.formatter
                logger.handlers[logger.handlers.index(old)] = new
    if not root.handlers:
        root.addHandler(LogHandler(channel))
        if root.level == logging.WARNING:  # the default
            root.setLevel(logging.INFO)
    pika = logging.getLogger("pika")  # it logs each step of a connection at INFO
    if pika.level == logging.NOTSET:
        pika.setLevel(max(root.level, logging.WARNING))


def _console() -> None:
    if hasattr(sys.stdout, "reconfigure"):
        # Line buffering sends each printed line to the log immediately. backslashreplace keeps
        # text that is not valid UTF-8, such as some file names, from failing a task.
        sys.stdout.reconfigure(line_buffering=True, errors="backslashreplace")
    faulthandler.register(signal.SIGQUIT, all_threads=True, chain=False)  # dump_signal: QUIT
    if not _handles_crashes():
        faulthandler.enable(all_threads=False)  # other threads would push the cause out of the crash report


def _handles_crashes() -> bool:
    """Return whether the program has enabled faulthandler, or native code such as a JVM handles SIGSEGV."""
    with contextlib.suppress(OSError), open("/proc/self/status", "rb") as status:
        for line in status:
            if line.startswith(b"SigCgt:"):
                return bool(int(line.split()[1], 16) >> (signal.SIGSEGV - 1) & 1)
    return faulthandler.is_enabled()


def _mark(mark: str) -> None:
    """Write a marker that tells the supervisor which task prints the following lines. Skip redirected streams."""
    for fd, stream in (1, sys.__stdout__), (2, sys.__stderr__):
        try:
            if stream is not None and stat.S_ISFIFO(os.fstat(fd).st_mode):
                stream.flush()
                os.write(fd, f"\x1emagne:{mark}\n".encode())
        except (OSError, ValueError):
            pass  # it is closed, so there are no lines either
