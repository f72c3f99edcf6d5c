"""Installs the packages that `make packages` has built, and runs a task with each.

Everything is installed outside the checkout, and runs with a PATH that has no Go. Under root, the
archive, the .deb and the image run with a uid that has no account.
"""

import contextlib
import gzip
import json
import os
import random
import re
import shutil
import signal
import socket
import subprocess
import sys
import tarfile
import tempfile
import time
import unittest
import urllib.request
from pathlib import Path

from common import PACKAGES, VERSION

PATIENCE = 180  # seconds
TOOLS = Path(sys.prefix)
UNKNOWN_UID = 54321
UNKNOWN_USER = {"user": UNKNOWN_UID, "group": UNKNOWN_UID, "extra_groups": []} if os.getuid() == 0 else {}

CELERY_APP = """
import sys
from celery import Celery
app = Celery("proj")

@app.task(name="where")
def where():
    print(f"the task ran in {sys.prefix}.")
"""

# The task ends only when the file "finish" exists, so that it is running during a shutdown.
NODE_WORKER = """
const { Worker } = require('magne-actors')
const worker = new Worker()
worker.task('wait', async () => {
  console.log('the task started')
  while (!require('fs').existsSync('finish')) await require('timers/promises').setTimeout(20)
  console.log('the task finished')
})
worker.run()
"""


def package(pattern):
    [file] = PACKAGES.resolve().glob(pattern)
    return file


def free_address():
    """Chooses a port below the ephemeral range, so that no outgoing connection takes it meanwhile."""
    for port in random.sample(range(10000, 20000), 100):
        with contextlib.suppress(OSError), socket.create_server(("127.0.0.1", port)):
            return f"127.0.0.1:{port}"
    raise OSError("no free port")


def extract(archive, directory):
    with tarfile.open(archive) as tar:
        tar.extractall(directory, filter="fully_trusted")


class PackageTest(unittest.TestCase):
    def setUp(self):
        self.home = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.home.chmod(0o755)
        self.app = self.writable_directory("app")
        self.log = self.home / "log"
        self.user = {}
        (self.home / "bin").mkdir()
        for name in "node", "npm", "npx", "python3", "setpriv", "sh":
            (self.home / "bin" / name).symlink_to(shutil.which(name))
        self.broker = free_address()
        self.env = {"PATH": str(self.home / "bin"), "HOME": str(self.app), "MAGNE_BROKER_EMBEDDED_LISTEN": self.broker}

    def writable_directory(self, name):
        (self.home / name).mkdir()
        (self.home / name).chmod(0o1777)
        return self.home / name

    def call(self, *command, status=0, env=None):
        done = subprocess.run(
            command, cwd=self.app, env=env or self.env, capture_output=True, text=True, timeout=PATIENCE, **self.user
        )
        self.assertEqual(done.returncode, status, f"{command}\n{done.stdout}{done.stderr}")
        return done.stdout if status == 0 else done.stderr

    def start(self, *command, **options):
        with self.log.open("w") as log:
            process = subprocess.Popen(
                command,
                cwd=self.app,
                env=self.env,
                stdout=log,
                stderr=log,
                start_new_session=True,
                **self.user,
                **options,
            )
        self.addCleanup(self.kill, process)
        self.wait_for_log("consuming", process)
        return process

    def kill(self, process):
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()

    def stop(self, process, pid=None):
        os.kill(pid or process.pid, signal.SIGTERM)
        self.assertEqual(process.wait(PATIENCE), 0, self.log.read_text())

    def wait_for_log(self, text, process=None):
        deadline = time.monotonic() + PATIENCE
        while text not in self.log.read_text():
            if time.monotonic() > deadline or process and process.poll() is not None:
                self.fail(f"the log lacks {text!r}:\n{self.log.read_text()}")
            time.sleep(0.05)

    def check_starter_app(self, language, *program):
        self.call(*program, "init", language)
        instance = self.start(*program, "run")
        self.call(*program, "publish", "hello", "world")
        self.wait_for_log("hello, world")
        self.call(*program, "stop")
        self.assertEqual(instance.wait(PATIENCE), 0, self.log.read_text())

    def check_first_task(self, file, argument, *program):
        """Runs the README's first task, which needs one file and one command."""
        text = Path("README.md").read_text("utf-8").partition(f" save:{file}\n")[2].partition("```")[0]
        (self.app / file).write_text(text)
        web = self.env["MAGNE_CONTROL_WEB_LISTEN"] = free_address()
        token = self.env["MAGNE_CONTROL_READ_TOKEN"] = "a-token-that-may-only-look"
        instance = self.start(*program, "run", argument)
        self.assertIn("sales.csv", self.call(*program, "publish", "--wait", "--id", "first", "report", "sales"))
        self.assertIn("done", self.call(*program, "job", "status", "first"))
        self.assertIn("0 6 * * *", self.call(*program, "schedule", "list"))
        browser = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPCookieProcessor())
        with browser.open(f"http://{web}/ui/sign-in", f"token={token}".encode(), timeout=PATIENCE) as page:
            self.assertIn(b"pool?name=work", page.read())
        self.call(*program, "stop")
        self.assertEqual(instance.wait(PATIENCE), 0, self.log.read_text())
        (self.app / file).unlink()
        del self.env["MAGNE_CONTROL_WEB_LISTEN"], self.env["MAGNE_CONTROL_READ_TOKEN"]

    def check_echo(self, *publish):
        self.assertIn("an argument", self.call(*publish, "--wait", "hello", "an argument"))


