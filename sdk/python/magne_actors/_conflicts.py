"""Reports other copies of the SDK in a project. Importing this module runs the checks."""

from __future__ import annotations

import importlib.machinery
import os
import sys
import warnings


class _SingleFileRefusal:
    """Keeps a process from using both this package and a copied magne_worker.py.

    Each has its own exceptions and its own current job. The worker of one would retry a job that raises the Discard of
    the other, and current() would return no job.
    """

    @staticmethod
    def find_spec(name: str, path: object = None, target: object = None) -> None:
        if name == "magne_worker":
            raise ImportError(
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
    if hidden is not None and hidden.origin is not None:
        warnings.warn(
            f"the copied folder {folder} hides the package in {os.path.dirname(hidden.origin)}: "
            "install magne-actors if you have not yet, and delete the copied folder",
            RuntimeWarning,
        )


_refuse_single_file()
_warn_of_hidden_package()
