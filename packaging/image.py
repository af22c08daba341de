#!/usr/bin/env python3
"""Makes the container image of a node from nothing but its programs, their libraries and CA certificates: no shell, no package manager.

    packaging/image.py TREES VERSION ARCHIVE

TREES has a directory for each architecture, named x86_64 or aarch64.

The archive is one of OCI that `docker load` reads as well. Image builders write random names of containers into it, so that no two were
equal. The image in it has Docker's media types: OCI's own have no health check, and with them Podman ignores it.
"""

import gzip
import hashlib
import io
import json
import os
import re
import subprocess
import sys
import tarfile
from datetime import datetime, timezone
from pathlib import Path
from typing import Any

USER = 65532
DATA_DIR = "var/lib/quorate"
SECOND = 10**9
MANIFEST = "application/vnd.docker.distribution.manifest.v2+json"
LIST = "application/vnd.docker.distribution.manifest.list.v2+json"
ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}
ACCOUNTS = {
    "etc/passwd": f"root:x:0:0::/:/\nquorate:x:{USER}:{USER}::/{DATA_DIR}:/\n",
    "etc/group": f"root:x:0:\nquorate:x:{USER}:\n",
    "etc/nsswitch.conf": "hosts: files dns\n",
}
# `docker run -p 7101:7101` works from the host with these. Nodes of a cluster have other addresses: see compose.yaml.
CONFIG = {
    "User": f"{USER}:{USER}",
    "ExposedPorts": {"7101/tcp": {}, "7301/tcp": {}},
    "Env": [
        "PATH=/usr/bin",
        f"QUORATE_DATA_DIR=/{DATA_DIR}",
        "QUORATE_LISTEN=0.0.0.0:7101",
        "QUORATE_ADVERTISE=localhost:7101",
        "QUORATE_HTTP_LISTEN=0.0.0.0:7301",
    ],
    "Entrypoint": ["quorate-node"],
    "WorkingDir": "/",
    "StopSignal": "SIGTERM",
    "Healthcheck": {
        "Test": ["CMD", "quorate-node", "ready"],
        "Interval": 10 * SECOND,
        "Timeout": 10 * SECOND,
        "StartPeriod": 30 * SECOND,
        "Retries": 3,
    },
}


def authorities() -> bytes:
    """Mozilla's CA certificates. The bundle in /etc/ssl would include the private CAs of the build machine."""
    paths = sorted(Path("/usr/share/ca-certificates/mozilla").glob("*.crt"))
    if not paths:
        sys.exit("cannot build the image: this machine has no public CA certificates; install the package ca-certificates")
    return b"".join(path.read_bytes().rstrip() + b"\n" for path in paths)


def libraries(programs: list[Path], machine: str) -> dict[str, bytes]:
    """The loader and the shared libraries of the programs, by their paths in the image."""
    ldd = ["ldd"] if machine == os.uname().machine else [f"qemu-{machine}-static", "-E", "LD_TRACE_LOADED_OBJECTS=1"]
    listed = "".join(subprocess.check_output([*ldd, program], text=True) for program in programs)
    # A library is listed as `NAME => PATH`, and the loader by its path, which it must keep.
    sources = {name or path: Path(path) for name, path in re.findall(r"(?:(\S+) => )?(/\S+) \(", listed)}
    # The image has no ld.so.cache, so its loader does not search other directories, such as that of a separately installed GCC.
    directory = sources["libc.so.6"].parent
    return {str(directory / name).lstrip("/"): source.read_bytes() for name, source in sources.items()}


def files(tree: Path) -> dict[str, bytes]:
    """All files of the image by their paths, and their contents."""
    programs = [tree / "bin" / name for name in ("quorate", "quorate-node")]
    found = {f"usr/bin/{program.name}": program.read_bytes() for program in programs}
    found |= libraries(programs, tree.name)
    found["etc/ssl/certs/ca-certificates.crt"] = authorities()
    licences = {name: tree / "share/doc/quorate" / name for name in ("LICENSE", "licences.txt")}
    licences["glibc.txt"] = Path("/usr/share/doc/libc6/copyright")
    licences["ca-certificates.txt"] = Path("/usr/share/doc/ca-certificates/copyright")
    found |= {f"usr/share/doc/quorate/{name}": path.read_bytes() for name, path in licences.items()}
    return found | {path: text.encode() for path, text in ACCOUNTS.items()}


