"""A value arrives equal to what was sent, or send refuses it."""

import dataclasses
import datetime
import os
import random
import unittest
import uuid
from typing import Annotated, Any, Dict, List, Optional, Union

from magne_actors import Jobs, Worker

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
