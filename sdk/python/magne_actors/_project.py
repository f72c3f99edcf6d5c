"""Tells whether the embedded broker at the default address belongs to another project (sdk/testdata/projects.json)."""

from __future__ import annotations

import os
from pathlib import Path
from typing import Any, Callable, Mapping, NamedTuple, Optional, Tuple

_DATA = "magne-data"

# Returns a value that is equal for all paths of one directory, or None if this process does not see it.
Identify = Callable[[Path], Optional[Tuple[int, int]]]


class Sender(NamedTuple):
    """What a sender knows about its project."""

    state_dir: Optional[Path]  # MAGNE_STATE_DIR, if it has a magne-data
    root: Optional[Path]  # the nearest directory with a magne-data
    may_be_parent: bool  # root is above the working directory, or it is the home directory, in which cron jobs start


def refusal(server: Mapping[str, Any], state_dir: str) -> str:
    """Return why this process must not send to the broker with these properties, or "" if it may."""
    try:
        sender = _find_sender(state_dir)
    except OSError:  # the working directory was deleted
        return ""
    found = other_project(server, sender, _identify)
    if not found:
        return ""
    theirs, ours = found
    return (
        f"that broker belongs to another project. Its data is in {theirs}, and this project's is in {ours}. "
        "Stop that instance and start this project's, or give each project its own MAGNE_BROKER_EMBEDDED_LISTEN. "
        "To send to that broker on purpose, set MAGNE_BROKER_URL"
    )


def other_project(server: Mapping[str, Any], sender: Sender, identify: Identify) -> Optional[Tuple[Path, Path]]:
    """Return the broker's directory and the sender's, or None if they may be of one project."""
    state = sender.state_dir
    if isinstance(server.get("state_dir"), str):
        theirs = Path(server["state_dir"])
        if state is None or identify(theirs) in (None, identify(state)):
            return None
        return None if identify(theirs / _DATA) == identify(state / _DATA) else (theirs, state)
    if not isinstance(server.get("data_dir"), str):
        return None
    theirs = Path(server["data_dir"])
    places = [place for place in (state, sender.root) if place]
    if not places or identify(theirs) in (None, *(identify(place / _DATA) for place in places)):
        return None
    project = Path(server.get("project_dir") or theirs.parent)
    return None if _may_own(sender, project, theirs, identify) else (theirs, places[0] / _DATA)


def _may_own(sender: Sender, project: Path, data: Path, identify: Identify) -> bool:
    """Return whether the instance that runs in project may be the sender's, although it has other data."""
    root = sender.root
    if root is None:
        return False
    is_renamed = data.name != _DATA and identify(root) in map(identify, data.parents)
    if is_renamed or identify(root) == identify(project):  # a setting has moved its data
        return True
    above = [identify(parent) for parent in project.parents]
    if root.parent.name == "releases" and identify(root.parent) in above:  # the instance began in another release
        return True
    return sender.may_be_parent and identify(root) in above  # a parent of the project has an old magne-data


def _find_sender(state_dir: str) -> Sender:
    cwd = Path.cwd()
    state = cwd / state_dir if state_dir and os.path.isdir(cwd / state_dir / _DATA) else None
    root = next((place for place in (cwd, *cwd.parents) if os.path.isdir(place / _DATA)), None)
    is_home = _identify(cwd) == _identify(Path(os.path.expanduser("~")))
    return Sender(state, root, may_be_parent=root != cwd or is_home)


def _identify(path: Path) -> Optional[Tuple[int, int]]:
    try:
        found = os.stat(path)
    except OSError:
        return None
    return found.st_dev, found.st_ino
