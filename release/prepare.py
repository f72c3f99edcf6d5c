"""Builds everything that is the same on all platforms.

That is the pure Python package, the main npm package, and the files that go into the archives and
the Debian packages beside the program.
"""

import os
import re
import shutil
import subprocess
from pathlib import Path

import npm
import wheels
from common import PACKAGES, REPOSITORY, TARGETS, VERSION, WORK, compress

PROGRAM = WORK / "host/magne-actors"
ARCHIVE = WORK / "archive"
DEB = WORK / "deb"


def output(*command: str | Path) -> bytes:
    return subprocess.run(command, check=True, stdout=subprocess.PIPE).stdout


def write(file: Path, content: bytes) -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_bytes(content)


def copy_sources() -> None:
    """Copies only the files that git tracks, which leaves out build products and local secrets."""
    names = output("git", "ls-files", "-z", "LICENSE", "README.md", "CHANGELOG.md", "deploy", "docs", "examples", "sdk")
    for name in filter(None, names.decode().split("\0")):
        write(ARCHIVE / name, Path(name).read_bytes())
        (ARCHIVE / name).chmod(0o755 if os.access(name, os.X_OK) else 0o644)


def redirect_links(page: Path, commit: str) -> None:
    """Makes the page's links to files that are not in the archive point to the repository."""

    def redirect(link: re.Match[str]) -> str:
        if (page.parent / link[1]).exists():
            return link[0]
        return f"]({REPOSITORY}/blob/{commit}/{os.path.relpath(page.parent / link[1], ARCHIVE)}"

    page.write_text(re.sub(r"\]\(([^)\s#:]+)(?=[#)])", redirect, page.read_text("utf-8")), "utf-8")


def add_help() -> None:
    """Adds the manual pages and the completions to the archives and the Debian packages."""
    output(PROGRAM, "man", ARCHIVE / "man/man1")
    for page in (ARCHIVE / "man/man1").iterdir():
        write(DEB / f"usr/share/man/man1/{page.name}.gz", compress(page.read_bytes()))
    for shell, path in {
        "bash": "bash-completion/completions/magne-actors",
        "fish": "fish/vendor_completions.d/magne-actors.fish",
        "zsh": "zsh/vendor-completions/_magne-actors",
    }.items():
        script = output(PROGRAM, "completion", shell)
        write(ARCHIVE / f"completions/magne-actors.{shell}", script)
        write(DEB / "usr/share" / path, script)


def full_changelog() -> bytes:
    """Returns the changelog with the older upgrade steps, because the Debian package has no docs to link to."""
    return b"\n".join(Path(page).read_bytes() for page in ["CHANGELOG.md", "docs/upgrading.md"])


def add_debian_files() -> None:
    unit = Path("deploy/systemd/magne-actors.service").read_bytes()
    write(DEB / "usr/lib/systemd/system/magne-actors.service", unit.replace(b"/usr/local/bin/", b"/usr/bin/"))
    write(DEB / "usr/share/doc/magne-actors/copyright", Path("LICENSE").read_bytes())
    write(DEB / "usr/share/doc/magne-actors/changelog.gz", compress(full_changelog()))


def main() -> None:
    if f'const Number = "{VERSION}"' not in Path("internal/version/version.go").read_text():
        raise SystemExit(
            f"internal/version/version.go has another version than {VERSION}: see docs/internals/releases.md"
        )
    if not TARGETS or not set(TARGETS) <= set(wheels.PLATFORM_TAGS):
        raise SystemExit(f"TARGETS is {' '.join(TARGETS)!r}: choose from {' '.join(wheels.PLATFORM_TAGS)}")
    PACKAGES.mkdir(parents=True)
    copy_sources()
    commit = output("git", "rev-parse", "HEAD").decode().strip()
    for page in ARCHIVE.rglob("*.md"):
        redirect_links(page, commit)
    add_help()
    add_debian_files()
    # The package builders write into their source directory, so they get a copy.
    shutil.copytree(ARCHIVE / "sdk", WORK / "sdk")
    wheels.build_pure(WORK / "sdk/python")
    npm.build_main(WORK / "sdk/node")


if __name__ == "__main__":
    main()
