"""How the fake and a traceback describe a failure."""

import pickle
import unittest

from magne_actors import Discard, Failure, JobFailed, Jobs, RetryPolicy, StepFailed, WaitTimeout, Worker, current
from magne_actors._runtime.durable import _step_failed
from magne_actors._runtime.errors import _traceback


class Failures(unittest.TestCase):
    def test_an_overlong_task_name_is_shortened_in_the_error(self) -> None:
        fake = Jobs.fake("q")
        fake.send("x" * 255)
        with self.assertRaisesRegex(ValueError, "^task 'x{79}: want a name of up to 255 "):
            fake.send("x" * 256)

    def test_the_fake_gives_the_same_reason_as_an_instance(self) -> None:
        self.check_reason(Discard("no"), RetryPolicy(), "discarded")
        self.check_reason(IndexError("no"), RetryPolicy(discard_on=[LookupError]), "discarded")
        self.check_reason(ValueError("no"), RetryPolicy(retry_on=["Index*"]), "discarded")
        self.check_reason(ValueError("no"), RetryPolicy(discard_on=[LookupError]), "max_attempts")

    def test_an_exception_has_its_public_name(self) -> None:
        self.assertEqual(_traceback(Discard("no")), "magne_actors.Discard: no\n")
        self.assertIs(pickle.loads(pickle.dumps(WaitTimeout)), WaitTimeout)

    def test_a_step_that_was_stored_with_the_module_magne_worker_fails_with_the_same_class(self) -> None:
        failure = {"class": "magne_worker.WaitTimeout", "kind": "WaitTimeout", "message": "late"}
        self.assertIsInstance(_step_failed("ask", failure), WaitTimeout)

    def test_a_name_that_no_job_can_have_is_refused(self) -> None:
        worker = Worker()
        worker.add(lambda: 1, "reports.daily")
        self.assertRaisesRegex(ValueError, "task 'daily report': want a name of", worker.add, lambda: 2, "daily report")
        self.assertEqual(Jobs.fake("work", worker=worker).call("reports.daily"), 1)

    def check_reason(self, error: Exception, policy: RetryPolicy, reason: str) -> None:
        worker = Worker()

        @worker.task(retry=policy)
        def fail() -> None:
            raise error

        jobs = Jobs.fake("work", worker=worker)
        with self.assertRaises(JobFailed) as raised:
            jobs.call(fail)
        self.assertEqual(raised.exception.reason, reason)
        self.assertEqual(jobs.status(raised.exception.id).error, Failure(type(error).__name__, "no", reason))

    def test_the_traceback_of_a_failed_step_does_not_name_the_sdk(self) -> None:
        worker = Worker()

        @worker.task(durable=True, retry=1)
        def divide() -> str:
            try:
                return str(current().step("divide", lambda: 1 / 0))
            except StepFailed as e:
                return _traceback(e)

        text = Jobs.fake("work", worker=worker).call(divide)
        self.assertIn("in <lambda>", text)
        self.assertNotIn("magne_actors", text)
        self.assertEqual(text.splitlines()[-1], "ZeroDivisionError: division by zero")
