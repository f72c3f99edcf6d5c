"""Forks workers from the process that has loaded the application, so that they share its memory.

That process, the template, runs no tasks. Like Celery's main process, it keeps the threads and
servers that the application has started. magne-actors requests each worker over a socket, and passes
the new process's environment variables and file descriptors. If the application needs a companion,
the template itself becomes the companion, and a child of it goes on forking the workers.
"""

from __future__ import annotations

import _socket
import contextlib
import ctypes
import gc
import json
import os
import posix  # gevent's monkey patching replaces os.close with a function that closes later
import select
import signal
import socket
import sys
import threading
from typing import Callable, Dict, List, Optional

_FD = "MAGNE_TEMPLATE_FD"
_MAIN = "MAGNE_TEMPLATE_MAIN"  # marks the request for the template process itself
_MARK = "MAGNE_SCOPE"  # the variable by which magne-actors finds a worker's processes
_PR_SET_PDEATHSIG = 1

_forker_pipe: Optional[int] = None  # in the companion: reaches its end when the child that forks workers exits


def settle() -> None:
    """Collect garbage, exclude the remaining objects from future collections, and return free memory to the OS."""
    gc.collect()
    gc.freeze()
    libc = ctypes.CDLL(None)
    if hasattr(libc, "malloc_trim"):  # glibc
        libc.malloc_trim(0)


def expected() -> bool:
    """Whether magne-actors expects this process to become a template. It must then send no frame before share()."""
    return _FD in os.environ


def decline() -> None:
    """Tell magne-actors that this process will not become a template, so that the other workers need not wait for it."""
    fd = os.environ.pop(_FD, None)
    if fd is not None:
        posix.close(int(fd))


def share() -> bool:
    """Call this once the shared code is loaded. It returns True in each forked worker.

    It returns False in the calling process if that is to be the companion, or if no template is expected.
    """
    settle()
    fd = os.environ.pop(_FD, None)
    if fd is None:
        return False
    # A service manager may send SIGTERM to every process. The template exits when magne-actors closes the socket.
    before = signal.signal(signal.SIGTERM, lambda *_: None)
    with socket.socket(fileno=int(fd)) as control:
        control.set_inheritable(False)
        forked = _Forker(control).serve()
    signal.signal(signal.SIGTERM, before or signal.SIG_DFL)
    return forked


def when_outdated(callback: Callable[[], object]) -> None:
    """Call callback in another thread when magne-actors wants to load the application again. For the companion only."""

    def wait() -> None:
        select.select([_forker_pipe], [], [])
        callback()

    if _forker_pipe is not None:
        threading.Thread(target=wait, daemon=True).start()


class _Forker:
    """Answers the requests of magne-actors."""

    def __init__(self, control: socket.socket) -> None:
        self._control = control
        self._libc = ctypes.CDLL(None)
        self._libc.getenv.restype = ctypes.c_void_p
        # The address of the variable's original value, which /proc shows. Setting os.environ would
        # not change it.
        self._mark = self._libc.getenv(_MARK.encode())
        self._private: List[int] = []  # descriptors that the workers must not keep

    def serve(self) -> bool:
        """Fork workers until the template is no longer needed. Return True in a worker and False in the companion."""
        self._control.send(b"loaded")
        while True:
            text, fds, _, _ = socket.recv_fds(self._control, 1 << 16, 8)
            for stream in sys.__stdout__, sys.__stderr__:
                if stream is not None:
                    stream.flush()
            if not text:
                os._exit(0)  # without waiting for the application's threads
            env: Dict[str, str] = dict(v.split("=", 1) for v in json.loads(text))
            if _MAIN not in env:
                if self._fork(env, fds):
                    return True
            elif not self._hand_over():
                os.environ.update({name: env[name] for name in ("MAGNE_POOL", "MAGNE_SLOT") if name in env})
                return False

    def _hand_over(self) -> bool:
        """Fork a child that takes over the forking of workers. Return True in that child."""
        global _forker_pipe
        read, write = os.pipe()
        if os.fork() != 0:
            posix.close(write)
            _forker_pipe = read
            return False
        self._libc.prctl(_PR_SET_PDEATHSIG, signal.SIGKILL, 0, 0, 0)
        posix.close(read)
        self._private.append(write)
        _release_ports()
        return True

    def _fork(self, env: Dict[str, str], fds: List[int]) -> bool:
        """Fork a worker. Return True in the new process."""
        orphaned, parent = os.pipe()
        try:
            child = os.fork()
        except OSError:  # magne-actors notices the missing response
            child = -1
        if child == 0:
            # Fork twice. The intermediate process exits immediately, so the new one becomes a child
            # of magne-actors. The worker leads neither its session nor its process group, so a task
            # may call setsid or setpgrp.
            try:
                os.setsid()
                if os.fork() != 0:
                    os._exit(0)
            except OSError:
                os._exit(1)
            for fd in [parent, *self._private]:
                posix.close(fd)
            self._begin(env, fds, orphaned)
            return True
        if child > 0:
            with contextlib.suppress(ChildProcessError):  # the application may reap children itself
                os.waitpid(child, 0)
        for fd in [orphaned, parent, *fds]:
            posix.close(fd)
        return False

    def _begin(self, env: Dict[str, str], fds: List[int], orphaned: int) -> None:
        """Set up the forked process as if magne-actors had started it directly."""
        try:
            ctypes.memmove(self._mark, env[_MARK].encode(), len(env[_MARK]))
            _release_ports()
            os.read(orphaned, 1)  # until magne-actors is the parent
            posix.close(orphaned)
            self._libc.prctl(_PR_SET_PDEATHSIG, signal.SIGKILL, 0, 0, 0)
            *files, birth = fds
            for number, fd in enumerate(files[:3]):
                os.dup2(fd, number)
                posix.close(fd)
            if len(files) > 3:
                env["MAGNE_FD_IN"], env["MAGNE_FD_OUT"] = map(str, files[3:])
            os.environ.update(env)
            with socket.socket(fileno=birth) as answer:
                answer.send(str(os.getpid()).encode())
                if answer.recv(16):
                    return
        except OSError:
            pass
        os._exit(1)  # magne-actors no longer wants this process


def _release_ports() -> None:
    """Give up the listening TCP sockets that a forked process has inherited.

    The threads that serve them run only in the template, and the next template must be able to bind
    the ports while this process still runs. Each socket is replaced by one that nobody connects to,
    because the application's objects still use the descriptor's number.
    """
    for fd in map(int, os.listdir("/proc/self/fd")):
        if _listens(fd):
            unused = _socket.socket(socket.AF_UNIX)
            unused.bind("")
            unused.listen()
            os.dup2(unused.fileno(), fd, inheritable=False)
            unused.close()


def _listens(fd: int) -> bool:
    """Whether fd is a listening TCP socket.

    It uses libc, because a socket object would change the descriptor's flags.
    """

    def option(name: int) -> int:
        value = ctypes.c_int()
        size = ctypes.c_uint(4)
        getsockopt(fd, socket.SOL_SOCKET, name, ctypes.byref(value), ctypes.byref(size))  # value stays 0 after an error
        return value.value

    getsockopt = ctypes.CDLL(None).getsockopt
    return bool(option(socket.SO_ACCEPTCONN)) and option(getattr(socket, "SO_DOMAIN")) in (
        int(socket.AF_INET),
        int(socket.AF_INET6),
    )
