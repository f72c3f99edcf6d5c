"""Tests how workers read and decode large messages."""

import base64
import json
import os
import unittest
from unittest import mock

from magne_actors._runtime import encoding, protocol
from . import test_celery
from . import test_dramatiq
from .test_celery import answer
from .test_worker import ECHO, Supervisor

LONG = base64.b64encode(bytes(range(256)) * 80).decode()
NUMBERS = ",".join(["1"] * 20000)


def outcome(function, data):
    try:
        return repr(function(data))
    except ValueError as e:
        return f"{type(e).__name__}: {e}"


class LongStrings(unittest.TestCase):
    def test_the_parser_does_not_see_them(self):
        for value in (
            LONG,
            [1, LONG, "a", {"b": LONG[::-1]}, LONG + "x"],
            {"a": "ä" * 20000},
            ["\n" * 20000, LONG],
            [list(range(9000)), LONG],
        ):
            loads = mock.Mock(wraps=json.loads)
            self.assertEqual(encoding._load_json(json.dumps(value, ensure_ascii=False).encode(), loads), value)
            loads.assert_called_once()
            self.assertNotRegex(loads.call_args.args[0], "[A-Za-z0-9+/ä]{1000}")

    def test_results_and_errors_are_those_of_json(self):
        cases = {
            "an escape": r'["LONG\n", "LONG"]',
            "an escaped quote before": r'["a\"LONG"]',
            "an escaped quote after": r'["LONG\"a"]',
            "a control character": '["LONG\x1f"]',
            "a key": '{"LONG": "LONG"}',
            "a repeated key": '{"a": "LONG", "a": "xLONG"}',
            "the text between strings": '["a", NUMBERS, "b", "LONG"]',
            "the text before the first string": '[NUMBERS, "LONG"]',
            "NaN": '[NaN, "LONG"]',
            "NaN and the text between strings": '[NaN, "a", NUMBERS, "b"]',
            "Infinity and the text between strings": '[-Infinity, "a", NUMBERS, "b"]',
            "a missing comma": '["LONG" "LONG"]',
            "a missing quote": '["LONG]',
            "a sign": '[-"LONG"]',
            "extra data": '["LONG"] 1',
            "invalid UTF-8": '["LONG\udcff"]',
        }
        for name, text in cases.items():
            with self.subTest(name):
                data = text.replace("LONG", LONG).replace("NUMBERS", NUMBERS).encode(errors="surrogateescape")
                got, want = (
                    outcome(encoding._load_json, data),
                    outcome(lambda data: json.loads(data.decode()), data),
                )
                self.assertTrue(got == want, f"got {got:.80}, want {want:.80}")


class Frames(unittest.TestCase):
    def test_reads_may_end_anywhere(self):
        want = [({"t": "task", "len": 9}, b"a\n{}\nbcde"), ({"t": "ping"}, b""), ({"t": "task", "len": 1}, b"\n")]
        stream = b"".join(json.dumps(head).encode() + b"\n" + body for head, body in want)
        for size in range(1, len(stream) + 1):
            reading, writing = os.pipe()
            with open(reading), open(writing), mock.patch("os.register_at_fork"):
                channel = protocol._Channel(reading, writing)
                for at in range(0, len(stream), size):
                    os.write(writing, stream[at : at + size])
                    channel.fill()
                channel.poll()
                self.assertEqual(list(channel._frames), want, f"reads of {size} bytes")

    def test_a_task_gets_large_arguments(self):
        with Supervisor(ECHO + "    worker.run()") as s:
            s.hello()
            s.task("echo", LONG * 4, LONG + "\n", kwargs={"k": LONG})
            self.assertEqual(json.loads(s.wait("ok")[1]), [[LONG * 4, LONG + "\n"], {"k": LONG}])


class Celery(test_celery.CeleryCase):
    def test_escaped_keys_are_decoded_as_kombu_does(self):
        s = self.worker(r"""
            from kombu.utils.json import loads
            from magne_actors._frameworks.celery import _load_large

            @app.task
            def same():
                bodies = b'[{"a": 1}]', rb'{"\u005f_type__": "decimal", "_\u005Fvalue__": "1.5"}'
                assert [_load_large(body) for body in bodies] == [loads(body) for body in bodies]
                return True
        """)
        task = test_celery.send(s, "same")
        answer(s)
        self.assertEqual(self.result(task), ("SUCCESS", True))

    def test_a_task_gets_what_kombu_decodes(self):
        s = self.worker("""
            from kombu.utils.json import loads

            @app.task
            def same(text, *values):
                return list(values) == loads(text)
        """)
        values = [LONG, {"__type__": "decimal", "__value__": "1.5"}, {"__type__": "base64", "__value__": LONG}]
        task = test_celery.send(s, "same", json.dumps(values), *values)
        answer(s)
        self.assertEqual(self.result(task), ("SUCCESS", True))

    def test_a_decoder_of_the_application_is_used(self):
        s = self.worker("""
            import json
            from kombu.serialization import register

            register("json", json.dumps, lambda body: json.loads(body, parse_int=lambda _: 7), "application/json")
        """)
        task = test_celery.send(s, "add", [1], [LONG])
        answer(s)
        self.assertEqual(self.result(task), ("SUCCESS", [7, LONG]))


class Dramatiq(test_dramatiq.DramatiqCase):
    def test_an_actor_gets_large_arguments(self):
        s = self.worker()
        self.send(s, "add", LONG, LONG[::-1])
        self.assertEqual(answer(s)[1], {"t": "ok", "id": 1})
        self.assertEqual(self.notes(), ["add " + LONG + LONG[::-1]])
