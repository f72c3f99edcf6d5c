import threading
import unittest
from datetime import timedelta
from unittest import mock

from magne_actors import Jobs, Wait, WaitTimeout
from tasks import order, ship_all, subscription, track, worker


class DurableTasks(unittest.TestCase):
    def test_an_order_waits_for_its_approval(self) -> None:
        fake = Jobs.fake("work", worker=worker)
        id = fake.send(order, 17)
        fake.advance(timedelta(days=1))
        assert fake.status(id).waits_for == (Wait("signal", "approved"),)
        fake.signal(id, "approved", "ada")
        assert fake.wait(id, order) == "approved by ada"
        assert fake.steps == ["step charge", "signal approved", "step ship"]

    def test_an_order_without_approval_is_refunded(self) -> None:
        fake = Jobs.fake("work", worker=worker)
        fake.send(order, 17)
        with self.assertRaises(WaitTimeout):
            fake.drain()
        assert fake.steps[-1] == "step refund"

    def test_a_subscription_is_charged_every_30_days(self) -> None:
        fake = Jobs.fake("work", worker=worker)
        fake.send(subscription, 7)
        fake.advance(timedelta(days=70))
        assert fake.steps.count("step charge") == 3

    def test_a_step_with_a_timeout_returns_its_result(self) -> None:
        assert Jobs.fake("work", worker=worker).call(track, 17) == "in transit"

    def test_orders_are_shipped_in_parallel(self) -> None:
        all_have_begun = threading.Barrier(4, timeout=60)
        with mock.patch("tasks.ship", lambda _: all_have_begun.wait()):
            Jobs.fake("work", worker=worker).call(ship_all, [1, 2, 3, 4])
        assert not all_have_begun.broken
