"""The imports between the modules of the package."""

import ast
import graphlib
import importlib.util
import pathlib
import unittest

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