class Wheel(PackageTest):
    def test_workers_use_the_environment_without_activation(self):
        venv = self.home / "my venv"
        python, program = venv / "bin/python3", venv / "bin/magne-actors"
        # The virtual environment gets Celery, pika and pip from python-new. The python3 on PATH has no Celery.
        self.call(
            TOOLS.parent / "python-new/bin/python3", "-m", "venv", "--system-site-packages", "--without-pip", venv
        )
        self.call(
            python, "-m", "pip", "install", "--no-index", "--pre", "--find-links", PACKAGES.resolve(), "magne-actors"
        )
        # Unpacking checks the hashes.
        self.call(sys.executable, "-m", "wheel", "unpack", "--dest", self.home, package("*linux*.whl"))

        with self.subTest("run tasks:worker"):
            self.check_first_task("tasks.py", "tasks:worker", program)

        with self.subTest("init --python"):
            self.check_starter_app("--python", program)

        with self.subTest("celery -A proj"):
            (self.app / "magne.yaml").unlink()
            (self.app / "proj.py").write_text(CELERY_APP)
            instance = self.start(program, "celery", "-A", "proj")
            self.call(python, "-c", f"import celery; celery.Celery(broker='amqp://{self.broker}').send_task('where')")
            self.wait_for_log(f"the task ran in {venv}.")
            self.stop(instance)

    def test_editable_installation(self):
        source = shutil.copytree("sdk/python", self.home / "source")
        venv = self.home / "venv"
        python = venv / "bin/python3"
        self.call(
            TOOLS.parent / "python-new/bin/python3", "-m", "venv", "--system-site-packages", "--without-pip", venv
        )
        self.call(python, "-m", "pip", "install", "--no-index", "--no-build-isolation", "--editable", source)
        self.call(python, "-c", "from magne_actors import Jobs, Worker")


