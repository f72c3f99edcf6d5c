"""Needs no broker. Run: python3 -m unittest"""

import unittest
from uuid import uuid4

from fastapi.testclient import TestClient

from app import app
from tasks import jobs, worker


class Exports(unittest.TestCase):
    def test_export_sends_a_mail(self) -> None:
        client = TestClient(app)
        with jobs.use_fake(worker=worker) as fake:
            id = client.post(
                "/exports", json={"account": str(uuid4()), "since": "2030-01-01", "days": 2, "rate": "0.10"}
            ).json()["id"]
            self.assertEqual(client.get(f"/exports/{id}").json()["state"], "waiting")
            self.assertEqual([done.task for done in fake.drain()], ["export", "mail"])
            self.assertEqual(client.get(f"/exports/{id}").json()["result"], {"until": "2030-01-03", "total": "0.20"})
