"""A value arrives unchanged, or its reader gets an error."""

import collections
import dataclasses
import types
import unittest
import uuid
from typing import Any, Dict, List

from magne_actors._runtime import tasks
from magne_actors import JobFailed, Jobs, Worker, current, job


@dataclasses.dataclass
class Stock:
    counts: Dict[int, int]


def call(value: Any, hint: Any, decode: bool) -> Any:
    """Return value from a task whose result has that annotation."""

    def task() -> Any:
        return value

    task.__annotations__ = {"return": hint}
    worker = Worker(decode=decode)
    worker.add(task)
    return Jobs.fake(queue="q", worker=worker).call(task)


class KeysTest(unittest.TestCase):
    def test_a_result_whose_keys_would_change_is_refused(self) -> None:
        for value, hint in [
            ({17: "a"}, Any),
            ({17: "a"}, dict),
            ({17: "a"}, Dict[str, str]),
            ({1: "c", "1": "d"}, Dict[int, str]),
            ([{"a": ({None: 1},)}], list),
            ({-1.5e-9: 1}, Any),
            ({True: 1}, Any),
            ({False: 1}, Any),
            ({uuid.uuid4(): 1}, Any),
            (types.MappingProxyType({17: "a"}), Any),
        ]:
            for decode in True, False:
                with self.subTest(value=value, hint=hint, decode=decode):
                    self.assertRaisesRegex(
                        JobFailed, r"keys of the result.*dict\[int, str\]", call, value, hint, decode
                    )

    def test_keys_that_the_annotation_restores_arrive(self) -> None:
        for value, hint in [
            ({"17": "a"}, Any),
            ({17: "a"}, Dict[int, str]),
            ([{17: {2: 1.5}}], List[Dict[int, Dict[int, float]]]),
            ({uuid.uuid4(): 1}, Dict[uuid.UUID, int]),
            (Stock({1: 2}), Stock),
        ]:
            for decode in True, False:
                with self.subTest(value=value, hint=hint, decode=decode):
                    self.assertEqual(call(value, hint, decode), value)

    def test_a_worker_without_the_package_refuses_such_keys(self) -> None:
        task = tasks._Task(dict, "a", None)
        self.assertEqual(task.encode_result({"17": "a"}), b'{"17":"a"}')
        self.assertRaisesRegex(TypeError, "keys of the result", task.encode_result, {17: "a"})

    def test_a_send_by_name_refuses_such_keys(self) -> None:
        jobs = Jobs.fake(queue="q")
        self.assertRaisesRegex(TypeError, "keys in argument 2", jobs.send, "a", 1, [{17: "a"}])
        self.assertRaisesRegex(TypeError, "keys in argument names", jobs.send, "a", names={17: "a"})
        jobs.send("a", Stock({1: 2}))
        self.assertEqual([sent.args for sent in jobs.sent], [[{"counts": {"1": 2}}]])


class MembersTest(unittest.TestCase):
    def test_gather_returns_a_member_without_its_result_and_reading_that_result_raises(self) -> None:
        def member(n: int) -> Any:
            return n or collections.deque()

        def parent(read: bool) -> List[Any]:
            members = current().gather("all", [job(member, 1), job(member, 0)], timeout=60)
            self.assertIn("kind='result'", repr(members))
            self.assertEqual((members.index(members[1]), len(set(members))), (1, 2))
            return [m.result if read else m.state for m in members]

        for durable in True, False:
            with self.subTest(durable=durable):
                worker = Worker()
                worker.add(member)
                worker.add(parent, durable=durable)
                jobs = Jobs.fake(queue="q", worker=worker)
                self.assertEqual(jobs.call(parent, False), ["done", "done"])
                with self.assertRaisesRegex(JobFailed, "StepError.*member .* is missing: .*deque"):
                    jobs.call(parent, True)