class Npm(PackageTest):
    def install(self, *arguments):
        self.call("npm", "install", "--offline", "--no-audit", *arguments)

    def test_npx(self):
        # Only the SDK's dependencies come from the registry, with the user's settings.
        dependencies = json.loads(Path("sdk/node/package.json").read_text())["dependencies"]
        (self.app / "package.json").write_text(json.dumps({"dependencies": dependencies}))
        self.call("npm", "install", "--prefer-offline", "--no-audit", "--ignore-scripts", env=os.environ)
        self.env |= {"npm_config_offline": "true", "npm_config_update_notifier": "false"}
        launcher = self.app / "node_modules/.bin/magne-actors"

        self.install(package(f"magne-actors-{VERSION}.tgz"))
        self.assertRegex(self.call(launcher, "version", status=1), "@magne-actors/linux-.* is not installed")
        self.install("--save-optional", package("magne-actors-linux-*.tgz"))
        self.assertIn("no-such-command", self.call("npx", "magne-actors", "no-such-command", status=2))
        self.check_first_task("worker.mjs", "worker.mjs", "npx", "magne-actors")
        self.check_starter_app("--node", "npx", "magne-actors")

        (self.app / "waiting.js").write_text(NODE_WORKER)
        (self.app / "magne.yaml").write_text(
            "version: 1\npools: {work: {mode: process, workers: 1, process: {command: [node, waiting.js]}}}\n"
        )
        npx = ["npx", "magne-actors"]
        for name, command, kill, number in [
            ("SIGTERM to the launcher", [launcher], os.kill, signal.SIGTERM),
            ("Ctrl-C", npx, os.killpg, signal.SIGINT),
            ("SIGTERM to npx", npx, os.kill, signal.SIGTERM),  # last, because npx may exit before the program
        ]:
            with self.subTest(name):
                (self.app / "finish").unlink(missing_ok=True)
                process = self.start(*command, "run")
                self.call(launcher, "publish", "wait")
                self.wait_for_log("the task started")
                kill(process.pid, number)
                self.wait_for_log("starting a graceful shutdown")
                (self.app / "finish").touch()
                self.wait_for_log("the task finished")
                self.wait_for_log('"msg":"stopped"')
                status = process.wait(PATIENCE)
                if command != npx:  # npx reports the status of the shell that it started
                    self.assertEqual(status, 0)


