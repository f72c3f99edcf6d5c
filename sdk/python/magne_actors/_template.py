"""Forks workers from a process that has loaded the application, so that they share its memory.

The first worker to finish loading forks a template process, which does nothing but fork further
workers. magne-actors requests each one over a socket, and passes the new process's environment
variables and file descriptors.
"""

from __future__ import annotations

import ctypes
import gc
import json
import os
import signal
import socket
import sys
from typing import Any, Dict, List

_FD = "MAGNE_TEMPLATE_FD"
_MARK = "MAGNE_SCOPE"  # the variable by which magne-actors finds a worker's processes
_PR_SET_PDEATHSIG = 1


def settle() -> None:
    """Collect garbage, exclude the remaining objects from future collections, and return free memory to the OS."""
    gc.collect()
    gc.freeze()
    libc = ctypes.CDLL(None)
    if hasattr(libc, "malloc_trim"):  # glibc
        libc.malloc_trim(0)


def share() -> bool:
    """Call this once the shared code is loaded. It returns False in the first worker, and True in each forked worker."""
    settle()
    fd = os.environ.pop(_FD, None)
    if fd is None:
        return False
    with socket.socket(fileno=int(fd)) as control:
        control.set_inheritable(False)
        forker = _Forker(control)
        control.send(b"loaded")
        if not forker.copy():
            return False  # the first worker goes on
        while not forker.copy():  # the template
            pass
        return True


class _Forker:
    """Forks the template and the workers."""

    def __init__(self, control: socket.socket) -> None:
        self._control = control
        self._libc = ctypes.CDLL(None)
        self._libc.getenv.restype = ctypes.c_void_p
        # The address of the variable's original value, which /proc shows. Setting os.environ would
        # not change it.
        self._mark = self._libc.getenv(_MARK.encode())
        self._names = _names()
        self._versions = _versions(self._names)
        self._template = False

    def copy(self) -> bool:
        """Wait for a request from magne-actors, then fork. Return True in the new process."""
        text, fds, _, _ = socket.recv_fds(self._control, 1 << 16, 8)
        if self._template and (not text or _versions(self._names) != self._versions):
            os._exit(0)  # the template is no longer needed, or the source files have changed
        if not text:
            return False
        for stream in sys.stdout, sys.stderr:
            if stream is not None:
                stream.flush()
        orphaned, parent = os.pipe()
        try:
            child = os.fork()
        except OSError:  # magne-actors notices the missing response
            child = -1
        if child == 0:
            # Fork twice. The intermediate process exits immediately, so the new one becomes a
            # child of magne-actors.
            try:
                if os.fork() != 0:
                    os._exit(0)
            except OSError:
                os._exit(1)
            os.close(parent)
            self._begin(json.loads(text), fds, orphaned)
            return True
        if child > 0:
            os.waitpid(child, 0)
        for fd in [orphaned, parent, *fds]:
            os.close(fd)
        return False

    def _begin(self, variables: List[str], fds: List[int], orphaned: int) -> None:
        """Set up the forked process as if magne-actors had started it directly."""
        try:
            self._template = True
            os.setsid()
            env: Dict[str, str] = dict(v.split("=", 1) for v in variables)
            ctypes.memmove(self._mark, env[_MARK].encode(), len(env[_MARK]))
            os.read(orphaned, 1)  # until magne-actors is the parent
            os.close(orphaned)
            self._libc.prctl(_PR_SET_PDEATHSIG, signal.SIGKILL, 0, 0, 0)
            *files, birth = fds
            for number, fd in enumerate(files[:3]):
                os.dup2(fd, number)
                os.close(fd)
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


def _names() -> str:
    """Return the files of all loaded modules, one per line. Reading the modules again later would copy their shared pages."""
    files = (getattr(module, "__dict__", {}).get("__file__") for module in list(sys.modules.values()))
    return "\n".join(file for file in files if isinstance(file, str))


def _versions(names: str) -> int:
    """Return a hash that changes when any of the files changes."""
    found: List[Any] = []
    for name in names.split("\n"):
        try:
            stat = os.stat(name)
            found += stat.st_mtime_ns, stat.st_ino
        except OSError:
            found.append(None)
    return hash(tuple(found))
