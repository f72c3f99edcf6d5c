"""The connection to the supervisor, and the frames of MWP/1."""

from __future__ import annotations

import collections
import itertools
import os
import select
import signal
import threading
from typing import TYPE_CHECKING, Any, Callable, Deque, Dict, List, Optional, Protocol, Tuple

from .aliases import Frame
from .constants import _PROTO, __version__
from .encoding import _decode, _encode, _encode_job
from .errors import StepError

if TYPE_CHECKING:
    import concurrent.futures

_TASK_ENDED: Frame = {"kind": "failed", "msg": "the task has ended, so it cannot run further steps"}, b""


_MAX_HELLO = 4 << 20  # bytes in the header of the hello frame, which lists all tasks


class _Asker(Protocol):
    """What a channel needs of the Context that sends a request."""

    id: int
    _replied: bool


class _Channel:
    """Reads and writes frames on two file descriptors. Any thread may send; only one may read."""

    def __init__(self, fd_in: int, fd_out: int) -> None:
        if fd_in <= 2 or fd_out <= 2:  # transport stdio: print() must not write there
            fd_in = os.dup(fd_in)
            fd_out = os.dup(fd_out)
            null = os.open(os.devnull, os.O_RDONLY)
            os.dup2(null, 0)
            os.close(null)
            os.dup2(2, 1)
        os.set_inheritable(fd_in, False)  # before anything can start a process
        os.set_inheritable(fd_out, False)
        self.fd_in = fd_in
        self.fd_out = fd_out
        self.max_header = 65536
        self.max_body = 16 << 20
        self.forked = False
        self.hello_sent = False  # the supervisor accepts no log frame before that
        self._lock = threading.Lock()
        self._main = threading.main_thread().ident
        self._line = b""  # the beginning of a header
        self._head: Optional[Dict[str, Any]] = None  # the header of a frame whose body is incomplete
        self._parts: List[bytes] = []  # what has been read of that body
        self._missing = 0  # the bytes that it still needs
        self._ended = False
        self._frames: Deque[Frame] = collections.deque()
        # A signal handler must not raise in the middle of a frame.
        self.writing = False
        self.after_write: Optional[Callable[[], None]] = None
        self._requests = itertools.count(1)
        self.running: Dict[int, Any] = {}  # the tasks of an event loop
        # The pending responses by request, if an event loop reads the frames.
        self.responses: Optional[Dict[int, concurrent.futures.Future[Frame]]] = None
        self.records: Dict[concurrent.futures.Future[Frame], int] = {}  # those for results of steps, with their task
        self.reading = threading.Lock()  # without that loop, it is held by a task that reads frames
        self.signalled = False  # SIGUSR1 has arrived, and its handler has not read the frames yet
        os.register_at_fork(after_in_child=self._after_fork)

    def cancelled(self, id: int) -> Optional[str]:
        """The reason if a cancel frame for the task has been read and not taken yet."""
        for head, _ in self._frames:
            if head["t"] == "cancel" and head.get("id") == id:
                return head.get("reason") or "cancelled"
        return None

    async def ask(self, ctx: _Asker, head: Dict[str, Any], body: bytes, blocking: bool) -> Frame:
        """Send a task's request, and return the response."""
        head["n"] = n = next(self._requests)
        try:
            request = self.frame(head, body)
        except ValueError as e:
            raise StepError(f"{head['kind']} {head['name']!r}: its value is too large: {e}") from None
        if self.responses is None:
            return self._exchange(ctx, n, request)
        if blocking and threading.get_ident() == self._main:
            raise StepError(
                f"{head['kind']} {head['name']!r} would block the event loop: in an async task, use astep, asleep, await_for and agather"
            )
        if ctx._replied or self._ended:
            return _TASK_ENDED
        import asyncio
        import concurrent.futures

        response = self.responses[n] = concurrent.futures.Future()
        response.set_running_or_notify_cancel()  # from now on, cancelling the task does not cancel the future
        if head["kind"] == "record":
            self.records[response] = ctx.id
            response.add_done_callback(self.records.pop)
        self.write(request)
        return response.result() if blocking else await asyncio.wrap_future(response)

    def _exchange(self, ctx: _Asker, n: int, request: bytes) -> Frame:
        """Write a request, and read frames until its response.

        Tasks that were queued in the pipe go to other workers.
        """
        try:
            with self.reading:
                if ctx._replied:
                    return _TASK_ENDED
                self.write(request)
                while not self._ended:
                    for frame in [frame for frame in self._frames if frame[0]["t"] in ("task", "response")]:
                        self._frames.remove(frame)
                        if frame[0]["t"] == "task":
                            self.send({"t": "decline", "id": frame[0]["id"]})
                        elif frame[0].get("n") == n:
                            return frame
                    self.fill()
                return _TASK_ENDED
        finally:
            if self.signalled:
                signal.pthread_kill(self._main or 0, signal.SIGUSR1)

    def _after_fork(self) -> None:
        """Close the pipes in a forked process, which must neither write frames nor keep them open."""
        if self.forked:
            return  # already closed; the descriptor numbers may have been reused
        self.forked = True
        os.close(self.fd_in)
        os.close(self.fd_out)

    def send(self, head: Dict[str, Any], body: bytes = b"") -> None:
        """Write one frame. Blocks while the pipe is full. Raises ValueError if the frame is too large."""
        if not self.forked:
            self.write(self.frame(head, body))

    def frame(self, head: Dict[str, Any], body: bytes = b"") -> bytes:
        """Encode a frame. Raises ValueError if it is too large."""
        if body:
            if len(body) > self.max_body:
                raise ValueError(f"a body of {len(body)} bytes, more than {self.max_body}")
            head["len"] = len(body)
        line = _encode(head).encode() + b"\n"
        if head.get("t") == "hello":
            if len(line) > _MAX_HELLO:
                raise ValueError(
                    f"the names of the worker's {len(head['tasks'])} tasks have more than {_MAX_HELLO >> 20} MiB: "
                    "divide the tasks among several pools"
                )
        elif len(line) > self.max_header:
            raise ValueError(f"a header of {len(line)} bytes, more than {self.max_header}")
        return line + body

    def done(self, id: int) -> None:
        """Reply that a task succeeded without a result. This is the fast path for the most common reply."""
        self.write(b'{"t":"ok","id":%d}\n' % id)

    def write(self, data: bytes) -> None:
        """Write whole frames."""
        if self.forked:
            return
        if threading.get_ident() != self._main:
            with self._lock:
                self._write(data)
            return
        self.writing = True
        try:
            with self._lock:
                self._write(data)
        finally:
            self.writing = False
        then, self.after_write = self.after_write, None
        if then is not None:
            then()

    def _write(self, data: bytes) -> None:
        n = os.write(self.fd_out, data)
        if n == len(data):
            return
        view = memoryview(data)[n:]
        while view:
            view = view[os.write(self.fd_out, view) :]

    def receive(self) -> Optional[Frame]:
        """Block until there is a frame; None at the end."""
        while (frame := self.take()) is None and not self._ended:
            self.fill()
        return frame

    def take(self) -> Optional[Frame]:
        """Return the next frame that has been read, if any.

        It answers pings, and applies the limits in the welcome frame.
        """
        while self._frames:
            frame = head, _ = self._frames.popleft()
            if head["t"] == "welcome":
                self.max_header = head.get("max_header") or self.max_header
                self.max_body = head.get("max_body") or self.max_body
            if head["t"] != "ping":
                return frame
            self.send({"t": "pong", "n": head.get("n")})
        return None

    def fill(self) -> None:
        """Read once, blocking until data is available, and parse the complete frames."""
        data = os.read(self.fd_in, 1 << 16)
        self._ended = not data
        at = 0
        if self._head is None:
            data = self._line + data
        elif len(data) < self._missing:
            self._parts.append(data)
            self._missing -= len(data)
            return
        else:
            at = self._missing
            self._frames.append((self._head, b"".join([*self._parts, data[:at]])))
            self._head = None
            self._parts = []
        while True:
            end = data.find(b"\n", at) + 1
            if not end:
                self._line = data[at:]
                return
            head = _decode(data[at:end].decode())[0]
            at = end + (head.get("len") or 0)
            if at > len(data):
                self._parts = [data[end:]]
                self._missing = at - len(data)
                self._head = head
                return
            self._frames.append((head, data[end:at]))

    def poll(self) -> None:
        """Read the available input without blocking."""
        while not self._ended and self._is_readable():
            self.fill()

    def _is_readable(self) -> bool:
        if not hasattr(select, "poll"):  # some builds for macOS lack it; select fails for high descriptors
            return bool(select.select([self.fd_in], [], [], 0)[0])
        readable = select.poll()
        readable.register(self.fd_in, select.POLLIN)
        return bool(readable.poll(0))

    @property
    def ended(self) -> bool:
        return self._ended


