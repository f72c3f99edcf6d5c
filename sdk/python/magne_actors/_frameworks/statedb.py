"""Finds the file in which magne-actors keeps revoked task ids, and reads those that Celery's own worker has kept."""

from __future__ import annotations

import argparse
import dbm
import os
import pickle
import shelve
import sys
import zlib
from typing import Any, List

from celery.utils.nodenames import node_format

_SUFFIX = ".magne"  # Celery's own file stays unchanged, so that its worker can use it again


def path(app: Any, args: argparse.Namespace) -> str:
    """Return the file for --statedb or worker_state_db, or ""."""
    given = args.statedb or app.conf.worker_state_db
    return os.path.abspath(str(node_format(str(given), args.hostname))) + _SUFFIX if given else ""


def revoked_under_celery(ours: str) -> List[str]:
    """Return the ids in Celery's own file, at the first start of magne-actors."""
    theirs = ours.removesuffix(_SUFFIX)
    if not ours or os.path.exists(ours):
        return []
    try:
        if dbm.whichdb(theirs) is None:
            return []
        with shelve.open(theirs, "r") as db:
            return [str(id) for id in pickle.loads(zlib.decompress(db["zrevoked"]))] if db.get("zrevoked") else []
    except Exception as e:
        print(
            f"the revoked tasks in Celery's file {theirs} cannot be read, so they may run: {type(e).__name__}: {e}",
            file=sys.stderr,
        )
        return []
