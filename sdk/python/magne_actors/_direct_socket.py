"""Writes a job and reads its confirm without pika's I/O loop, which would double the CPU time of a send.

Everything else is left in the socket for pika: other frames, incomplete ones, and the end of the connection.
"""

from __future__ import annotations

import contextlib
import select
import socket
import struct
from typing import Any, Optional

import pika.spec

_ACK = struct.Struct(">BHIIQ?B")  # frame type, channel, size, method, delivery tag, multiple, frame end
_ACK_PAYLOAD = 13  # bytes
_LONGEST_WAIT = 1.0  # seconds; pika's timers do not run in the meantime


class DirectSocket:
    """The non-blocking socket of an open pika connection."""

    def __init__(self, connection: Any) -> None:
        self._connection = connection
        self._transport = connection._transport
        self._socket = self._transport._sock
        self._readable = select.poll()
        self._readable.register(self._socket, select.POLLIN)

    @classmethod
    def of(cls, connection: Any) -> Optional[DirectSocket]:
        """Return None if pika must do all I/O: TLS has its own buffers, and heartbeats count the bytes received."""
        if connection.params.ssl_options or connection.params.heartbeat:
            return None
        try:
            direct = cls(connection)
            direct._pika_is_idle()
        except AttributeError:  # pika's private attributes have changed, or eventlet has removed select.poll
            return None
        return direct

    def _pika_is_idle(self) -> bool:
        if not self._connection.is_open:
            return False
        return not self._connection._frame_buffer and not self._transport.get_write_buffer_size()

    def is_quiet(self) -> bool:
        """Return whether pika has nothing to read or write."""
        return self._pika_is_idle() and not self._readable.poll(0)

    def write(self, data: bytes) -> bytes:
        """Write what the socket takes without waiting, and return the rest."""
        if not self._pika_is_idle():
            return data
        try:
            return data[self._socket.send(data) :]
        except BlockingIOError:
            return data
        except OSError as error:
            _raise_if_from_signal(error)
            with contextlib.suppress(OSError):  # the data may have been written, so pika must not write it again
                self._socket.shutdown(socket.SHUT_WR)
            return data

    def take_ack(self, channel: int, tag: int, timeout: float) -> bool:
        """Wait for the next frame. If it is the ack of that message, remove it and return True."""
        if timeout <= 0 or not self._pika_is_idle():
            return False
        if not self._readable.poll(min(timeout, _LONGEST_WAIT) * 1000):
            return False
        try:
            frame = self._socket.recv(_ACK.size, socket.MSG_PEEK)
            if frame != _ack(channel, tag, False) and frame != _ack(channel, tag, True):
                return False
            self._socket.recv(_ACK.size)
        except OSError as error:
            _raise_if_from_signal(error)
            return False
        return True


def _raise_if_from_signal(error: OSError) -> None:
    """A signal handler may raise TimeoutError after the socket call has succeeded. pika must not repeat that call."""
    if error.errno is None:
        raise error


def _ack(channel: int, tag: int, multiple: bool) -> bytes:
    spec = pika.spec
    return _ACK.pack(spec.FRAME_METHOD, channel, _ACK_PAYLOAD, spec.Basic.Ack.INDEX, tag, multiple, spec.FRAME_END)
