"""Imports Celery and Dramatiq applications, and reports why an import failed."""

from __future__ import annotations

import json
import os
import sys
import traceback
from typing import Any, Callable, Dict, NoReturn, Optional


class Inspection:
    """Redirects the application's output to stderr, so that stdout holds only the JSON result."""

    def __init__(self) -> None:
        self._out = os.dup(1)
        os.dup2(2, 1)

    def answer(self, found: Dict[str, Any]) -> None:
        sys.stdout.flush()
        with open(self._out, "w", encoding="utf-8") as out:
            out.write(json.dumps(found, default=str) + "\n")

    def fail(self, error: str, do: str) -> NoReturn:
        self.answer({"error": error, "do": do})
        sys.exit(2)


class Unusable(Exception):
    """The application cannot be loaded. error says why, and do says how to fix it."""

    def __init__(self, error: str, do: str) -> None:
        super().__init__(f"{error}\n{do}")
        self.error, self.do = error, do


def enter(directory: Optional[str]) -> None:
    """Go to the directory of the application."""
    try:
        os.chdir(directory or ".")
    except OSError as e:
        raise Unusable(f"the working directory {directory}: {e.strerror}", "name another one with --workdir") from None
    if directory:
        sys.path.insert(0, os.getcwd())


def importing(what: str, option: str, load: Callable[[], Any]) -> Any:
    """Import an application, or raise Unusable."""
    try:
        return load()
    except Unusable:
        raise
    except ModuleNotFoundError as e:
        root = what.partition(":")[0]
        if e.name and (root == e.name or root.startswith(e.name + ".") or e.name.startswith(root + ".")):
            raise Unusable(
                f"no module {e.name!r} in {os.getcwd()} or where Python looks for modules",
                option,
            ) from None
        traceback.print_exc()
        raise Unusable(f"{what} cannot be imported: {_line(e)}", f"install what it needs for {sys.executable}") from e
    except (Exception, SystemExit) as e:
        traceback.print_exc()
        raise Unusable(f"{what} cannot be imported: {_line(e)}", "the traceback is on stderr") from e


def _line(error: BaseException) -> str:
    """The last line of a traceback."""
    return traceback.format_exception_only(type(error), error)[-1].strip()
