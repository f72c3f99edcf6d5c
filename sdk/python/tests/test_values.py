"""A value arrives unchanged, or its reader gets an error."""

import collections
import unittest
from typing import Any, List

from magne_actors import JobFailed, Jobs, Worker, current, job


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
