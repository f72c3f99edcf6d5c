"""A value arrives equal to what was sent, or send refuses it."""

import dataclasses
import datetime
import json
import os
import random
import unittest
import unittest.mock
import uuid
from typing import Annotated, Any, Dict, List, Optional, Tuple, Union

from magne_actors import Jobs, Worker, _decode, _roundtrip

try:
    import pydantic
except ImportError:
    pydantic = None
PYDANTIC = pydantic is not None and pydantic.VERSION.startswith("2")
SEED = os.environ.get("MAGNE_TEST_SEED", "1")
DAY = datetime.date(2030, 1, 31)
TYPES = [
    (int, [0, 7, 2**60]),
    (bool, [False, True]),
    (str, ["", "ü"]),
    (Optional[float], [None, 0.1]),
    (uuid.UUID, [uuid.UUID(int=1), uuid.UUID(int=2)]),
    (Dict[int, str], [{}, {1: "a"}]),
    (List[datetime.date], [[], [DAY]]),
    (Union[str, datetime.date], ["a", DAY]),
    (Any, [1, DAY]),
]


def deliver(hint, value):
    """Return what a task receives."""
    got = []

    def echo(value):
        got.append(value)
        return value

    echo.__annotations__ = {"value": hint}
    worker = Worker(decode=True)
    worker.add(echo)
    fake = Jobs.fake("q", worker=worker)
    fake.send(echo, value)
    fake.drain()
    return got[0]


def generate(rng, as_model):
    """Return a class with random fields, and an instance of it."""
    fields, values = {}, {}
    for name in "abc"[: rng.randint(1, 3)]:
        hint, samples = rng.choice(TYPES)
        if rng.random() < 0.2:
            hint, instance = generate(rng, as_model)
            samples = [instance]
        if as_model:
            option = rng.choice(
                [
                    {},
                    {"alias": name * 2},
                    {"serialization_alias": name * 2},
                    {"validation_alias": name * 2},
                    {"exclude": True},
                ]
            )
            if hint is int and rng.random() < 0.3:
                hint = Annotated[int, pydantic.AfterValidator(lambda n: n * 100)]
            fields[name] = hint, pydantic.Field(samples[0], **option)
            name = option.get("alias") or option.get("validation_alias") or name
        else:
            fields[name] = hint, dataclasses.field(default_factory=lambda first=samples[0]: first)
        if rng.random() < 0.7:
            values[name] = rng.choice(samples)
    kind = (
        pydantic.create_model("M", **fields)
        if as_model
        else dataclasses.make_dataclass("D", [(name, *rest) for name, rest in fields.items()])
    )
    return kind, kind(**values)


class RoundTrip(unittest.TestCase):
    def check_generated(self, as_model):
        rng, arrived = random.Random(SEED), 0
        for i in range(200):
            kind, value = generate(rng, as_model)
            hint = Union[generate(rng, as_model)[0], kind] if rng.random() < 0.3 else kind
            try:
                got = deliver(hint, value)
            except TypeError as e:
                self.assertIn("argument value", str(e))
                continue
            self.assertEqual(got, value, f"case {i} of seed {SEED}")
            arrived += 1
        self.assertTrue(80 < arrived < 200, arrived)

    def test_generated_dataclasses(self):
        self.check_generated(False)

    def test_wrong_type_is_refused(self):
        self.assertRaisesRegex(TypeError, "want a number", deliver, int, "3")
        self.assertEqual(deliver(uuid.UUID, str(uuid.UUID(int=1))), uuid.UUID(int=1))

    if PYDANTIC:

        def test_generated_models(self):
            self.check_generated(True)

        def test_aliases_unions_and_unset_fields(self):
            mail = pydantic.create_model("Mail", to=(str, ...))
            sms = pydantic.create_model(
                "Sms",
                to=(str, ...),
                dry_run=(bool, pydantic.Field(False, serialization_alias="dryRun")),
                sender=(str, ""),
            )
            got = deliver(Union[mail, sms], sms(to="1", dry_run=True))
            self.assertEqual((type(got), got.model_dump(exclude_unset=True)), (sms, {"to": "1", "dry_run": True}))


def encode_result(hint, value):
    def task():
        pass

    task.__annotations__ = {"return": hint}
    worker = Worker(decode=True)
    worker.add(task)
    return json.loads(worker._tasks["task"].encode_result(value))


@dataclasses.dataclass
class Embedding:
    day: datetime.date
    vector: List[float]


@dataclasses.dataclass
class Padded:
    rows: List[List[float]]

    def __post_init__(self):
        self.rows[0].append(0.0)


class ListsOfNumbers(unittest.TestCase):
    VECTOR = [n / 7 for n in range(1024)]

    def test_the_numbers_of_a_result_are_not_checked_one_by_one(self):
        vector, rows = self.VECTOR, [[0.5, 1.5]] * 512
        for hint, value, want in [
            (List[float], vector, vector),
            (List[float], [0, *vector], [0, *vector]),
            (List[int], list(range(1024)), list(range(1024))),
            (Optional[Tuple[float, ...]], tuple(vector), vector),
            (List[List[float]], rows, rows),
            (Dict[int, List[float]], {1: vector}, {"1": vector}),
            (Dict[str, Any], {"v": vector}, {"v": vector}),
            (List[Embedding], [Embedding(DAY, vector)], [{"day": "2030-01-31", "vector": vector}]),
        ]:
            with unittest.mock.patch.object(_decode, "decode", wraps=_decode.decode) as decode:
                with unittest.mock.patch.object(_roundtrip, "_difference", wraps=_roundtrip._difference) as compare:
                    self.assertEqual(encode_result(hint, value), want)
            self.assertTrue(0 < decode.call_count + compare.call_count < 20, hint)

    def test_numbers_that_decoding_would_change_are_refused(self):
        value = Padded([self.VECTOR[:]])
        self.assertRaisesRegex(_decode.Mismatch, "result.rows.0.: would arrive", encode_result, Padded, value)
        self.assertEqual(len(value.rows[0]), 1025)
        if PYDANTIC:
            doubled = List[Annotated[float, pydantic.AfterValidator(lambda n: 2 * n)]]
            self.assertRaisesRegex(_decode.Mismatch, "result.1.: would arrive", encode_result, doubled, self.VECTOR)

    def test_each_number_of_an_argument_is_still_converted_or_refused(self):
        self.assertEqual(repr(deliver(List[List[float]], [[1, 0.5], []])), "[[1.0, 0.5], []]")
        self.assertEqual(repr(deliver(List[int], [1, 2.0])), "[1, 2]")
        for hint, value in (List[int], [1, True]), (List[int], [0.5]), (List[float], [[0.5]]), (List[List[int]], [1]):
            self.assertRaisesRegex(TypeError, "want a", deliver, hint, value)

    def test_as_parsed_equals_parsing(self):
        class Score(float):
            pass

        for value in [
            [(1, 2.5), [], [[3]]],
            {1: "a", "1": "b"},
            {None: (True, None), 1.5: {"x": [Score(0.5)]}},
            [[[[[[1.0]]]]], "a", Score(2)],
        ]:
            parsed = _roundtrip.as_parsed(value)
            self.assertEqual(repr(parsed), repr(json.loads(json.dumps(value))))
        self.assertIs(type(_roundtrip.as_parsed([Score(1)])[0]), float)
