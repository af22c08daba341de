#!/usr/bin/env python3
"""Does to the pods of the chart what Kubernetes would: starts them, replaces one after the other under load, and loses a volume.

    packaging/pods_check.py IMAGE_ARCHIVE closed|open

Variables, volumes, secrets and probes are those that helm renders.
"""

import base64
import json
import sys
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import yaml

from chart_check import environment, template
from containers import WITHIN, Container, Host, Ran, curl, said, sh, until

SERVICE = "quorate.log.svc"
OWNER = ("quorate", "--server", "unix:/var/lib/quorate/admin.sock")


class Release:
    """An installed chart, and a client of it."""

    def __init__(self, host: Host, access: str) -> None:
        self.host, self.is_closed = host, access == "closed"
        self.login: dict[str, str] = {}
        objects = {found["kind"]: found for found in yaml.safe_load_all(said(template("quorate", [f"access={access}"]))) if found}
        self.set = objects["StatefulSet"]["spec"]
        self.pod = self.set["template"]["spec"]
        self.group = self.pod["securityContext"]["fsGroup"]
        for volume in self.pod.get("volumes", []):
            (host.work / volume["name"]).mkdir()
        if self.is_closed:
            self.put_secret("cluster", base64.b64decode(objects["Secret"]["data"]["secret"]).decode())
        self.pods = [self.create(number) for number in range(self.set["replicas"])]

    def put_secret(self, volume: str, text: str) -> None:
        """Shows a secret to all pods."""
        directory = self.host.work / volume
        (directory / "new").write_text(text, "utf-8")
        sh(f"cd {directory}; chgrp {self.group} new; chmod 440 new; mv new secret")

    def format(self, number: int) -> Path:
        """Gives a pod a new file system: it belongs to root, and the group of the pod may write."""
        volume = self.host.work / f"data-{number}"
        sh(f"mkdir -p {volume}; cd {volume}; find . -mindepth 1 -delete; mkdir lost+found; chgrp -R {self.group} .; chmod -R 2775 .")
        return volume

    def create(self, number: int) -> Container:
        """A pod. The Service leads to the first one."""
        name, mounts = f"quorate-{number}", self.pod["containers"][0]["volumeMounts"]
        volumes = {each["mountPath"]: self.format(number) if each["name"] == "data" else self.host.work / each["name"] for each in mounts}
        names = [f"{name}.{self.set['serviceName']}.log.svc", *([] if number else [SERVICE, "quorate"])]
        return Container(self.host, names, environment(self.pod, name), volumes)

    def probe(self, pod: Container, probe: str) -> Ran:
        """Asks a pod as one of its probes does."""
        return curl(f"http://{pod.name}:7301{self.pod['containers'][0][probe]['httpGet']['path']}")

    def wait(self, pod: Container, probe: str) -> None:
        """Waits until a probe succeeds."""
        until(lambda: self.probe(pod, probe))

    def quorate(self, *arguments: str | Path, text: str = "") -> Ran:
        """Runs the command line as the administrator."""
        return self.host.quorate(*arguments, text=text, variables=self.login)


def install(release: Release) -> None:
    """The pods form a cluster, which clients reach by the names of its Service."""
    for pod in release.pods:
        pod.start()
        release.wait(pod, "startupProbe")
    for pod in release.pods:
        release.wait(pod, "readinessProbe")
    scheme, trust, login = "http", [], []
    if release.is_closed:
        created = json.loads(said(release.pods[0].run(*OWNER, "user", "create", "anna", "--admin", "--output", "json")))
        release.login = {"QUORATE_TOKEN": f"anna:{created['password']}"}
        authority = release.host.work / "ca.pem"
        authority.write_text(said(release.pods[0].run(*OWNER, "tls", "ca")), "utf-8")
        scheme, trust, login = "https", ["--ca", authority], ["--cacert", authority, "--user", release.login["QUORATE_TOKEN"]]
    for name in (SERVICE, "quorate"):
        said(curl(*login, f"{scheme}://{name}:7301/v1/topics"))
    said(release.quorate("context", "add", "pods", f"{SERVICE}:7101,{release.pods[1].name}:7101", *trust))
    until(lambda: release.quorate("cluster", "health"))
    said(release.quorate("topic", "create", "orders", "--partitions", "6"))


def check_records(release: Release, count: int) -> None:
    """Fails unless the topic holds each number below `count` once, and nothing else."""
    found = Counter(map(int, said(release.quorate("consume", "orders")).split()))
    expected = Counter(range(count))
    if found != expected:
        sys.exit(f"of {count} acknowledged records {(expected - found).total()} are lost, and {(found - expected).total()} are too many")


def roll(release: Release) -> int:
    """Restarts each pod once the last one is ready, while numbers are appended. No append may fail or be lost. Returns how many there are."""
    done = threading.Event()

    def load() -> tuple[int, float]:
        count, longest = 0, 0.0
        while not done.is_set():
            began, lines = time.monotonic(), "".join(f"{number}:{number}\n" for number in range(count, count + 100))
            appended = release.quorate("produce", "orders", "--key-separator", ":", text=lines)
            if appended.returncode != 0:
                raise RuntimeError(f"an append was refused for good after {time.monotonic() - began:.1f} s: {appended.stderr}")
            count, longest = count + 100, max(longest, time.monotonic() - began)
        return count, longest

    with ThreadPoolExecutor() as pool:
        loading = pool.submit(load)
        try:
            for pod in reversed(release.pods):
                pod.stop()
                pod.start()
                release.wait(pod, "readinessProbe")
        finally:
            done.set()
        count, longest = loading.result()
    if count == 0:
        sys.exit("nothing was appended while the pods were replaced")
    check_records(release, count)
    print(f"all pods were replaced while {count} records were appended: none was refused or lost; the longest wait was {longest:.1f} s")
    return count


def lose_volume(release: Release, number: int) -> None:
    """A pod comes back empty at its old address. It is not ready before the command that the alert names has made the cluster whole."""
    pod, other = release.pods[number], release.pods[number - 1]
    nodes = json.loads(said(release.quorate("node", "list", "--output", "json")))
    old = next(node["id"] for node in nodes if node["client_address"].startswith(pod.name))
    pod.stop()
    release.format(number)
    pod.start()
    if release.is_closed:
        assert pod.process.wait(WITHIN) != 0 and "quorate node invite" in pod.log.read_text("utf-8")
        release.put_secret("invitation", said(other.run(*OWNER, "node", "invite")))
        pod.start()
    deadline = time.monotonic() + WITHIN
    while f"quorate node remove {old} --dead" not in (answer := release.probe(pod, "readinessProbe")).stdout:
        if answer.returncode == 0 or time.monotonic() > deadline:
            sys.exit(f"pod {number} holds nothing, and should ask for the removal of node {old}: {answer.stdout}{answer.stderr}")
        time.sleep(0.2)
    # It is refused until the old node counts as down.
    until(lambda: release.quorate("node", "remove", str(old), "--dead"))
    release.wait(pod, "readinessProbe")
    until(lambda: release.quorate("cluster", "health"))
    print(f"pod {number} has lost its volume, and is ready in a healthy cluster only after `quorate node remove {old} --dead`")


def main() -> None:
    """Runs the check."""
    release = Release(Host(sys.argv[1]), sys.argv[2])
    install(release)
    count = roll(release)
    lose_volume(release, 0)
    # Now there is no majority without the new node.
    release.pods[2].process.kill()
    said(release.quorate("produce", "orders", text=str(count)))
    check_records(release, count + 1)
    print(f"{sys.argv[2]}: each record is there once")


if __name__ == "__main__":
    main()
