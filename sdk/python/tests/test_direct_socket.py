"""DirectSocket reads only the expected ack and whole replies, and leaves everything else to pika."""

import errno
import socket
import unittest
from types import SimpleNamespace

try:
    from pika import frame, spec

    from magne_actors._amqp.direct_socket import DirectSocket
except ModuleNotFoundError:  # test/sdk runs this file with Pythons that have it
    raise unittest.SkipTest("needs pika") from None


def method(value, channel=1):
    return frame.Method(channel, value).marshal()


def content(*parts):
    header = frame.Header(1, sum(map(len, parts)), spec.BasicProperties(headers={"a": "b"}, correlation_id="c7"))
    return header.marshal() + b"".join(frame.Body(1, part).marshal() for part in parts)


ACK = method(spec.Basic.Ack(7))
DELIVER = spec.Basic.Deliver("consumer", 1, False, "", "reply")
REPLY = method(DELIVER) + content(b"{}")


class Direct(unittest.TestCase):
    def setUp(self):
        self.client, self.broker = socket.socketpair()
        self.addCleanup(self.client.close)
        self.addCleanup(self.broker.close)
        self.client.setblocking(False)
        self.unwritten = 0
        self.pika = SimpleNamespace(
            is_open=True,
            params=SimpleNamespace(ssl_options=None, heartbeat=0),
            _frame_buffer=b"",
            _transport=SimpleNamespace(_sock=self.client, get_write_buffer_size=lambda: self.unwritten),
        )
        self.direct = DirectSocket.of(self.pika)

    def test_takes_only_the_ack(self):
        for multiple in False, True:
            self.broker.sendall(method(spec.Basic.Ack(7, multiple)) + b"next")
            self.assertTrue(self.direct.take_ack(1, 7, 1))
            self.assertEqual(self.client.recv(100), b"next")
            self.assertTrue(self.direct.is_quiet())

    def test_leaves_other_frames(self):
        for data in (
            method(spec.Basic.Nack(7)),
            method(spec.Basic.Ack(6)),
            method(spec.Basic.Ack(7), channel=2),
            method(spec.Basic.Return(312, "NO_ROUTE", "", "work")) + ACK,
            ACK[:-1],
        ):
            with self.subTest(data=data):
                self.broker.sendall(data)
                self.assertFalse(self.direct.is_quiet())
                self.assertFalse(self.direct.take_ack(1, 7, 1))
                self.assertEqual(self.client.recv(100), data)

    def test_leaves_the_rest_of_a_frame_that_looks_like_an_ack(self):
        self.pika._frame_buffer = b"\x03"
        self.broker.sendall(ACK)
        self.assertFalse(self.direct.take_ack(1, 7, 1))

    def test_takes_only_the_reply(self):
        self.broker.sendall(REPLY + ACK)
        self.assertEqual(self.direct.take_reply(1, 1), ("c7", b"{}"))
        self.assertEqual(self.client.recv(100), ACK)

    def test_leaves_what_is_not_a_whole_reply(self):
        for data in (
            ACK + REPLY,
            method(spec.Basic.Return(312, "NO_ROUTE", "", "work")) + content(b"{}"),
            method(DELIVER, channel=2) + content(b"{}"),
            method(DELIVER) + content(b"{", b"}"),
            method(DELIVER) + content() + ACK,
            method(DELIVER) + content(bytes(5000)),
            *(REPLY[:size] for size in range(1, len(REPLY))),
        ):
            with self.subTest(data=data):
                self.broker.sendall(data)
                self.assertIsNone(self.direct.take_reply(1, 1))
                self.assertEqual(self.client.recv(10_000), data)

    def test_does_not_write_ahead_of_pika(self):
        self.unwritten = 1
        self.assertEqual(self.direct.write(b"job"), b"job")

    def test_returns_what_the_socket_does_not_take(self):
        data = bytes(range(251)) * 40_000
        rest = self.direct.write(data)
        self.assertTrue(0 < len(rest) < len(data))
        self.assertEqual(self.broker.recv(len(data) - len(rest), socket.MSG_WAITALL) + rest, data)

    def test_leaves_a_lost_connection(self):
        self.broker.close()
        self.assertFalse(self.direct.is_quiet())
        self.assertEqual(self.direct.write(b"job"), b"job")
        self.assertFalse(self.direct.take_ack(1, 7, 1))

    def test_raises_the_timeout_of_a_signal_handler(self):
        def interrupted(*_):
            raise TimeoutError("the request took too long")

        self.pika._transport._sock = SimpleNamespace(fileno=self.client.fileno, send=interrupted, recv=interrupted)
        direct = DirectSocket.of(self.pika)
        self.broker.sendall(ACK)
        self.assertRaises(TimeoutError, direct.write, b"job")
        self.assertRaises(TimeoutError, direct.take_ack, 1, 7, 1)
        self.assertRaises(TimeoutError, direct.take_reply, 1, 1)

    def test_nothing_can_be_written_after_an_error(self):
        def failed(_):
            raise TimeoutError(errno.ETIMEDOUT, "the request took too long")

        sock = SimpleNamespace(fileno=self.client.fileno, send=failed, shutdown=self.client.shutdown)
        self.pika._transport._sock = sock
        self.assertEqual(DirectSocket.of(self.pika).write(b"job"), b"job")
        self.assertRaises(BrokenPipeError, self.client.send, b"job")

    def test_is_not_used_with_tls_or_heartbeats(self):
        for ssl_options, heartbeat in (object(), 0), (None, 60):
            self.pika.params = SimpleNamespace(ssl_options=ssl_options, heartbeat=heartbeat)
            self.assertIsNone(DirectSocket.of(self.pika))

    def test_is_not_used_if_pika_has_changed(self):
        del self.pika._frame_buffer
        self.assertIsNone(DirectSocket.of(self.pika))
