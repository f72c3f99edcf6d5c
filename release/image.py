"""Builds the container image for one Linux platform, without a Docker engine.

Usage: image.py OS/ARCH PROGRAM

The result is a tar file in the OCI image layout. It also has the manifest.json of `docker save`,
which `docker load` needs unless it uses the containerd image store.
"""

import hashlib
import json
import sys
import time
from pathlib import Path
from typing import Any

from common import MTIME, PACKAGES, REPOSITORY, VERSION, compress, tar

STATE_DIR = "/var/lib/magne-actors"
CA_CERTIFICATES = Path(sys.prefix, "ssl/cacert.pem")  # from ca-certificates in tools/conda/release.txt


def root_file_system(program: Path) -> bytes:
    directories = [
        "etc",
        "etc/magne-actors",
        "etc/ssl",
        "etc/ssl/certs",
        "usr",
        "usr/local",
        "usr/local/bin",
        "var",
        "var/lib",
    ]
    return tar(
        [
            *((name, 0o755, None) for name in directories),
            ("etc/passwd", 0o644, f"root:x:0:0::/:\nnonroot:x:65532:65532::{STATE_DIR}:\n".encode()),
            ("etc/group", 0o644, b"root:x:0:\nnonroot:x:65532:\n"),
            ("etc/ssl/certs/ca-certificates.crt", 0o644, CA_CERTIFICATES.read_bytes()),
            ("tmp", 0o1777, None),
            ("usr/local/bin/magne-actors", 0o755, program.read_bytes()),
            # Docker copies this mode to a new volume, and the container may run under any uid.
            (STATE_DIR[1:], 0o1777, None),
        ]
    )


def container_config() -> dict[str, Any]:
    return {
        "User": "65532:65532",  # numeric, so that Kubernetes can check runAsNonRoot
        "Entrypoint": ["/usr/local/bin/magne-actors"],
        "Cmd": ["run"],
        "WorkingDir": "/etc/magne-actors",  # every command reads ./magne.yaml
        "Env": ["PATH=/usr/local/bin", f"MAGNE_STATE_DIR={STATE_DIR}"],
        "Volumes": {STATE_DIR: {}},
        "Labels": {
            "org.opencontainers.image.title": "magne-actors",
            "org.opencontainers.image.version": VERSION,
            "org.opencontainers.image.source": REPOSITORY,
            "org.opencontainers.image.licenses": "Apache-2.0",
        },
    }


def digest(content: bytes) -> str:
    return "sha256:" + hashlib.sha256(content).hexdigest()


def blob_path(content: bytes) -> str:
    return "blobs/" + digest(content).replace(":", "/")


def descriptor(kind: str, content: bytes) -> dict[str, Any]:
    return {"mediaType": f"application/vnd.oci.image.{kind}", "digest": digest(content), "size": len(content)}


def encode(value: object) -> bytes:
    return json.dumps(value).encode()


def build(arch: str, program: Path) -> None:
    platform, tag = {"os": "linux", "architecture": arch}, f"magne-actors:{VERSION}"
    files = root_file_system(program)
    layer = compress(files)
    config = encode(
        {
            **platform,
            "created": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(MTIME)),
            "config": container_config(),
            "rootfs": {"type": "layers", "diff_ids": [digest(files)]},
        }
    )
    manifest = encode(
        {
            "schemaVersion": 2,
            "mediaType": "application/vnd.oci.image.manifest.v1+json",
            "config": descriptor("config.v1+json", config),
            "layers": [descriptor("layer.v1.tar+gzip", layer)],
        }
    )
    entry = descriptor("manifest.v1+json", manifest) | {
        "platform": platform,
        "annotations": {"org.opencontainers.image.ref.name": tag},
    }
    (PACKAGES / f"magne-actors-{VERSION}-linux-{arch}.oci.tar").write_bytes(
        tar(
            [
                ("oci-layout", 0o644, encode({"imageLayoutVersion": "1.0.0"})),
                ("index.json", 0o644, encode({"schemaVersion": 2, "manifests": [entry]})),
                (
                    "manifest.json",
                    0o644,
                    encode([{"Config": blob_path(config), "RepoTags": [tag], "Layers": [blob_path(layer)]}]),
                ),
                ("blobs", 0o755, None),
                ("blobs/sha256", 0o755, None),
                *((blob_path(blob), 0o644, blob) for blob in (manifest, config, layer)),
            ]
        )
    )


if __name__ == "__main__":
    system, architecture = sys.argv[1].split("/")
    if system == "linux":
        build(architecture, Path(sys.argv[2]))
