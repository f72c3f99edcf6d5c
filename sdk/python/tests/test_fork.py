"""A forked process leaves the connections of its parent alone."""

import gc
import os
import unittest
import weakref

try:
    from magne_actors._amqp.publisher import Publisher
except ImportError:
    raise unittest.SkipTest("needs pika") from None

from magne_actors import _url


class Fork(unittest.TestCase):
    def test_the_child_never_collects_the_parents_connections(self) -> None:
        publisher = Publisher(_url.parse("amqp://broker.invalid/"), "", 1)  # it does not connect
        pool = weakref.ref(publisher._blocking)
        child = os.fork()
        if child == 0:
            replaced = publisher._blocking is not pool()
            del publisher
            gc.collect()
            os._exit(0 if replaced and pool() is not None else 1)
        self.assertEqual(os.waitpid(child, 0)[1], 0)
