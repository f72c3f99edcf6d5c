"""RateLimited, and the warning about a delay in place of Retry's message."""

import datetime
import json
import pathlib
import pickle
import unittest
from unittest import mock

from magne_actors._runtime import errors, options
from magne_actors import Jobs, RateLimited, Retry, Worker

TABLE = json.loads((pathlib.Path(__file__).parents[2] / "testdata/retry-after.json").read_text("utf-8"))
NOW = datetime.datetime.fromisoformat(TABLE["now"].replace("Z", "+00:00")).timestamp()
WARNING = "logging.Logger.warning"


class RateLimitedTest(unittest.TestCase):
    def test_after_takes_a_retry_after_header(self) -> None:
        in_30_seconds = datetime.datetime.fromtimestamp(NOW + 30, datetime.timezone.utc)
        others = [(30, 30), (datetime.timedelta(minutes=1), 60), (in_30_seconds, 30), (b"30", 30), (None, 0)]
        for after, want in [*TABLE["seconds"].items(), *others]:
            with self.subTest(after), mock.patch("time.time", return_value=NOW), mock.patch(WARNING) as warning:
                self.assertEqual(options._milliseconds(RateLimited("429", after=after).after), want * 1000)
                warning.assert_not_called()

    def test_an_invalid_header_means_the_backoff_and_is_logged_once(self) -> None:
        for after in TABLE["invalid"]:
            with (
                self.subTest(after),
                mock.patch("magne_actors._runtime.retry_after._warned_of_after", False),
                mock.patch(WARNING) as warning,
            ):
                self.assertEqual([RateLimited("429", after=after).after for _ in range(2)], [0, 0])
                warning.assert_called_once()

    def test_it_survives_pickling(self):
        copy = pickle.loads(pickle.dumps(RateLimited(429, after="30")))
        self.assertEqual((type(copy), str(copy), copy.after), (RateLimited, "429", 30))

    def test_a_delay_as_the_message_is_refused(self):
        with self.assertRaisesRegex(TypeError, r"RateLimited\(after=SECONDS\)"):
            RateLimited(30)

    def test_retry_accepts_a_delay_as_the_message_and_warns_once(self):
        errors._warn_of_delay_as_message.cache_clear()
        with mock.patch("logging.Logger.warning") as warning:
            Retry("busy")
            Retry(429, after=30)
            warning.assert_not_called()
            self.assertEqual((Retry(30).after, str(Retry(30))), (0, "30"))
        warning.assert_called_once()
        self.assertIn("Retry(after=SECONDS)", warning.call_args.args[0])

    def test_the_fake_treats_it_as_retry_and_holds_nothing(self):
        worker = Worker()

        @worker.task(max_running=1)
        def ask(refuse):
            if refuse:
                raise RateLimited("429", after="30")
            return "answer"

        jobs = Jobs.fake(queue="work", worker=worker)
        refused = jobs.send(ask, True)
        with self.assertRaises(RateLimited):
            jobs.drain()
        self.assertEqual(jobs.status(refused).state, "waiting")
        self.assertEqual(jobs.call(ask, False), "answer")