class Debian(PackageTest):
    def test_install_run_and_purge(self):
        root = self.home / "root"
        (root / "var/lib/dpkg").mkdir(parents=True)
        dpkg = [
            "dpkg",
            f"--root={root}",
            f"--log={self.home}/dpkg.log",
            "--force-not-root",
            "--force-script-chrootless",
        ]
        system = self.env | {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin"}
        self.call(*dpkg, "--install", package("*.deb"), env=system)
        for file in (
            "man/man1/magne-actors-run.1.gz",
            "bash-completion/completions/magne-actors",
            "zsh/vendor-completions/_magne-actors",
        ):
            self.assertTrue((root / "usr/share" / file).is_file(), file)
        changelog = gzip.decompress((root / "usr/share/doc/magne-actors/changelog.gz").read_bytes()).decode()
        self.assertEqual(re.findall(r"^# (.*)$", changelog, re.M), ["Changelog", "Upgrading from earlier releases"])

        # Run the unit's command with its environment, below the private root.
        unit = (root / "usr/lib/systemd/system/magne-actors.service").read_text()
        unit = unit.replace("%S", str(self.app)).replace("%t", str(self.writable_directory("run")))
        self.env |= dict(re.findall(r"^Environment=(\w+)=(.*)$", unit, re.M))
        [command] = re.findall(r"^ExecStart=(.*)$", unit, re.M)
        program, run, flag, config = re.sub(r"(^| )/", rf"\1{root}/", command).split()
        self.user = UNKNOWN_USER
        instance = self.start(program, run, flag, config)
        self.check_echo(program, "publish", flag, config)
        self.stop(instance)

        self.user = {}
        self.call(*dpkg, "--remove", "magne-actors", env=system)
        self.assertEqual(
            (Path(program).exists(), Path(config).exists()), (False, True), "a removal keeps only the conffile"
        )
        self.call(*dpkg, "--purge", "magne-actors", env=system)
        self.assertFalse(Path(config).exists())


class Archive(PackageTest):
    def test_checksums(self):
        checked = subprocess.check_output(
            ["sha256sum", "--check", "SHA256SUMS"], cwd=PACKAGES, env={"LC_ALL": "C"}, text=True
        )
        self.assertCountEqual(
            checked.splitlines(), [f"{file.name}: OK" for file in PACKAGES.iterdir() if file.name != "SHA256SUMS"]
        )

    def test_links_and_program(self):
        archive = package("*-linux-*.tar.gz")
        extract(archive, self.home)
        top = self.home / archive.name.removesuffix(".tar.gz")
        links = [
            page.parent / link
            for page in top.rglob("*.md")
            for link in re.findall(r"\]\(([^)\s#:]+)[#)]", page.read_text())
        ]
        self.assertIn(top / "docs/install.md", links)
        self.assertEqual([link for link in links if not link.exists()], [])

        self.user = UNKNOWN_USER
        program, config = top / "magne-actors", top / "examples/quickstart/magne.yaml"
        self.assertIn(f"magne-actors v{VERSION}", self.call(program, "version"))
        self.env["MAGNE_STATE_DIR"] = str(self.app)
        instance = self.start(program, "run", "-c", config)
        self.check_echo(program, "publish", "-c", config)
        self.stop(instance)


class Image(PackageTest):
    def unpack(self):
        """Returns the image's root file system and its configuration, found as an OCI runtime finds them."""
        layout, root = self.home / "layout", self.home / "root"
        extract(package("*.oci.tar"), layout)

        def blob(descriptor):
            return layout / "blobs" / descriptor["digest"].replace(":", "/")

        manifest = json.loads(blob(json.loads((layout / "index.json").read_text())["manifests"][0]).read_text())
        for layer in manifest["layers"]:
            extract(blob(layer), root)
        return root, json.loads(blob(manifest["config"]).read_text())["config"]

    def container(self, root, config):
        """Returns the bubblewrap command for a container in which only the volume is writable."""
        # The unknown user cannot read the tools in root's home.
        shutil.copy(TOOLS / "bin/bwrap", self.home / "bin")
        shutil.copy(TOOLS / "lib/libcap.so.2", self.writable_directory("lib"))
        [volume] = config["Volumes"]
        command = [
            self.home / "bin/bwrap",
            "--unshare-user",
            "--uid",
            str(UNKNOWN_UID),
            "--unshare-pid",
            "--as-pid-1",
            "--clearenv",
        ]
        command += [
            "--ro-bind",
            root,
            "/",
            "--proc",
            "/proc",
            "--dev",
            "/dev",
            "--remount-ro",
            "/dev",
            "--bind",
            self.app,
            volume,
        ]
        for variable in *config["Env"], f"MAGNE_BROKER_EMBEDDED_LISTEN={self.broker}":
            command += ["--setenv", *variable.split("=", 1)]
        return command + ["--chdir", config["WorkingDir"]]

    def test_read_only_as_pid_1(self):
        self.call(TOOLS / "bin/crane", "validate", "--tarball", package("*.oci.tar"))
        root, config = self.unpack()
        self.assertRegex(config["User"], r"^[1-9]\d*:[1-9]\d*$")
        self.assertGreater((root / "etc/ssl/certs/ca-certificates.crt").read_text().count("BEGIN CERTIFICATE"), 50)
        for mount_point in "proc", "dev":
            (root / mount_point).mkdir()
        (root / config["WorkingDir"][1:] / "magne.yaml").write_text(
            "version: 1\npools: {work: {tasks: {hello: {builtin: echo}}}}\n"
        )
        container = self.container(root, config)

        self.user = UNKNOWN_USER
        with tempfile.TemporaryFile() as info:
            instance = self.start(
                *container,
                "--info-fd",
                str(info.fileno()),
                *config["Entrypoint"],
                *config["Cmd"],
                pass_fds=[info.fileno()],
            )
            info.seek(0)
            pid = json.load(info)["child-pid"]
        self.assertRegex(Path(f"/proc/{pid}/status").read_text(), r"(?s)Name:\tmagne-actors\n.*\nNSpid:[\t\d]*\t1\n")
        self.check_echo(*container, *config["Entrypoint"], "publish")
        self.assertIn("work", self.call(*container, *config["Entrypoint"], "status"))
        self.stop(instance, pid)


if __name__ == "__main__":
    unittest.main()
