"""Functions with an annotation whose type is imported only for type checkers."""

import dataclasses
import sys
import unittest
from typing import TYPE_CHECKING, Any

from magne_actors import Jobs, Worker, current

if TYPE_CHECKING:
    from collections.abc import Sequence
    from sqlite3 import Connection

if sys.version_info < (3, 14):
    raise unittest.SkipTest("before Python 3.14, such a function cannot be defined")


@dataclasses.dataclass
class Receipt:
    amount: int


def run(function: Any, *args: Any, decode: bool = True) -> Any:
    worker = Worker(decode=decode)
    task = worker.task(function)
    fake = Jobs.fake("q", worker=worker)
    id = fake.send(task, *args)
    fake.drain()
    return fake.wait(id)


def result_of_step(function: Any) -> Any:
    def order() -> str:
        return repr(current().step("charge", function, None, 3))

    return run(order)


def count(items: Sequence[int]) -> int:
    return len(items)


class UnresolvedAnnotation(unittest.TestCase):
    def test_a_step_returns_its_dataclass(self) -> None:
        def charge(db: Connection, amount: int) -> Receipt:
            return Receipt(amount)

        self.assertEqual(result_of_step(charge), "Receipt(amount=3)")

    def test_a_step_returns_its_tuple(self) -> None:
        def charge(db: Connection, amount: int) -> tuple[int, int]:
            return amount, 0

        self.assertEqual(result_of_step(charge), "(3, 0)")

    def test_a_task_needs_no_return_type(self) -> None:
        def amounts(receipt: Receipt) -> Sequence[int]:
            return [receipt.amount]

        self.assertEqual(run(amounts, Receipt(3)), [3])

    def test_a_task_without_decoding_runs_in_the_fake(self) -> None:
        self.assertEqual(run(count, [1, 2], decode=False), 2)

    def test_a_parameter_that_must_be_decoded_is_refused(self) -> None:
        with self.assertRaisesRegex(TypeError, "cannot evaluate the annotation of items"):
            run(count, [1, 2])

    def test_a_misspelled_key_is_refused(self) -> None:
        def reindex(product: int) -> Sequence[int]:
            return [product]

        with self.assertRaisesRegex(ValueError, "prodcut"):
            Worker().task(unique="kwarg:prodcut")(reindex)
