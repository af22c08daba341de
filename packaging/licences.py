#!/usr/bin/env python3
"""Prints the licences of all that quorate and quorate-node contain: crates, the C and C++ code in them, and the C++ library.

    packaging/licences.py x86_64|aarch64
"""

import json
import os
import re
import subprocess
import sys
from pathlib import Path
from typing import Any

PROGRAMS = ("quorate-cli", "quorate-node")
# A crate may bring code of others in a directory of its own, such as RocksDB.
DEPTH_MAX = 2
NAMES = re.compile(r"(un)?licen[cs]e|copying|notice", re.IGNORECASE)
CXX_LIBRARY = Path("/usr/share/doc/gcc-12-base/copyright")


def linked(arch: str) -> list[dict[str, Any]]:
    """The packages of others that the programs link, sorted."""
    command = [os.environ.get("CARGO", "cargo"), "metadata", "--format-version=1", "--locked"]
    command.append(f"--filter-platform={arch}-unknown-linux-gnu")
    metadata = json.loads(subprocess.run(command, check=True, stdout=subprocess.PIPE).stdout)
    packages = {package["id"]: package for package in metadata["packages"]}
    nodes = {node["id"]: node for node in metadata["resolve"]["nodes"]}
    waiting = [id for id, package in packages.items() if package["name"] in PROGRAMS]
    seen: set[str] = set()
    while waiting:
        id = waiting.pop()
        if id in seen:
            continue
        seen.add(id)
        deps = nodes[id]["deps"]
        waiting += [dep["pkg"] for dep in deps if any(kind["kind"] is None for kind in dep["dep_kinds"])]
    ours = set(metadata["workspace_members"])
    return sorted((packages[id] for id in seen - ours), key=lambda package: (package["name"], package["version"]))


def texts(root: Path) -> list[str]:
    """The licence files of a crate."""
    found = [
        path
        for path in root.rglob("*")
        if NAMES.match(path.name) and path.is_file() and len(path.relative_to(root).parts) <= DEPTH_MAX
    ]
    return [path.read_text(encoding="utf-8", errors="replace").strip() for path in sorted(found)]


def main() -> None:
    """Prints each text once, under the names of the crates that have it."""
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    by_text: dict[str, list[str]] = {}
    for package in linked(sys.argv[1]):
        title = f"{package['name']} {package['version']} ({package['license'] or 'see below'})"
        for text in texts(Path(package["manifest_path"]).parent) or [f"{package['repository']} has the text."]:
            by_text.setdefault(text, []).append(title)
    if not CXX_LIBRARY.exists():
        sys.exit(f"{CXX_LIBRARY} is missing, which has the licence of the C++ library: build on Debian 12")
    by_text[CXX_LIBRARY.read_text(encoding="utf-8").strip()] = ["libstdc++ (GPL-3.0 with GCC Runtime Library Exception)"]
    print("Quorate is under the Apache License 2.0. Its programs contain the following.")
    for text, titles in by_text.items():
        print("\n" + "=" * 100 + "\n" + "\n".join(titles) + "\n\n" + text)


if __name__ == "__main__":
    main()
