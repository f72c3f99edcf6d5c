"""Copies of a process that has loaded its application, so that workers share that memory.

The first worker that has loaded leaves a template, a copy of itself that does nothing but make
further copies. Each is a worker, too. magne-actors asks for them over a socket, with the
variables and the descriptors of the new process.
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
_MARK = "MAGNE_SCOPE"  # by which the processes of a worker are found
_PR_SET_PDEATHSIG = 1


def settle() -> None:
    """What is in memory now stays: no collection looks at it again, and what its import left over goes back."""
    gc.collect()
    gc.freeze()
    libc = ctypes.CDLL(None)
    if hasattr(libc, "malloc_trim"):  # glibc
        libc.malloc_trim(0)


def share() -> bool:
    """Call it when all that workers share is loaded. It returns in each of them; True in a copy."""
    settle()
    fd = os.environ.pop(_FD, None)
    if fd is None:
        return False
    with socket.socket(fileno=int(fd)) as control:
        control.set_inheritable(False)
        nursery = _Nursery(control)
        control.send(b"loaded")
        if not nursery.copy():
            return False  # the first worker goes on
        while not nursery.copy():  # the template
            pass
        return True


class _Nursery:
    """Makes the copies."""

    def __init__(self, control: socket.socket) -> None:
        self._control = control
        self._libc = ctypes.CDLL(None)
        self._libc.getenv.restype = ctypes.c_void_p
        # Where /proc shows it. os.environ would put another value elsewhere.
        self._mark = self._libc.getenv(_MARK.encode())
        self._names = _names()
        self._versions = _versions(self._names)
        self._template = False

    def copy(self) -> bool:
        """Wait until a copy is asked for, and make it. True in the copy."""
        text, fds, _, _ = socket.recv_fds(self._control, 1 << 16, 8)
        if self._template and (not text or _versions(self._names) != self._versions):
            os._exit(0)  # nobody needs it any more, or who comes now has to load a changed program
        if not text:
            return False
        for stream in sys.stdout, sys.stderr:
            if stream is not None:
                stream.flush()
        orphaned, parent = os.pipe()
        try:
            child = os.fork()
        except OSError:  # magne-actors sees that nobody answers
            child = -1
        if child == 0:
            # The process in between ends at once: what it has forked becomes a child of magne-actors.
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
        """Become what magne-actors has asked for: a process like one that it has started itself."""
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
        os._exit(1)  # magne-actors has given it up


def _names() -> str:
    """The files of all modules, one a line: to look at the modules again would copy the memory they are in."""
    files = (getattr(module, "__dict__", {}).get("__file__") for module in list(sys.modules.values()))
    return "\n".join(file for file in files if isinstance(file, str))


def _versions(names: str) -> int:
    """Another number when one of the files has changed."""
    found: List[Any] = []
    for name in names.split("\n"):
        try:
            stat = os.stat(name)
            found += stat.st_mtime_ns, stat.st_ino
        except OSError:
            found.append(None)
    return hash(tuple(found))
