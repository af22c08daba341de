"""Runs rustdoc on the crates of the workspace in the current directory, and resolves references between their JSON documents."""

import json
import os
import subprocess
import sys
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

Json = Any

# The version of rustdoc's unstable JSON format that these scripts were written for.
FORMAT_VERSION = 61
# With the CLI, dependencies get the same features as in `make verify`, whose artifacts cargo then reuses.
SELECTION = ["--package=quorate-cli", "--package=quorate-node", "--package=quorate-cookbook"]


def tagged(value: Json) -> tuple[str, Json]:
    """Returns the name and the content of a serialized enum variant."""
    return (value, None) if isinstance(value, str) else next(iter(value.items()))


def run(command: list[str], environment: dict[str, str] | None = None) -> str:
    result = subprocess.run(command, env=os.environ | (environment or {}), stdout=subprocess.PIPE, text=True)
    if result.returncode:
        sys.exit(f"{' '.join(command[:2])} failed")
    return result.stdout


@dataclass(frozen=True)
class Item:
    """An item in the document of the crate that defines it."""

    crate: str
    id: int
    document: Json = field(compare=False, repr=False)

    def __getitem__(self, key: str) -> Json:
        return self.document["index"][str(self.id)][key]

    @property
    def kind(self) -> str:
        return tagged(self["inner"])[0]

    @property
    def inner(self) -> Json:
        return tagged(self["inner"])[1]

    def children(self, ids: list[int | None]) -> list[Item]:
        """Returns the items with these IDs, without the private and hidden ones."""
        return [Item(self.crate, id, self.document) for id in ids if id is not None and str(id) in self.document["index"]]


class Workspace:
    """The library crates of a workspace. Each is documented on first use."""

    def __init__(self) -> None:
        cargo = os.environ.get("CARGO", "cargo")
        metadata = json.loads(run([cargo, "metadata", "--locked", "--format-version=1", "--filter-platform=host-tuple"]))
        output = run([cargo, "check", "--locked", "--lib", "--message-format=json-render-diagnostics", *SELECTION])
        messages = [json.loads(line) for line in output.splitlines()]
        libraries = [m for m in messages if m["reason"] == "compiler-artifact" and m["target"]["kind"] != ["custom-build"]]
        # A crate that macros also use has a second artifact, with code. The one that is only checked takes precedence.
        libraries.sort(key=lambda library: library["filenames"][0].endswith(".rmeta"))
        self.artifacts = {library["package_id"]: library for library in libraries}
        self.directories = sorted({Path(file).parent for library in libraries for file in library["filenames"]})
        self.variables = {m["package_id"]: dict(m["env"]) for m in messages if m["reason"] == "build-script-executed"}
        self.dependencies = {node["id"]: node["deps"] for node in metadata["resolve"]["nodes"]}
        members = [package for package in metadata["packages"] if package["source"] is None and package["id"] in self.artifacts]
        self.packages = {self.artifacts[package["id"]]["target"]["name"]: package for package in members}
        self.output = Path(metadata["target_directory"]) / "api"
        self.documents: dict[str, Json] = {}

    def root(self, crate: str) -> Item:
        if crate not in self.documents:
            self.documents[crate] = self._document(crate)
        return Item(crate, self.documents[crate]["root"], self.documents[crate])

    def resolve(self, source: Item, id: int) -> Item | None:
        """Returns the item that `source` refers to, unless it is hidden or outside the workspace."""
        summary = source.document["paths"].get(str(id))
        if summary is None or summary["crate_id"] == 0:
            return next(iter(source.children([id])), None)
        if summary["path"][0] not in self.packages:
            return None
        root = self.root(summary["path"][0])
        ids = (int(id) for id, other in root.document["paths"].items() if other == summary | {"crate_id": 0})
        return next(iter(root.children(list(ids))), None)

    def _document(self, crate: str) -> Json:
        # Not through cargo: RUSTC_BOOTSTRAP in its environment reruns build scripts, and so recompiles most dependencies.
        package = self.packages[crate]
        artifact = self.artifacts[package["id"]]
        command = [os.environ.get("RUSTDOC", "rustdoc"), artifact["target"]["src_path"], f"--crate-name={crate}", "--crate-type=lib"]
        command += [f"--edition={package['edition']}", "--cap-lints=allow", "-Zunstable-options", "--output-format=json"]
        command += [f"--out-dir={self.output}", *(f"-Ldependency={directory}" for directory in self.directories)]
        command += [f'--cfg=feature="{feature}"' for feature in artifact["features"]]
        for dependency in self.dependencies[package["id"]]:
            if dependency["pkg"] in self.artifacts:
                command.append(f"--extern={dependency['name']}={self.artifacts[dependency['pkg']]['filenames'][0]}")
        variables = {"CARGO_PKG_VERSION": package["version"], "CARGO_MANIFEST_DIR": str(Path(package["manifest_path"]).parent)}
        run(command, variables | self.variables.get(package["id"], {}) | {"RUSTC_BOOTSTRAP": "1"})
        document = json.loads((self.output / f"{crate}.json").read_bytes())
        if document["format_version"] != FORMAT_VERSION:
            print(f"warning: rustdoc wrote format {document['format_version']}, not {FORMAT_VERSION}", file=sys.stderr)
        return document
