"""RateLimited, and the warning about a delay in place of Retry's message."""

import datetime
import pickle
import unittest
from unittest import mock

import magne_worker
from magne_actors import Jobs, RateLimited, Retry, Worker

NOW = 784111747  # Sun, 06 Nov 1994 08:49:07 GMT


class RateLimitedTest(unittest.TestCase):
    def test_after_takes_a_retry_after_header(self):
        for after, want in [
            (30, 30000),
            (datetime.timedelta(minutes=1), 60000),
            (" 30 ", 30000),
            ("1.5", 1500),
            ("Sun, 06 Nov 1994 08:49:37 GMT", 30000),
            ("Sunday, 06-Nov-94 08:49:37 GMT", 30000),
            ("Sun Nov  6 08:49:37 1994", 30000),
            ("Sun, 06 Nov 1994 08:00:00 GMT", 0),
            ("Sun, 06 Nov 99999999999 08:00:00 GMT", 0),
            (None, 0),
            ("", 0),
            ("soon", 0),
            ("nan", 0),
            ("-5", 0),
        ]:
            with self.subTest(after), mock.patch("time.time", return_value=NOW):
                self.assertEqual(magne_worker._milliseconds(RateLimited("429", after=after).after), want)

    def test_it_survives_pickling(self):
        copy = pickle.loads(pickle.dumps(RateLimited(429, after="30")))
        self.assertEqual((type(copy), str(copy), copy.after), (RateLimited, "429", 30))

    def test_a_delay_as_the_message_is_refused(self):
        with self.assertRaisesRegex(TypeError, r"RateLimited\(after=SECONDS\)"):
            RateLimited(30)

    def test_retry_accepts_a_delay_as_the_message_and_warns_once(self):
        magne_worker._warn_of_delay_as_message.cache_clear()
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
