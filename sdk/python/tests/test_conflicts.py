"""The package beside other copies of the SDK."""

import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest

from .test_worker import SDK_DIR, Supervisor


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

    def copy_single_file(self) -> None:
        commit = "4ffb53d9"  # 0.11.0, the last release whose init has copied the file
        try:
            source = subprocess.check_output(["git", "show", f"{commit}:sdk/python/magne_worker.py"], cwd=SDK_DIR)
        except (OSError, subprocess.CalledProcessError):
            self.skipTest(f"this clone lacks the commit {commit}; `git fetch --unshallow` gets it")
        (self.app / "magne_worker.py").write_bytes(source)

    def test_a_process_cannot_import_both_the_package_and_the_single_file(self) -> None:
        (self.app / "magne_worker.py").touch()
        for source in "import magne_worker, magne_actors", "import magne_actors, magne_worker":
            done = self.python(source)
            self.assertEqual(done.returncode, 1, source)
            self.assertIn("delete magne_worker.py, and import the same names from magne_actors", done.stderr)

    def test_a_single_file_that_the_process_does_not_import_is_no_conflict(self) -> None:
        (self.app / "magne_worker.py").touch()
        self.assertEqual(self.python("import magne_actors").stderr, "")

    def test_the_launcher_runs_an_application_that_imports_only_the_single_file(self) -> None:
        self.copy_single_file()
        (self.app / "tasks.py").write_text("from magne_worker import Worker\nworker = Worker()")
        (self.app / "more.py").write_text(
            "from tasks import worker\nworker.add(lambda: type(worker).__module__, 'sdk')"
        )
        command = [sys.executable, "-B", "-m", "magne_actors", "tasks:worker", "more"]
        for stdio in False, True:
            env = {"PYTHONPATH": os.pathsep.join([SDK_DIR, str(self.app)])}
            with self.subTest(stdio=stdio), Supervisor(command=command, stdio=stdio, env=env) as supervisor:
                supervisor.hello()
                supervisor.task("sdk")
                self.assertEqual(supervisor.wait("ok")[1], b'"magne_worker"')

    def test_the_launcher_refuses_an_application_that_imports_both(self) -> None:
        (self.app / "magne_worker.py").touch()
        for source in "import magne_worker, magne_actors", "import magne_actors, magne_worker":
            (self.app / "tasks.py").write_text(source)
            with Supervisor(command=[sys.executable, "-B", "-m", "magne_actors", "tasks"], cwd=self.app) as supervisor:
                self.assertRaisesRegex(EOFError, "delete magne_worker.py", supervisor.hello)

    def test_a_copied_folder_warns_only_if_it_hides_another_version(self) -> None:
        self.copy_package()
        self.assertEqual(self.python("import magne_actors", installed=str(self.app)).stderr, "")
        self.assertEqual(self.python("import magne_actors").stderr, "")
        with open(self.app / "magne_actors/_runtime/constants.py", "a") as constants:
            constants.write("__version__ = '0.1.0'")
        self.assertIn(f"version of the package, in {SDK_DIR}/magne_actors", self.python("import magne_actors").stderr)

    def test_sending_without_pika_says_what_to_install(self) -> None:
        self.copy_package()
        done = self.python("import magne_actors; magne_actors.Jobs(queue='work').send('task')", installed="")
        self.assertIn("sending jobs requires pika (pip install pika)", done.stderr)