def pack(contents: dict[str, bytes], time: int, directories: dict[str, tuple[int, int]] | None = None) -> bytes:
    """A tar archive of these files, and of directories with their modes and owners."""
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as archive:
        for path, (mode, owner) in (directories or {}).items():
            info = tarfile.TarInfo(path)
            info.type, info.mode, info.mtime, info.uid, info.gid = tarfile.DIRTYPE, mode, time, owner, owner
            archive.addfile(info)
        for path, content in sorted(contents.items()):
            info = tarfile.TarInfo(path)
            is_program = "/bin/" in path or ".so" in path
            info.size, info.mode, info.mtime = len(content), 0o755 if is_program else 0o644, time
            archive.addfile(info, io.BytesIO(content))
    return packed.getvalue()


def image(trees: Path, version: str, time: int) -> dict[str, bytes]:
    """The files of the archive, by path."""
    created = datetime.fromtimestamp(time, timezone.utc).isoformat()
    labels = {"org.opencontainers.image.version": version, "org.opencontainers.image.licenses": "Apache-2.0"}
    blobs: dict[str, bytes] = {}

    def blob(kind: str, content: bytes) -> dict[str, Any]:
        digest = hashlib.sha256(content).hexdigest()
        blobs[f"blobs/sha256/{digest}"] = content
        return {"mediaType": kind, "digest": f"sha256:{digest}", "size": len(content)}

    def text(value: Any) -> bytes:
        return json.dumps(value, sort_keys=True).encode()

    manifests: list[dict[str, Any]] = []
    # For Docker's classic image store, in which a tag has one architecture.
    classic: list[dict[str, Any]] = []
    for machine, architecture in ARCHITECTURES.items():
        if not (trees / machine).is_dir():
            continue
        layer = pack(files(trees / machine), time, {"tmp": (0o1777, 0), DATA_DIR: (0o750, USER)})
        system = {"architecture": architecture, "os": "linux"}
        config = system | {
            "created": created,
            "config": CONFIG | {"Labels": labels},
            "rootfs": {"type": "layers", "diff_ids": ["sha256:" + hashlib.sha256(layer).hexdigest()]},
            "history": [{"created": created, "created_by": "packaging/image.py"}],
        }
        of_layer = blob("application/vnd.docker.image.rootfs.diff.tar.gzip", gzip.compress(layer, mtime=0))
        of_config = blob("application/vnd.docker.container.image.v1+json", text(config))
        manifest = {"schemaVersion": 2, "mediaType": MANIFEST, "config": of_config, "layers": [of_layer]}
        manifests.append(blob(MANIFEST, text(manifest)) | {"platform": system})
        config_path, layer_path = (f"blobs/sha256/{of['digest'][7:]}" for of in (of_config, of_layer))
        tag = f"quorate:{version}-{architecture}" if classic else f"quorate:{version}"
        classic.append({"Config": config_path, "RepoTags": [tag], "Layers": [layer_path]})

    of_list = blob(LIST, text({"schemaVersion": 2, "mediaType": LIST, "manifests": manifests}))
    name = {"org.opencontainers.image.ref.name": version, "io.containerd.image.name": f"docker.io/library/quorate:{version}"}
    return blobs | {
        "oci-layout": text({"imageLayoutVersion": "1.0.0"}),
        "index.json": text({"schemaVersion": 2, "manifests": [of_list | {"annotations": name}]}),
        "manifest.json": text(classic),
    }


def main() -> None:
    """Writes the archive."""
    if len(sys.argv) != 4:
        sys.exit(__doc__)
    trees, version, archive = sys.argv[1:]
    time = int(os.environ.get("SOURCE_DATE_EPOCH", "0"))
    Path(archive).write_bytes(pack(image(Path(trees), version, time), time))


if __name__ == "__main__":
    main()
