"""Writes a job and reads its confirm and reply without pika's I/O loop, which would double the CPU time of a send.

Everything else is left in the socket for pika: other frames, incomplete ones, and the end of the connection.
"""

from __future__ import annotations

import contextlib
import select
import socket
import struct
from typing import Any, Optional, Tuple

import pika.spec

_ACK = struct.Struct(">BHIIQ?B")  # frame type, channel, size, method, delivery tag, multiple, frame end
_ACK_PAYLOAD = 13  # bytes
_FRAME = struct.Struct(">BHI")  # type, channel, size
_CONTENT = struct.Struct(">4xQ")  # the size of the body, which precedes the properties in a content header
_DELIVER = pika.spec.Basic.Deliver.INDEX.to_bytes(4, "big")
_LARGEST_REPLY = 4096  # bytes, with its frames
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
        if not self._wait_for_frame(timeout):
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

    def take_reply(self, channel: int, timeout: float) -> Optional[Tuple[str, bytes]]:
        """Wait for the next frames. If they are a whole reply, remove it and return its correlation id and body.

        This saves a fifth of the sender's CPU time with record_queued.
        """
        if not self._wait_for_frame(timeout):
            return None
        try:
            delivery = _delivery(self._socket.recv(_LARGEST_REPLY, socket.MSG_PEEK), channel)
            if delivery is None:
                return None
            correlation_id, body, size = delivery
            self._socket.recv(size)
        except OSError as error:
            _raise_if_from_signal(error)
            return None
        return correlation_id, body

    def _wait_for_frame(self, timeout: float) -> bool:
        if timeout <= 0 or not self._pika_is_idle():
            return False
        return bool(self._readable.poll(min(timeout, _LONGEST_WAIT) * 1000))


def _delivery(data: bytes, channel: int) -> Optional[Tuple[str, bytes, int]]:
    """If data begins with a delivery of three frames, return its correlation id, its body and the frames' size."""
    payloads = []
    end = 0
    for wanted in pika.spec.FRAME_METHOD, pika.spec.FRAME_HEADER, pika.spec.FRAME_BODY:
        start = end + _FRAME.size
        if len(data) < start:
            return None
        kind, number, size = _FRAME.unpack_from(data, end)
        end = start + size + 1
        if kind != wanted or number != channel or len(data) < end:
            return None
        payloads.append(data[start : end - 1])
    method, header, body = payloads
    if not method.startswith(_DELIVER) or _CONTENT.unpack_from(header) != (len(body),):
        return None
    properties = pika.spec.BasicProperties().decode(header, _CONTENT.size)
    return properties.correlation_id, body, end


def _raise_if_from_signal(error: OSError) -> None:
    """A signal handler may raise TimeoutError after the socket call has succeeded. pika must not repeat that call."""
    if error.errno is None:
        raise error


def _ack(channel: int, tag: int, multiple: bool) -> bytes:
    spec = pika.spec
    return _ACK.pack(spec.FRAME_METHOD, channel, _ACK_PAYLOAD, spec.Basic.Ack.INDEX, tag, multiple, spec.FRAME_END)
