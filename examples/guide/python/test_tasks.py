import unittest
from datetime import date

from tasks import Export, export, jobs, worker


class Exports(unittest.TestCase):
    def test_export_sends_a_mail(self) -> None:
        with jobs.use_fake(worker=worker) as fake:
            jobs.send(export, Export("ada", date(2030, 1, 1)))  # or call the code that sends it
            self.assertEqual([done.task for done in fake.drain()], ["export", "mail"])
