"""Annotations are not evaluated for each job, and the caches of types are bounded."""

from __future__ import annotations

import gc
import importlib.util
import unittest
import weakref
from typing import Annotated, Any
from unittest import mock

from magne_actors import Jobs, Worker, _decode, current

evaluated = mock.Mock(return_value=None)


class Shop:
    def prices(self) -> Annotated[tuple[int, int], evaluated()]:
        return 1, 2


class TypeCaches(unittest.TestCase):
    def test_later_jobs_evaluate_no_annotation(self) -> None:
        worker = Worker(decode=True)

        @worker.task
        def order(n: Annotated[int, evaluated()]) -> Annotated[tuple[int, int], evaluated()]:
            return current().step("prices", Shop().prices)

        fake = Jobs.fake("q", worker=worker)
        fake.call(order, 1)
        evaluated.assert_called()
        evaluated.reset_mock()
        self.assertEqual(fake.call(order, 1), (1, 2))
        evaluated.assert_not_called()

    def test_a_type_can_be_defined_after_a_failed_evaluation(self) -> None:
        def step() -> None: ...

        step.__annotations__ = {"return": "Later"}
        self.assertRaises(NameError, _decode.return_type, step)
        with mock.patch.dict(globals(), Later=int):
            self.assertIs(_decode.return_type(step), int)

    def test_the_function_of_a_step_is_not_kept(self) -> None:
        def step() -> None: ...

        _decode.return_type(step)
        reference = weakref.ref(step)
        del step
        gc.collect()
        self.assertIsNone(reference())

    @unittest.skipUnless(importlib.util.find_spec("pydantic"), "needs pydantic")
    def test_the_number_of_adapters_is_bounded(self) -> None:
        pydantic = importlib.import_module("pydantic")
        with mock.patch.object(_decode, "_MAX_CACHED", 4):
            for n in range(10):
                hint: Any = Annotated[int, pydantic.Field(le=n)]
                self.assertEqual(_decode.decode(hint, n, "result"), n)
                self.assertRaises(_decode.Mismatch, _decode.decode, hint, n + 1, "result")
                self.assertLessEqual(len(_decode._adapters), 4)
