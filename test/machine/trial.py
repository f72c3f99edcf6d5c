"""Tries the Debian package under a real systemd. `make test-machine` builds the package and runs this."""

import argparse
import shutil
import subprocess
import sys
import tarfile
import tempfile
import textwrap
import time
from pathlib import Path

from guest import HERE, Failure, Guest, GuestLost, build_image
from steps import STEPS

ROOT = HERE.parent.parent
PACKAGES = ROOT / ".build/release/packages"
WORK = ROOT / ".build/machine"


def only(pattern: str) -> Path:
    found = list(PACKAGES.glob(pattern))
    if len(found) != 1:
        raise SystemExit(f"{PACKAGES} has {len(found)} files {pattern}: run `make test-machine` on Linux with amd64")
    return found[0]


def build_next_version(package: Path, result: Path) -> None:
    """Builds the same package with a higher version, for the upgrade."""
    with tempfile.TemporaryDirectory() as directory:
        tree = Path(directory, "tree")
        subprocess.run(["dpkg-deb", "--raw-extract", package, tree], check=True)
        subprocess.run(["sed", "-i", "/^Version:/s/$/+next/", tree / "DEBIAN/control"], check=True)
        build = ["dpkg-deb", "--root-owner-group", "-Znone", "--build", str(tree), str(result)]
        subprocess.run(build, check=True, stdout=subprocess.DEVNULL)


def pack_files() -> None:
    """Writes what the guest unpacks in /root."""
    package = only("magne-actors_*_amd64.deb")
    wheel = only("magne_actors-*-any.whl")
    build_next_version(package, WORK / "next.deb")
    with tarfile.open(WORK / "files.tar", "w") as files:
        files.add(package, f"dist/{package.name}")
        files.add(wheel, f"dist/{wheel.name}")
        files.add(WORK / "next.deb", "next.deb")
        files.add(HERE / "shop", "shop")
        files.add(ROOT / "sdk/node", "shop/node_modules/magne-actors")


def run_steps(guest: Guest, fail_fast: bool) -> tuple[int, int]:
    """Returns how many steps have passed, and how many have failed."""
    passed = 0
    failed = 0
    for step in STEPS:
        name = step.__name__.replace("_", " ")
        start = time.monotonic()
        try:
            step(guest)
        except Failure as failure:
            failed += 1
            print(
                f"FAIL {time.monotonic() - start:4.0f} s  {name}\n{textwrap.indent(str(failure), '    ')}", flush=True
            )
            if fail_fast or isinstance(failure, GuestLost):
                break
        else:
            passed += 1
            print(f"ok   {time.monotonic() - start:4.0f} s  {name}", flush=True)
    return passed, failed


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--fail-fast", action="store_true", help="stop at the first step that fails")
    parser.add_argument("--minutes", type=float, default=45, help="the time limit of all steps together (45)")
    options = parser.parse_args()

    shutil.rmtree(WORK, ignore_errors=True)
    WORK.mkdir(parents=True)
    pack_files()
    image = build_image(WORK / "build.log")
    guest = Guest(image, WORK, time.monotonic() + 60 * options.minutes)
    try:
        passed, failed = run_steps(guest, options.fail_fast)
    finally:
        guest.cut_power()
        for name in ("disk.img", "files.tar", "next.deb"):
            (WORK / name).unlink()
    if failed:
        print(f"{WORK} has console.log, with the guest's journal, and commands.log")
    not_run = len(STEPS) - passed - failed
    print(f"{passed} passed, {failed} failed" + (f", {not_run} not run" if not_run else ""))
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
