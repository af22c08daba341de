"""Fetches each client once, by its ordinary package manager, into a folder under the target directory."""

import hashlib
import os
import re
import shutil
import sys
import tempfile
from pathlib import Path

import processes

IN_CI = os.environ.get("CI") == "true"
# In CI, a registry that hangs must not hold up the other tests. An installation beside a build can take minutes.
FETCH_SECONDS = 300 if IN_CI else 900


class Missing(Exception):
    """The client, or the program that fetches it, is not to be had."""


def prepare(folder, kept, script="client"):
    """The command that runs the script in `folder`, and the variables it needs to find its client. Go has one program for all scripts."""
    if (folder / "requirements.txt").exists():
        packages = fetch(folder / "requirements.txt", kept, [
            sys.executable, "-m", "pip", "install", "--quiet", "--disable-pip-version-check", "--root-user-action=ignore",
            "--target", "packages", "--requirement", "requirements.txt"])
        return [sys.executable, str(folder / f"{script}.py")], {"PYTHONPATH": str(packages / "packages")}
    if (folder / "package.json").exists():
        packages = fetch(folder / "package.json", kept, ["npm", "install", "--loglevel=error", "--no-package-lock"])
        return ["node", str(folder / f"{script}.js")], {"NODE_PATH": str(packages / "node_modules")}
    if (folder / "pom.xml").exists():
        found = classes(folder, kept)
        if (folder / f"{script}.sh").exists():
            return ["bash", str(folder / f"{script}.sh")], {"CLASSES": found}
        return ["java", "-cp", found, str(folder / f"{script.title()}.java")], {}
    if (folder / "go.mod").exists():
        program = kept / folder.name
        go(["build", "-o", str(program), "."], folder, kept)
        return [str(program)], {}
    if not shutil.which(folder.name):
        raise Missing(f"{folder.name} is not installed: apt-get install {folder.name}")
    return ["bash", str(folder / f"{script}.sh")], {}


def go(arguments, folder, kept):
    """Go compiles and downloads only what is new."""
    caches = {"GOMODCACHE": str(kept / "go" / "modules"), "GOCACHE": str(kept / "go" / "build"), "GOFLAGS": "-modcacherw"}
    run(["go", *arguments], folder, caches)


def classes(folder, kept):
    """The class path with what the folder's pom.xml names."""
    packages = fetch(folder / "pom.xml", kept, [
        "mvn", "--quiet", "--batch-mode", "dependency:copy-dependencies", "-DoutputDirectory=packages"])
    return str(packages / "packages" / "*")


def fetch(manifest, kept, command):
    """Runs the command beside a copy of the manifest, unless that was done before."""
    # Packages of Python fit one version of it.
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


def run(command, directory, environment):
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
