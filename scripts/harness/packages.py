"""Fetches each Kafka client once, with its own package manager, into the cache directory `kept`."""

import hashlib
import importlib
import os
import re
import shutil
import sys
import tempfile
from pathlib import Path
from typing import Any, NamedTuple

from . import processes

# The manifests of the client tests pin the versions, so that the benchmarks measure the clients that are tested.
CLIENTS = Path(__file__).resolve().parents[2] / "node/tests/clients"
IN_CI = os.environ.get("CI") == "true"
# In CI, a registry that hangs must not hold up the other tests. An installation beside a build can take minutes.
FETCH_SECONDS = 300 if IN_CI else 900


class Missing(Exception):
    """A client, or the program that fetches it, is not available."""


class Script(NamedTuple):
    command: list[str]
    # The environment variables with which the script finds its client library.
    variables: dict[str, str]


def prepare(folder: Path, kept: Path, script: str = "client") -> Script:
    """Fetches the client of `folder`, and returns one of its scripts. Go has one program for all scripts."""
    if (folder / "requirements.txt").exists():
        packages = fetch(folder / "requirements.txt", kept, [
            sys.executable, "-m", "pip", "install", "--quiet", "--disable-pip-version-check", "--root-user-action=ignore",
            "--target", "packages", "--requirement", "requirements.txt"])
        return Script([sys.executable, str(folder / f"{script}.py")], {"PYTHONPATH": str(packages / "packages")})
    if (folder / "package.json").exists():
        packages = fetch(folder / "package.json", kept, ["npm", "install", "--loglevel=error", "--no-package-lock"])
        return Script(["node", str(folder / f"{script}.js")], {"NODE_PATH": str(packages / "node_modules")})
    if (folder / "pom.xml").exists():
        found = classes(folder, kept)
        if (folder / f"{script}.sh").exists():
            return Script(["bash", str(folder / f"{script}.sh")], {"CLASSES": found})
        return Script(["java", "-cp", found, str(folder / f"{script.title()}.java")], {})
    if (folder / "go.mod").exists():
        program = kept / folder.name
        go(["build", "-o", str(program), "."], folder, kept)
        return Script([str(program)], {})
    if not shutil.which(folder.name):
        raise Missing(f"{folder.name} is not installed: apt-get install {folder.name}")
    return Script(["bash", str(folder / f"{script}.sh")], {})


def librdkafka(kept: Path) -> Any:
    """Imports the module `confluent_kafka`, with its submodule `admin`."""
    sys.path.append(prepare(CLIENTS / "confluent-kafka", kept).variables["PYTHONPATH"])
    importlib.import_module("confluent_kafka.admin")
    return importlib.import_module("confluent_kafka")


def go(arguments: list[str], folder: Path, kept: Path) -> None:
    """Runs `go` with its caches in `kept`."""
    caches = {"GOMODCACHE": str(kept / "go" / "modules"), "GOCACHE": str(kept / "go" / "build"), "GOFLAGS": "-modcacherw"}
    run(["go", *arguments], folder, caches)


def classes(folder: Path, kept: Path) -> str:
    """Returns the class path with the dependencies in the folder's pom.xml."""
    packages = fetch(folder / "pom.xml", kept, [
        "mvn", "--quiet", "--batch-mode", "dependency:copy-dependencies", "-DoutputDirectory=packages"])
    return str(packages / "packages" / "*")


def fetch(manifest: Path, kept: Path, command: list[str]) -> Path:
    """Runs the command beside a copy of the manifest, unless that was done before. Returns that directory."""
    # Python packages are specific to the version of the interpreter.
    version = hashlib.sha256(manifest.read_bytes() + sys.version.encode()).hexdigest()[:8]
    packages = kept / f"{manifest.parent.name}-{version}"
    if not packages.exists():
        unfinished = Path(f"{packages}.unfinished")
        shutil.rmtree(unfinished, ignore_errors=True)
        unfinished.mkdir(parents=True)
        shutil.copy(manifest, unfinished)
        run(command, unfinished, {})
        unfinished.rename(packages)
    return packages


def run(command: list[str], directory: Path, environment: dict[str, str]) -> None:
    with tempfile.TemporaryFile("w+", errors="replace") as output:
        try:
            environment = {**os.environ, **environment}
            code = processes.run(command, FETCH_SECONDS, cwd=directory, env=environment, stdout=output, stderr=output)
        except FileNotFoundError:
            raise Missing(f"{command[0]} is not installed") from None
        if code is None:
            raise Missing(f"{command[0]} has not fetched the client after {FETCH_SECONDS} s")
        if code != 0:
            output.seek(0)
            lines = output.read().strip().splitlines() or ["no reason given"]
            named = [line for line in lines if re.match(r"(\[error\]|error:|npm error) *\S", line, re.IGNORECASE)]
            raise Missing(f"{Path(command[0]).name} cannot fetch the client: {(named or lines[-1:])[0]}")
