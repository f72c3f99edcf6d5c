"""Which connections a blocking sender keeps, how it writes to them, and what pika logs about them."""

import logging
import socket
import time
import unittest
from typing import Any, Callable, List
from unittest import mock

try:
    from pika.adapters.utils.selector_ioloop_adapter import SelectorIOServicesAdapter

    from magne_actors._amqp import connection, connection_pool
except ImportError:
    raise unittest.SkipTest("needs pika") from None

from magne_actors import _url

from .test_worker import PATIENCE


class FakeConnection:
    def __init__(self, parameters: Any) -> None:
        self.is_open = True

    def alive(self) -> bool:
        return self.is_open

    def close(self) -> None:
        self.is_open = False


class IdleConnections(unittest.TestCase):
    def setUp(self) -> None:
        self.now = 0
        clock = mock.Mock(monotonic=lambda: self.now)
        patch = mock.patch.multiple(connection_pool, BlockingConnection=FakeConnection, time=clock)
        patch.start()
        self.addCleanup(patch.stop)
        self.pool = connection_pool.BlockingPool(_url.parse("amqp://broker.invalid/"), 1)

    def send_at_once(self, count: int) -> List[Any]:
        used = [self.pool.take(0) for _ in range(count)]
        for each in used:
            self.pool.release(each)
        return used

    def test_the_connections_of_a_burst_are_closed(self) -> None:
        burst = self.send_at_once(150)
        for self.now, want in (0, 32), (29, 32), (30, 1):
            self.send_at_once(1)
            self.assertEqual(sum(each.is_open for each in burst), want)

    def test_repeated_small_bursts_reuse_their_connections(self) -> None:
        first = self.send_at_once(32)
        for self.now in range(0, 100, 20):
            self.assertCountEqual(self.send_at_once(32), first)

    def test_large_bursts_keep_their_connections_only_while_they_repeat(self) -> None:
        self.send_at_once(64)
        second = self.send_at_once(64)
        for self.now in range(0, 100, 20):
            self.assertCountEqual(self.send_at_once(64), second)
        self.now += 30
        self.assertEqual(sum(each.is_open for each in second + self.send_at_once(64)), 32)


class Writes(unittest.TestCase):
    def setUp(self) -> None:
        self.loop = connection._Loop()
        self.loop.activate_poller()
        ours, self.broker = socket.socketpair()
        for close in self.loop.close, ours.close, self.broker.close:
            self.addCleanup(close)
        ours.setblocking(False)
        self.broker.settimeout(PATIENCE)
        self.protocol = mock.Mock()
        done = mock.Mock()
        SelectorIOServicesAdapter(self.loop).create_streaming_connection(lambda: self.protocol, ours, done)
        self.poll_until(lambda: done.called)
        self.transport = done.call_args.args[0][0]

    def poll_until(self, condition: Callable[[], bool]) -> None:
        deadline = time.monotonic() + PATIENCE
        while not condition():
            self.assertLess(time.monotonic(), deadline)
            self.loop.wake_by(time.monotonic())
            self.loop.poll()
            self.loop.process_timeouts()

    def test_data_is_written_without_a_poll(self) -> None:
        self.loop.write(self.transport.write, b"job")
        self.assertEqual(self.broker.recv(10), b"job")

    def test_what_does_not_fit_into_the_socket_is_written_later_in_order(self) -> None:
        parts = [bytes([n]) * (1 << 20) for n in range(4)]
        for part in parts:
            self.loop.write(self.transport.write, part)
        received = bytearray()

        def has_received_all() -> bool:
            received.extend(self.broker.recv(1 << 20))
            return len(received) == 4 << 20

        self.poll_until(has_received_all)
        self.assertTrue(received == b"".join(parts))

    def test_a_lost_connection_is_reported_by_the_next_poll(self) -> None:
        self.broker.close()
        with self.assertLogs("pika", logging.ERROR):
            for _ in range(2):
                self.loop.write(self.transport.write, b"job")
        self.poll_until(lambda: self.protocol.connection_lost.called)
        self.assertIsInstance(self.protocol.connection_lost.call_args.args[0], BrokenPipeError)


class PikaLog(unittest.TestCase):
    def test_only_an_inherited_level_of_info_is_raised(self) -> None:
        pika = logging.getLogger("pika")
        for logger in logging.root, pika:
            self.addCleanup(logger.setLevel, logger.level)
        for root, own, want in (
            ("INFO", "NOTSET", logging.WARNING),
            ("INFO", "INFO", logging.INFO),
            ("DEBUG", "NOTSET", logging.DEBUG),
            ("CRITICAL", "NOTSET", logging.CRITICAL),
        ):
            logging.root.setLevel(root)
            pika.setLevel(own)
            connection.Connection(mock.Mock(), None, None)
            self.assertEqual(pika.getEffectiveLevel(), want, (root, own))
