"""The imports between the modules of the package."""

import ast
import graphlib
import importlib.util
import pathlib
import shutil
import tempfile
import unittest

from .test_steps import respond
from .test_worker import Supervisor

ROOT = pathlib.Path(__file__).resolve().parents[1]


def module_name(path):
    return ".".join(path.relative_to(ROOT).with_suffix("").parts).removesuffix(".__init__")


def imported_modules(path, modules):
    """Yield the modules that a file imports, also inside functions and under TYPE_CHECKING."""
    package = ".".join(path.parent.relative_to(ROOT).parts)
    for node in ast.walk(ast.parse(path.read_text("utf-8"))):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            base = importlib.util.resolve_name("." * node.level + (node.module or ""), package)
            yield from (f"{base}.{alias.name}" if f"{base}.{alias.name}" in modules else base for alias in node.names)


class Imports(unittest.TestCase):
    def test_the_package_has_no_import_cycle(self):
        modules = {module_name(path): path for path in ROOT.glob("magne_actors/**/*.py")}
        graph = {name: set(imported_modules(path, modules)) & set(modules) for name, path in modules.items()}
        self.assertIn("magne_actors._frameworks.pool", graph["magne_actors._frameworks.gevent"])
        try:
            graphlib.TopologicalSorter(graph).prepare()
        except graphlib.CycleError as e:
            self.fail("these modules import each other: " + " -> ".join(reversed(e.args[1])))

    def test_a_worker_with_plain_tasks_imports_neither_asyncio_nor_pika(self):
        source = """
            import sys
            worker = Worker(jobs=Jobs(queue="work"))
            worker.add(lambda: sorted({"asyncio", "concurrent.futures", "pika"} & set(sys.modules)), "imported")
            worker.run()
        """
        with Supervisor(source) as supervisor:
            supervisor.hello()
            supervisor.task("imported")
            self.assertEqual(supervisor.wait("ok")[1], b"[]")

    def test_durable_tasks_run_after_a_deployment_has_deleted_the_runtime_modules(self):
        source = """
            worker = Worker(decode=False)
            def plain():
                current().with_timeout(600).step("a", int)
            async def on_loop():
                await current().with_timeout(600).astep("a", int)
            def wrapped():
                return on_loop()
            %s
            worker.add(%s, "order", durable=True)
            worker.run()
        """
        for imports, function in ("", "plain"), ("", "on_loop"), ("import asyncio", "wrapped"):
            with self.subTest(function), tempfile.TemporaryDirectory() as folder:
                package = shutil.copytree(ROOT / "magne_actors", pathlib.Path(folder, "magne_actors"))
                with Supervisor(source % (imports, function), env={"PYTHONPATH": ""}, cwd=folder) as supervisor:
                    supervisor.hello()
                    shutil.rmtree(package / "_runtime")
                    supervisor.task("order")
                    while (frame := supervisor.read())[0]["t"] == "request":
                        values = {"start": b'{"durable":true,"order":[]}', "record": b"0"}
                        respond(supervisor, frame[0], "ok", values.get(frame[0]["kind"], b""))
                    self.assertEqual(frame[0]["t"], "ok", frame)
