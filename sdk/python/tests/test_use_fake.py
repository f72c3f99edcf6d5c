import asyncio
import concurrent.futures
import inspect
import os
import unittest
from unittest import mock

from magne_actors import Jobs, StoreUnavailable, Unknown, Unsent, Worker
from magne_actors._fake.jobs import BaseFake
from magne_actors._jobs import BaseJobs

worker = Worker()
worker.add(lambda n: 2 * n, "double")


class Scripted:
    """Stands in for the connection to a broker."""

    def __init__(self, jobs, *outcomes):
        self.outcomes, self.ids = list(outcomes), []
        jobs._publisher[""] = self

    async def publish(self, batch, blocking, call):
        self.ids.append(batch[0].id)
        return [self.outcomes.pop(0)]


class UseFake(unittest.TestCase):
    def test_it_reaches_earlier_copies_and_bound_methods_until_the_block_ends(self):
        jobs = Jobs(queue="work")
        broker = Scripted(jobs, None)
        send_mail = jobs.options(queue="mail", delay=5).send
        with jobs.use_fake(worker=worker) as fake:
            self.assertEqual(jobs.wait(send_mail("double", 1)), 2)
            self.assertEqual(asyncio.run(jobs.acall("double", 2)), 4)
            jobs.within(object()).send("double", 3)
            self.assertEqual(jobs.cancel(jobs.options(id="a", replace=True).send("double", 4)).state, "cancelled")
            self.assertRaises(ValueError, jobs.send, "unknown")
        self.assertEqual([(sent.queue, sent.delay) for sent in fake.sent], [("mail", 5), *[("work", 0)] * 3])
        self.assertEqual([jobs.send("double", 5)], broker.ids)

    def test_it_covers_every_method_that_the_fake_overrides(self):
        for name, method in vars(BaseJobs).items():
            if inspect.isfunction(method) and name in vars(BaseFake) and name != "__init__":
                self.assertTrue(hasattr(method, "__wrapped__"), f"{name} needs @_or_fake")


class Deployment(unittest.TestCase):
    def test_a_request_whose_reply_is_lost_is_repeated_with_its_id(self):
        jobs = Jobs()
        broker = Scripted(
            jobs, Unknown("lost"), b'{"state": "done", "result": {"id": "a", "state": "waiting"}}', Unsent("down")
        )
        self.assertEqual(jobs.signal("a", "approved").state, "waiting")
        self.assertEqual(broker.ids[0], broker.ids[1])
        self.assertRaises(StoreUnavailable, jobs.status, "a")

    def test_a_variable_from_a_file_with_crlf(self):
        with mock.patch.dict(os.environ, MAGNE_BROKER_URL="amqp://host:1/\r"):
            self.assertEqual(str(Jobs()._broker[0]), "host:1")

    def test_a_schedule_is_refused_in_a_request_and_allowed_in_a_module_or_a_factory(self) -> None:
        def factory() -> Worker:
            created = Worker()
            created.schedule("double", every=60)
            return created

        def request(shared: Worker) -> None:
            shared.schedule("double", every=60)

        with concurrent.futures.ThreadPoolExecutor() as threads:
            shared = threads.submit(factory).result()
            exec("request(shared)", {"request": request, "shared": shared, "__name__": "tasks"})
            with self.assertRaisesRegex(RuntimeError, "cannot be used here"):
                threads.submit(request, shared).result()
        self.assertEqual(len(shared._schedules), 2)

    def test_a_schedule_at_the_start_of_a_web_process_is_accepted_and_one_in_its_requests_is_not(self) -> None:
        shared = (lambda: Worker())()

        def ready() -> None:  # as in a Django app
            shared.schedule("double", every=60)

        def wsgi(environ: object, start_response: object) -> None:
            ready()

        async def asgi() -> None:
            ready()

        with self.assertLogs("magne_actors", "WARNING"):
            ready()
        self.assertRaisesRegex(RuntimeError, "cannot be used here", wsgi, {}, None)
        self.assertRaisesRegex(RuntimeError, "cannot be used here", asyncio.run, asgi())
