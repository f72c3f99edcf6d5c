"""A sender without a URL refuses another project's broker, and never its own."""

import json
import os
import pathlib
import tempfile
import unittest
from typing import Any, Dict
from unittest import mock

from magne_actors import _project, _url

# Each case lists the directories and links to create, where the sender runs, and what the broker announces.
CASES = json.loads((pathlib.Path(__file__).resolve().parents[2] / "testdata" / "projects.json").read_text())


class Projects(unittest.TestCase):
    def enter(self, case: Dict[str, Any]) -> pathlib.Path:
        """Create the files of a case, change to the sender's directory, and return the top directory."""
        temporary = tempfile.TemporaryDirectory()
        self.addCleanup(temporary.cleanup)
        self.addCleanup(os.chdir, os.getcwd())
        top = pathlib.Path(temporary.name).resolve()
        for name in case["dirs"]:
            (top / name).mkdir(parents=True, exist_ok=True)
        for name, target in case.get("links", {}).items():
            (top / name).symlink_to(top / target)
        os.chdir(top / case["cwd"])
        return top

    def test_the_cases_of_both_sdks(self) -> None:
        for case in CASES:
            with self.subTest(case["name"]):
                top = self.enter(case)
                server = {key: str(top / name) for key, name in case["server"].items()}
                with mock.patch.dict(os.environ, HOME=str(top / "home")):
                    got = _project.refusal(server, str(top / case["state_dir"]) if "state_dir" in case else "")
                if "refused" in case:
                    theirs, ours = (top / case["refused"][side] for side in ("theirs", "ours"))
                    self.assertIn(f"Its data is in {theirs}, and this project's is in {ours}.", got)
                else:
                    self.assertEqual(got, "")

    def test_a_deleted_working_directory_refuses_nothing(self) -> None:
        top = self.enter({"dirs": ["shop/magne-data", "old"], "cwd": "old"})
        (top / "old").rmdir()
        self.assertEqual(_project.refusal({"data_dir": str(top / "shop/magne-data")}, ""), "")

    def test_only_a_local_default_address_outside_workers_is_checked(self) -> None:
        top = self.enter({"dirs": ["shop/magne-data", "blog/magne-data"], "cwd": "blog"})
        server = {"data_dir": str(top / "shop/magne-data")}
        for variables, is_refused in (
            ({}, True),
            ({"MAGNE_BROKER_EMBEDDED_LISTEN": "0.0.0.0:5673"}, True),
            ({"MAGNE_BROKER_EMBEDDED_LISTEN": "mq.example:5672"}, False),
            ({"MAGNE_BROKER_URL": "amqp://127.0.0.1/"}, False),
            ({"MAGNE_POOL": "work"}, False),
        ):
            with self.subTest(variables), mock.patch.dict(os.environ, variables, clear=True):
                self.assertEqual(bool(_url.default_address(None).refusal(server)), is_refused)
        self.assertEqual(_url.parse("amqp://127.0.0.1/").refusal(server), "")
