"""Runs a script without the modules and attributes that Python lacks on Windows: SCRIPT ARGUMENT..."""

import asyncio  # noqa: F401  # on Linux, its event loop needs what is removed below
import os
import runpy
import select
import signal
import socket
import sys

MISSING_MODULES = "fcntl grp pty pwd resource syslog termios tty"
MISSING_ATTRIBUTES = {
    os: "fork register_at_fork getuid geteuid getgid getpgid killpg setsid uname sched_getaffinity sysconf O_NONBLOCK",
    select: "poll epoll POLLIN POLLOUT",
    signal: "SIGALRM SIGHUP SIGKILL SIGQUIT SIGUSR1 SIGUSR2 alarm pthread_kill pthread_sigmask setitimer",
    socket: "MSG_DONTWAIT MSG_NOSIGNAL TCP_USER_TIMEOUT",
}

for name in MISSING_MODULES.split():
    sys.modules[name] = None  # type: ignore[assignment]  # this makes its import fail
for module, names in MISSING_ATTRIBUTES.items():
    for name in names.split():
        vars(module).pop(name, None)

del sys.argv[0]
runpy.run_path(sys.argv[0], run_name="__main__")
