#!/usr/bin/env python3
"""Joins the modules in this directory into the single-file SDKs. With --check, it only reports outdated files."""

from __future__ import annotations

import ast
import graphlib
import sys
import textwrap
from dataclasses import dataclass, field
from pathlib import Path

SOURCE = Path(__file__).resolve().parent
NOTICE = (
    "Generated from sdk/source/{} in the repository of magne-actors. To change it, edit that source and run `make sdk`."
)


@dataclass
class Module:
    """A source file, divided into the parts that go to different places of the single file."""

    path: Path
    header: str = ""  # what comes before the imports
    body: str = ""
    needs: set[str] = field(default_factory=set)  # the other modules that it imports at run time
    imports: set[str] = field(default_factory=set)  # its statements that import anything else
    type_checking: list[str] = field(default_factory=list)  # the statements under `if TYPE_CHECKING:`
    names: set[str] = field(default_factory=set)  # what it defines


def ordered(modules: list[Module], last: str) -> list[Module]:
    """Sort the modules so that each comes after those it needs. Exit if they cannot share one file."""
    owners: dict[str, Module] = {}
    for module in modules:
        for name in sorted(module.names):
            if owners.setdefault(name, module) is not module:
                sys.exit(
                    f"{owners[name].path} and {module.path} both define {name}: rename one, because they become one file"
                )
    by_name = {module.path.stem: module for module in modules}
    by_name[last].needs = set(by_name) - {last}
    try:
        order = list(
            graphlib.TopologicalSorter({name: sorted(module.needs) for name, module in by_name.items()}).static_order()
        )
    except graphlib.CycleError as e:
        sys.exit(f"{modules[0].path.parent} has an import cycle: {' <- '.join(e.args[1])}")
    return [by_name[name] for name in order]


def read_python(path: Path) -> Module:
    text = path.read_text("utf-8")
    tree = ast.parse(text, str(path))
    lines = text.splitlines()
    module = Module(path, header=ast.get_docstring(tree, clean=False) or "")
    end = tree.body[0].end_lineno if module.header else 0
    for node in tree.body[1 if module.header else 0 :]:
        if isinstance(node, ast.ImportFrom) and node.level:
            module.needs.add(node.module or "")
        elif isinstance(node, (ast.Import, ast.ImportFrom)):
            prefix = f"from {node.module} import" if isinstance(node, ast.ImportFrom) else "import"
            module.imports.update(f"{prefix} {ast.unparse(alias)}" for alias in node.names)
        elif isinstance(node, ast.If) and ast.unparse(node.test) == "TYPE_CHECKING":
            module.type_checking += [
                "\n".join(lines[inner.lineno - 1 : inner.end_lineno]) for inner in node.body if not is_relative(inner)
            ]
        else:
            break
        end = node.end_lineno
    for other in ast.walk(tree):
        if isinstance(other, ast.ImportFrom) and other.level:
            if other.lineno > (end or 0) or not other.module or any(alias.asname for alias in other.names):
                sys.exit(
                    f"{path}:{other.lineno}: write `from .module import name` at the top of the file, without `as`"
                )
    module.body = "\n".join(lines[end:]).strip("\n")
    module.names = {name for node in tree.body for name in defined(node)}
    return module


def is_relative(node: ast.stmt) -> bool:
    return isinstance(node, ast.ImportFrom) and node.level > 0


def defined(node: ast.stmt) -> list[str]:
    if isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef, ast.ClassDef)):
        return [node.name]
    targets = node.targets if isinstance(node, ast.Assign) else [node.target] if isinstance(node, ast.AnnAssign) else []
    return [
        name.id
        for target in targets
        for name in ast.walk(target)
        if isinstance(name, ast.Name) and isinstance(name.ctx, ast.Store)
    ]


def python_imports(statements: set[str]) -> str:
    """Merge import statements that have one name each."""
    lines = sorted(statement for statement in statements if statement.startswith("import "))
    names: dict[str, list[str]] = {}
    for statement in sorted(statements - set(lines)):
        prefix, name = statement.split(" import ")
        names.setdefault(prefix, []).append(name)
    names.pop("from __future__", None)
    for prefix, group in names.items():
        line = f"{prefix} import {', '.join(group)}"
        if len(line) > 120:
            line = (
                f"{prefix} import (\n{textwrap.indent(textwrap.fill(', '.join(group), 115), '    ')},\n)  # fmt: skip"
            )
        lines.append(line)
    return "\n".join(lines)


def python() -> str:
    *modules, package = ordered([read_python(path) for path in sorted(SOURCE.glob("python/*.py"))], "__init__")
    type_checking = {statement for module in modules for statement in module.type_checking}
    top = [
        f'# {NOTICE.format("python")}\n"""{package.header}"""',
        "from __future__ import annotations",
        python_imports({statement for module in modules for statement in module.imports}),
        "\n".join(
            [
                "if TYPE_CHECKING:",
                *sorted(
                    type_checking, key=lambda statement: ("import " not in statement, "from " in statement, statement)
                ),
            ]
        ),
        package.body,
    ]
    sections = []
    for module in modules:
        title = textwrap.indent(f"{module.path.name}: {module.header.strip()}", "# ", lambda line: True).replace(
            "# \n", "#\n"
        )
        sections.append(f"{title}\n\n{module.body}")
    return "\n\n\n".join(["\n\n".join(top), *sections]) + "\n"


def main() -> None:
    if sys.argv[1:] not in ([], ["--check"]):
        sys.exit("usage: generate.py [--check]")
    outdated = []
    for name, text in [("python/magne_worker.py", python())]:
        path = SOURCE.parent / name
        if path.exists() and path.read_text("utf-8") == text:
            continue
        if sys.argv[1:]:
            outdated.append(
                f"sdk/{name} differs from its source in sdk/source: make the change there, and run `make sdk`"
            )
        else:
            path.write_text(text, "utf-8")
    if outdated:
        sys.exit("\n".join(outdated))


if __name__ == "__main__":
    main()