_ours: Optional[_Channel] = None  # this process's channel, shared by all Workers


def _connect() -> Optional[_Channel]:
    """Open the pipes to the supervisor, if it started this process.

    Remove MAGNE_PROTO so that children do not act as workers.
    """
    global _ours
    if os.environ.pop("MAGNE_PROTO", None):
        _ours = _Channel(*_descriptors())
    return _ours


def _descriptors() -> Tuple[int, int]:
    """Return the pipes, or a connection to the fallback socket if a launcher has not passed them on."""
    fd_in = int(os.environ.get("MAGNE_FD_IN", 3))
    fd_out = int(os.environ.get("MAGNE_FD_OUT", 4))
    path = os.environ.get("MAGNE_FALLBACK_SOCKET", "")
    try:
        inherited = str(os.fstat(fd_in).st_ino) == os.environ.get("MAGNE_FD_INODE")
    except OSError:
        inherited = False
    if inherited or not os.path.exists(path):
        return fd_in, fd_out
    import socket  # imported late, because most workers do not need it

    with socket.socket(socket.AF_UNIX) as connection:
        connection.connect(path)
        os.set_blocking(connection.fileno(), True)  # gevent and setdefaulttimeout create non-blocking sockets
        return os.dup(connection.fileno()), os.dup(connection.fileno())


def _hello(channel: _Channel, tasks: List[str], concurrency: int, caps: List[str], declarations: Any = None) -> None:
    body = b"" if declarations is None else _encode_job(declarations).encode()
    channel.send(
        {
            "t": "hello",
            "proto": _PROTO,
            "tasks": tasks,
            "concurrency": concurrency,
            "caps": caps,
            "sdk": f"py/{__version__}",
            "pid": os.getpid(),
        },
        body,
    )
    channel.hello_sent = True


def _beat(channel: _Channel, welcome: Dict[str, Any], busy: Callable[[], bool]) -> None:
    """Start a thread that sends heartbeats while a task runs, if the supervisor asked for them."""
    every = (welcome.get("beat_ms") or 0) / 1000

    def beat() -> None:
        wait = threading.Event()
        try:
            while not wait.wait(every):
                if busy():
                    channel.send({"t": "beat"})
        except OSError:
            pass  # the supervisor is gone; the main thread sees it too

    if every:
        threading.Thread(target=beat, daemon=True).start()
