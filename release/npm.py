"""Builds the npm package that contains the program for one platform.

Usage: npm.py OS/ARCH PROGRAM

The main package is sdk/node with a launcher added. It has the platform packages as optional
dependencies, and npm installs only the one that matches the machine.
"""

import json
import shutil
import subprocess
import sys
from pathlib import Path

from common import PACKAGES, TARGETS, VERSION, compress, tar


def node_platform(target: str) -> tuple[str, str]:
    """Returns process.platform and process.arch for a Go target."""
    system, arch = target.split("/")
    return system, {"amd64": "x64"}.get(arch, arch)


def package_name(target: str) -> str:
    return "@magne-actors/" + "-".join(node_platform(target))


def build_main(source: Path) -> None:
    (source / "bin").mkdir(exist_ok=True)
    shutil.copy("release/npm-launcher.sh", source / "bin/magne-actors")
    manifest = json.loads((source / "package.json").read_text("utf-8"))
    manifest["bin"] = {"magne-actors": "bin/magne-actors"}
    manifest.setdefault("optionalDependencies", {}).update({package_name(target): VERSION for target in TARGETS})
    (source / "package.json").write_text(json.dumps(manifest, indent=2) + "\n")
    subprocess.run(
        ["npm", "pack", "--no-update-notifier", "--pack-destination", str(PACKAGES.resolve())], cwd=source, check=True
    )


def build_for_platform(target: str, program: Path) -> None:
    system, cpu = node_platform(target)
    main = json.loads(Path("sdk/node/package.json").read_text("utf-8"))
    manifest = {
        "name": package_name(target),
        "version": VERSION,
        "description": f"The magne-actors program for {system} {cpu}. Install the package magne-actors to use it.",
        "license": main["license"],
        "repository": main["repository"],
        "os": [system],
        "cpu": [cpu],
    }
    # `npm pack` has no setting for the compression level.
    (PACKAGES / f"magne-actors-{system}-{cpu}-{VERSION}.tgz").write_bytes(
        compress(
            tar(
                [
                    ("package/package.json", 0o644, json.dumps(manifest, indent=2).encode()),
                    ("package/LICENSE", 0o644, Path("LICENSE").read_bytes()),
                    ("package/bin/magne-actors", 0o755, program.read_bytes()),
                ]
            )
        )
    )


if __name__ == "__main__":
    build_for_platform(sys.argv[1], Path(sys.argv[2]))
