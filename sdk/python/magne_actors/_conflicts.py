"""Reports other copies of the SDK in a project. Importing this module runs the checks."""

from __future__ import annotations

import importlib.machinery
import os
import sys
import warnings

from ._runtime.constants import __version__


class SingleFileRefused(ImportError):
    """The process has tried to import both this package and magne_worker."""


class _SingleFileRefusal:
    """Keeps a process from using both this package and a copied magne_worker.py.

    Each has its own exceptions and its own current job. The worker of one would retry a job that raises the Discard of
    the other, and current() would return no job.
    """

    @staticmethod
    def find_spec(name: str, path: object = None, target: object = None) -> None:
        if name == "magne_worker":
            raise SingleFileRefused(
                "magne_worker cannot be used together with magne_actors: "
                "delete magne_worker.py, and import the same names from magne_actors"
            )


def _refuse_single_file() -> None:
    if "magne_worker" in sys.modules:
        _SingleFileRefusal.find_spec("magne_worker")
    sys.meta_path.insert(0, _SingleFileRefusal)


def _warn_of_hidden_package() -> None:
    """The folder that `magne-actors init` has copied comes first in sys.path, also after an installation."""
    folder = os.path.dirname(os.path.realpath(__file__))
    if not os.path.exists(os.path.join(folder, "COPY.txt")):
        return
    others = [entry for entry in sys.path if os.path.realpath(os.path.join(entry, "magne_actors")) != folder]
    hidden = importlib.machinery.PathFinder.find_spec("magne_actors", others)
    if hidden is None or hidden.origin is None:
        return
    other = os.path.dirname(hidden.origin)
    # `magne-actors celery` and `dramatiq` always add their own package, which is usually the one that init has copied.
    if not _has_this_version(other):
        warnings.warn(
            f"the copied folder {folder} hides another version of the package, in {other}: "
            "install magne-actors if you have not yet, and delete the copied folder",
            RuntimeWarning,
        )


def _has_this_version(package: str) -> bool:
    try:
        with open(os.path.join(package, "_runtime", "constants.py"), "rb") as file:
            return f'__version__ = "{__version__}"'.encode() in file.read()
    except OSError:
        return False


_refuse_single_file()
_warn_of_hidden_package()
