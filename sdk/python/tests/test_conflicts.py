"""The package beside other copies of the SDK."""

import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest

from .test_worker import SDK_DIR


class Conflicts(unittest.TestCase):
    def setUp(self) -> None:
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.app = pathlib.Path(folder.name)

    def python(self, source: str, installed: str = SDK_DIR) -> "subprocess.CompletedProcess[str]":
        """-S hides the packages that this machine has."""
        env = {**os.environ, "PYTHONPATH": installed}
        command = [sys.executable, "-B", "-S", "-c", source]
        return subprocess.run(command, cwd=self.app, env=env, capture_output=True, text=True)

    def copy_package(self) -> None:
        shutil.copytree(os.path.join(SDK_DIR, "magne_actors"), self.app / "magne_actors")
        (self.app / "magne_actors/COPY.txt").touch()

    def test_a_process_cannot_import_both_the_package_and_the_single_file(self) -> None:
        (self.app / "magne_worker.py").touch()
        for source in "import magne_worker, magne_actors", "import magne_actors, magne_worker":
            done = self.python(source)
            self.assertEqual(done.returncode, 1, source)
            self.assertIn("delete magne_worker.py, and import the same names from magne_actors", done.stderr)

    def test_a_single_file_that_the_process_does_not_import_is_no_conflict(self) -> None:
        (self.app / "magne_worker.py").touch()
        self.assertEqual(self.python("import magne_actors").stderr, "")

    def test_a_copied_folder_warns_only_if_it_hides_a_package(self) -> None:
        self.copy_package()
        self.assertEqual(self.python("import magne_actors", installed=str(self.app)).stderr, "")
        self.assertIn(f"hides the package in {SDK_DIR}/magne_actors", self.python("import magne_actors").stderr)

    def test_sending_without_pika_says_what_to_install(self) -> None:
        self.copy_package()
        done = self.python("import magne_actors; magne_actors.Jobs(queue='work').send('task')", installed="")
        self.assertIn("sending jobs requires pika (pip install pika)", done.stderr)
