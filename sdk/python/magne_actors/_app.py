"""Imports Celery and Dramatiq applications, and reports why an import failed."""

from __future__ import annotations

import atexit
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

    def answer(self, found: Dict[str, Any], status: int = 0) -> NoReturn:
        """Print the result and exit, without waiting for threads that the application has started."""
        sys.stdout.flush()
        sys.stderr.flush()
        with open(self._out, "w", encoding="utf-8") as out:
            out.write(json.dumps(found, default=str) + "\n")
        atexit._run_exitfuncs()
        os._exit(status)

    def fail(self, error: str, do: str, **known: Any) -> NoReturn:
        self.answer({**known, "error": error, "do": do}, 2)


class Unusable(Exception):
    """The application cannot be loaded. error says why, and do says how to fix it."""

    def __init__(self, error: str, do: str) -> None:
        super().__init__(f"{error}\n{do}")
        self.error = error
        self.do = do


def pose_as(program: str, *arguments: str) -> None:
    """Make sys.argv look like the framework's own command. Applications read it to tell that they run in a worker."""
    sys.argv[:] = [os.path.join(os.path.dirname(sys.executable), program), *arguments]


def limit_exit() -> None:
    """End the process if it has not exited in five seconds. Call it after the framework's shutdown hooks.

    magne-actors waits for those hooks, but a thread that the application never ends must not hold up the shutdown.
    """
    from magne_actors._frameworks import native

    started = native.Lock()
    never = native.Lock()

    def wait() -> None:
        started.release()
        never.acquire(True, 5)
        os._exit(0)

    started.acquire()
    never.acquire()
    native.start_thread(wait, ())
    started.acquire()  # Python before 3.12 can crash if a thread starts while the interpreter is being finalized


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
        missing = e.name or ""
        is_application = root == missing or root.startswith(missing + ".") or missing.startswith(root + ".")
        if missing and is_application:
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
    """The last line of a traceback, and for a syntax error also its location."""
    line = traceback.format_exception_only(type(error), error)[-1].strip()
    return (
        f"{line} ({error.filename}, line {error.lineno})"
        if isinstance(error, SyntaxError) and error.filename and error.lineno
        else line
    )
