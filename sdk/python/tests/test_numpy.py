"""Results with numpy's values become numbers and lists. Anywhere else, those values are refused."""

import dataclasses
import json
import sys
import types
import unittest
import unittest.mock
from typing import Any, Dict, List

from magne_actors import JobFailed, Jobs, Worker, batched, current

from .test_worker import Supervisor

try:
    import numpy as np
except ImportError:
    raise unittest.SkipTest("needs numpy") from None  # test/clienttest fails if python-new lacks it


@dataclasses.dataclass
class Match:
    index: int
    vector: List[float]


def reply_to(expression: str, annotation: str = "Any", decode: bool = False) -> Any:
    """Return the header and the body with which a worker reports a result."""
    with Supervisor(f"""
        import magne_actors, numpy as np
        from typing import *
        from tests.test_numpy import Match
        worker = magne_actors.Worker(decode={decode})
        @worker.task
        def f() -> {annotation}: return {expression}
        worker.run()
    """) as s:
        s.hello()
        s.task("f")
        return s.read()


def call(value: Any) -> Any:
    worker = Worker()
    worker.add(lambda: value, name="f")
    return Jobs.fake("q", worker=worker).call("f")


class Results(unittest.TestCase):
    def test_scalars_and_arrays_arrive_as_numbers_and_lists(self) -> None:
        for value, want in [
            (np.float32(0.5), 0.5),
            (np.argmax([1, 3, 2]), 1),
            (np.uint64(2**64 - 1), 2**64 - 1),
            (np.bool_(True), True),
            (np.array(7), 7),
            (np.array([[1, 2], [3, 4]], dtype=np.float16), [[1.0, 2.0], [3.0, 4.0]]),
            (np.array(["a", "é"]), ["a", "é"]),
            (np.array([np.int8(1), {2}], dtype=object), [1, [2]]),
            (np.ma.array([1, 2], mask=[False, True]), [1, None]),
            ({np.str_("3"): {"score": np.float32(0.25)}}, {"3": {"score": 0.25}}),
        ]:
            self.assertEqual(repr(call(value)), repr(want))

    def test_a_key_of_numpy_is_refused_like_any_other_number(self) -> None:
        with self.assertRaisesRegex(Exception, "keys of the result"):
            call({np.int64(3): 1})

    def test_large_arrays_are_dropped_before_they_are_converted(self) -> None:
        self.assertEqual(len(call(np.zeros(1_000_000, bool))), 1_000_000)
        for expression in "np.broadcast_to(0, (10**6, 10**6))", "[np.zeros(600_000, bool)] * 2":
            head, _ = reply_to(expression)
            self.assertEqual(head["t"], "ok")
            self.assertIn("more than 1,000,000 elements", head["msg"])

    def test_values_that_would_lose_their_meaning_are_dropped_with_a_reason(self) -> None:
        for value in [
            np.datetime64("2030-01-31T00:00:00", "ns"),
            np.array([1], dtype="timedelta64[ns]"),
            np.array([(1, 2.0)], dtype=[("id", "i4"), ("score", "f4")]),
            np.complex64(1),
            np.longdouble(1),
        ]:
            with self.assertRaisesRegex(JobFailed, "convert it with astype"):
                call(value)
        head, body = reply_to("np.array([np.nan], dtype='f4')")
        self.assertEqual((head["t"], body), ("ok", b""))
        self.assertIn("Out of range float", head["msg"])

    def test_a_worker_that_decodes_accepts_them_for_an_annotation(self) -> None:
        for expression, annotation, want in [
            ("np.ones(2, dtype='f4')", "List[float]", [1, 1]),
            ("np.arange(2)", "List[float]", [0, 1]),
            ("np.arange(2)", "Tuple[int, int]", [0, 1]),
            ("np.arange(2)", "np.ndarray", [0, 1]),
            ("np.float32(0.5)", "float", 0.5),
            ("{'v': np.arange(2)}", "Dict[str, Any]", {"v": [0, 1]}),
            ("Match(np.int64(1), np.ones(2))", "Match", {"index": 1, "vector": [1, 1]}),
        ]:
            head, body = reply_to(expression, annotation, decode=True)
            self.assertEqual((head.get("msg"), json.loads(body or "null")), (None, want), annotation)

    def test_a_call_by_function_needs_an_annotation_that_is_not_numpy(self) -> None:
        worker = Worker(decode=True)

        @worker.task
        def as_list() -> List[float]:
            return np.ones(2)

        @worker.task
        def as_array() -> np.ndarray:
            return np.ones(2)

        fake = Jobs.fake("q", worker=worker)
        self.assertEqual(fake.call(as_list), [1, 1])
        with self.assertRaisesRegex(JobFailed, "ndarray"):
            fake.call(as_array)

    def test_a_batched_function_may_return_an_array(self) -> None:
        @batched(4)
        def encode(texts: List[str]) -> Any:
            return np.ones((len(texts), 2))

        self.assertEqual(call(encode.blocking("a")), [1, 1])


class Tensor:
    """What the SDK uses of PyTorch's class, which is too large to install for the tests."""

    def __init__(self, values: Any) -> None:
        self.array = np.asarray(values)

    def numel(self) -> int:
        return self.array.size

    def tolist(self) -> Any:
        return self.array.tolist()


@unittest.mock.patch.dict(sys.modules, torch=types.SimpleNamespace(Tensor=Tensor))
class Tensors(unittest.TestCase):
    def test_a_result_arrives_as_numbers_and_lists(self) -> None:
        worker = Worker(decode=True)

        @worker.task
        def match() -> Match:
            return Match(Tensor(1), Tensor([0.5, 2.0]))  # type: ignore[arg-type]

        self.assertEqual(Jobs.fake("q", worker=worker).call(match), Match(1, [0.5, 2.0]))
        self.assertEqual(call({"score": Tensor(0.5)}), {"score": 0.5})

    def test_large_results_and_arguments_are_refused(self) -> None:
        self.assertRaisesRegex(JobFailed, "more than 1,000,000", call, Tensor(np.zeros(1_000_001, bool)))
        self.assertRaisesRegex(TypeError, "a tensor would arrive", Jobs.fake("q").send, "f", Tensor(1))


class OtherValues(unittest.TestCase):
    def test_arguments_signals_and_steps_are_refused(self) -> None:
        for decode in False, True:
            worker = Worker(decode=decode)

            @worker.task(durable=True)
            def embed(options: Dict[str, Any]) -> None:
                current().step("model", np.ones, 2)

            fake = Jobs.fake("q", worker=worker)
            with self.assertRaisesRegex(TypeError, "tolist"):
                fake.send(embed, {"v": np.ones(2)})
            with self.assertRaisesRegex(TypeError, "tolist"):
                fake.send("embed", {"v": np.ones(2)})
            with self.assertRaisesRegex(TypeError, "tolist"):
                fake.signal("id", "scored", np.float32(1))
            with self.assertRaisesRegex(JobFailed, "tolist"):
                fake.call(embed, {})

    def test_the_sdk_does_not_import_numpy(self) -> None:
        with Supervisor("""
            import magne_actors, sys
            worker = magne_actors.Worker(decode=True)
            worker.add(lambda: {1}, name="converts")
            worker.add(lambda: "numpy" in sys.modules, name="imported")
            worker.run()
        """) as s:
            s.hello()
            for name, want in ("converts", b"[1]"), ("imported", b"false"):
                s.task(name)
                self.assertEqual(s.read()[1], want)
