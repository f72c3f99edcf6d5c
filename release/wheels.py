"""Builds the Python wheel of one platform: the pure wheel of sdk/python, with the program added.

Usage: wheels.py OS/ARCH PROGRAM
"""

import base64
import hashlib
import re
import stat
import subprocess
import sys
import time
import zipfile
from pathlib import Path

from common import COMPRESSION, MTIME, PACKAGES

# The Linux program is static, so it runs with glibc and with musl. Go requires macOS 12.
PLATFORM_TAGS = {
    "linux/amd64": ["manylinux2014_x86_64", "manylinux_2_17_x86_64", "musllinux_1_1_x86_64"],
    "linux/arm64": ["manylinux2014_aarch64", "manylinux_2_17_aarch64", "musllinux_1_1_aarch64"],
    "darwin/amd64": ["macosx_12_0_x86_64"],
    "darwin/arm64": ["macosx_12_0_arm64"],
}
PURE_SUFFIX = "-py3-none-any.whl"


def build_pure(source: Path) -> None:
    subprocess.run(
        [sys.executable, "-m", "build", "--wheel", "--no-isolation", "--outdir", str(PACKAGES), str(source)], check=True
    )


def record_line(name: str, content: bytes) -> str:
    digest = base64.urlsafe_b64encode(hashlib.sha256(content).digest()).rstrip(b"=").decode()
    return f"{name},sha256={digest},{len(content)}\n"


def build_for_platform(target: str, program: Path) -> None:
    [pure] = PACKAGES.glob("*" + PURE_SUFFIX)
    name, tags = pure.name.removesuffix(PURE_SUFFIX), PLATFORM_TAGS[target]
    # Installers copy this directory to the environment's bin directory.
    script = f"{name}.data/scripts/magne-actors"
    wheel, record = f"{name}.dist-info/WHEEL", f"{name}.dist-info/RECORD"
    with zipfile.ZipFile(pure) as source:
        files = {script: program.read_bytes()} | {
            path: source.read(path) for path in source.namelist() if path != record
        }

    header = files[wheel].decode().replace("Root-Is-Purelib: true", "Root-Is-Purelib: false")
    files[wheel] = re.sub(r"Tag: .*\n", "".join(f"Tag: py3-none-{tag}\n" for tag in tags), header).encode()
    files[record] = ("".join(record_line(*file) for file in files.items()) + f"{record},,\n").encode()

    with zipfile.ZipFile(PACKAGES / f"{name}-py3-none-{'.'.join(tags)}.whl", "w") as out:
        for path, content in files.items():
            info = zipfile.ZipInfo(path, time.gmtime(MTIME)[:6])
            info.external_attr = (stat.S_IFREG | (0o755 if path == script else 0o644)) << 16
            out.writestr(info, content, zipfile.ZIP_DEFLATED, COMPRESSION)


if __name__ == "__main__":
    build_for_platform(sys.argv[1], Path(sys.argv[2]))
