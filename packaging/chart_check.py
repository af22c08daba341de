#!/usr/bin/env python3
"""Renders the chart for several sets of values and checks what comes out.

    packaging/chart_check.py [QUORATE_NODE]

All objects must fit the schemas of several versions of Kubernetes. With the path of the program, a node must accept the environment of
each pod. Needs `helm`, and kubernetes-validate of PyPI.
"""

import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import Any

import kubernetes_validate
import yaml

CHART = Path(__file__).parent / "helm/quorate"
VERSIONS = ("1.34", "1.35", "1.36", "1.37")
# Names of releases, and what is set.
RENDERED = {
    "quorate": [],
    "open": ["access=open", "settings.tls\\.names=log.example.com"],
    "one": ["replicas=1", "seeds=1", "storage.className=fast"],
    "more": ["replicas=7", "rack=cellar", "settings.log\\.writer_threads=4", "settings.kafka\\.create_topics=true"],
    "outside": ["outside.domain=kafka.example.com", "outside.annotations.host=POD.kafka.example.com"],
    "ipv6": ["ipFamily=IPv6", "outside.domain=kafka.example.com", "settings.listen=[::1]:7101", "settings.rack=cellar"],
    "mounted": ["access=open", "extraVolumes[0].name=tls,extraVolumes[0].secret.secretName=tls", "extraVolumeMounts[0].name=tls,extraVolumeMounts[0].mountPath=/tls"],
    "monitored": ["monitor.enabled=true", "monitor.endpoint.scheme=https", "priorityClassName=high", "nodeSelector.disk=ssd"],
}
REFUSED = {"replicas=2": "wait for the others forever", "seeds=1": "a second cluster", "acess=open": "acess", "access=closd": "access"}
# What is set for a release that has five pods, and why that is refused; None if it is not.
SCALED = {
    "replicas=3": "confirmScaleDown=3",
    "replicas=3,confirmScaleDown=true": "confirmScaleDown",
    "replicas=3,confirmScaleDown=4": "confirmScaleDown=3",
    "replicas=3,confirmScaleDown=3": None,
    "replicas=5,confirmScaleDown=5": None,
    "replicas=7,confirmScaleDown=5": "confirmScaleDown=0",
    "replicas=7": None,
}


def template(release: str, values: list[str], chart: Path = CHART) -> subprocess.CompletedProcess[str]:
    """What helm renders."""
    command = ["helm", "template", release, str(chart), "--namespace", "log"]
    return subprocess.run(command + [f"--set={value}" for value in values], capture_output=True, text=True, check=False)


def environment(pod: dict[str, Any], name: str) -> dict[str, str]:
    """The variables of a pod as Kubernetes sets them."""
    known: dict[str, str] = {}
    for variable in pod["containers"][0]["env"]:
        value = variable.get("value", name if variable["name"] == "POD_NAME" else "")
        known[variable["name"]] = re.sub(r"\$\((\w+)\)", lambda found: known[found[1]], value)
    return known


def check(release: str, values: list[str], node: str | None) -> None:
    """Checks the objects of one release."""
    rendered = template(release, values)
    if rendered.returncode != 0:
        sys.exit(f"{release}: {rendered.stderr}")
    objects = [found for found in yaml.safe_load_all(rendered.stdout) if found]
    for found in objects:
        # The operator of Prometheus has a schema of its own.
        for version in VERSIONS if found["kind"] != "PodMonitor" else ():
            kubernetes_validate.validate(found, version, strict=True)
    pods = next(found for found in objects if found["kind"] == "StatefulSet")["spec"]["template"]["spec"]
    names = [variable["name"] for variable in pods["containers"][0]["env"]]
    volumes = {"data"} | {volume["name"] for volume in pods.get("volumes", [])}
    if len(names) != len(set(names)) or volumes != {mount["name"] for mount in pods["containers"][0]["volumeMounts"]}:
        sys.exit(f"{release}: a variable is set twice, or volumes and mounts differ: {pods}")
    if ("0.0.0.0" in rendered.stdout) == ("ipFamily=IPv6" in values):
        sys.exit(f"{release}: the nodes listen on the wrong IP family")
    if node:
        variables = environment(pods, f"{release}-0") | {"QUORATE_SERVICE_HOST": "10.0.0.7"}
        shown = subprocess.run([node, "config", "show"], env=variables, capture_output=True, text=True, check=False)
        own = variables["QUORATE_PEER_ADVERTISE"]
        if shown.returncode != 0 or own not in variables["QUORATE_SEEDS"].split(","):
            sys.exit(f"{release}: the first pod would not form the cluster: {shown.stderr}")
    print(f"{release}: {len(objects)} objects")


def changed(name: str, change: Callable[[str], str], values: list[str]) -> subprocess.CompletedProcess[str]:
    """What helm renders after a change to one template, which stands in for what only a cluster would show."""
    with tempfile.TemporaryDirectory() as work:
        chart = shutil.copytree(CHART, Path(work) / "quorate")
        original = chart / "templates" / name
        text = change(original.read_text("utf-8"))
        original.unlink()
        original.with_name("changed.yaml" if name == "NOTES.txt" else original.name).write_text(text, "utf-8")
        return template("quorate", values, chart)


def with_set(text: str) -> str:
    """The template where a StatefulSet has five pods."""
    return text.replace('lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name', 'dict "spec" (dict "replicas" 5)')


def without_set(text: str) -> str:
    """The template after `kubectl delete statefulset --cascade=orphan`: five pods are left, an invitation, and pods of others."""
    labels = {"app.kubernetes.io/instance": "quorate"}
    pods = [{"name": f"quorate-{index}", "labels": labels} for index in range(5)]
    pods += [{"name": "quorate-8"}, {"name": "quorate-client-9", "labels": labels}]
    found = json.dumps({"items": [{"metadata": pod} for pod in pods]})
    text = text.replace(".Release.IsUpgrade", "true").replace('lookup "v1" "Pod" .Release.Namespace ""', f"fromJson `{found}`")
    return text.replace('lookup "v1" "Secret" .Release.Namespace', "print")


def check_scaling() -> None:
    """Fewer pods need a confirmation, which holds for one change."""
    for state in (with_set, without_set):
        for values, reason in SCALED.items():
            ran = changed("statefulset.yaml", state, [values])
            if (ran.returncode == 0) != (reason is None) or (reason or "") not in ran.stderr:
                wanted = f"refused with {reason!r}" if reason else "accepted"
                sys.exit(f"with five pods ({state.__name__}), {values} should be {wanted}: {ran.stderr}")
    print(f"scaling: {len(SCALED)} changes, with the StatefulSet and without")


def check_notes() -> None:
    """The notes help with a lost volume, whichever pod has lost it."""
    as_object = '{{- define "notes" }}%s{{ end }}\nnotes: {{ include "notes" . | toJson }}'
    for access in ("closed", "open"):
        ran = changed("NOTES.txt", lambda text: as_object % text, [f"access={access}"])
        notes = "".join(found.get("notes", "") for found in yaml.safe_load_all(ran.stdout) if found)
        if "quorate node remove OLD --dead" not in notes or re.search(r"exec quorate-\d.* node invite", notes):
            sys.exit(f"the notes do not help every pod that has lost its volume: {notes}{ran.stderr}")
    print("notes: they help with a lost volume")


def check_gitops() -> None:
    """With an existing secret, renderings are identical. A version with build metadata gives a valid label."""
    first, second = (template("quorate", ["existingSecret=own"]).stdout for _ in range(2))
    if first != second or "secretName: own" not in first:
        sys.exit(f"renderings with an existing secret differ, or do not use it: {first}")
    ran = changed("../Chart.yaml", lambda text: re.sub(r"(?m)^version: .*", "version: 0.1.0+abc", text), [])
    if 'helm.sh/chart: "quorate-0.1.0_abc"' not in ran.stdout:
        sys.exit(f"the version is not a valid label: {ran.stdout}{ran.stderr}")
    print("gitops: renderings are reproducible")


def check_monitor() -> None:
    """The alerts find the job of a release of any name, beside relabelings of the user."""
    rendered = template("events", ["monitor.enabled=true", "monitor.endpoint.relabelings[0].targetLabel=team"])
    monitor = next(found for found in yaml.safe_load_all(rendered.stdout) if found and found["kind"] == "PodMonitor")
    labels = {each["targetLabel"]: each.get("replacement") for each in monitor["spec"]["podMetricsEndpoints"][0]["relabelings"]}
    if labels != {"job": "quorate/log/events", "team": None}:
        sys.exit(f"the PodMonitor sets {labels}")
    print(f"monitor: the job is {labels['job']}")


def main() -> None:
    """Checks all of them."""
    node = os.path.abspath(sys.argv[1]) if len(sys.argv) > 1 else None
    for release, values in RENDERED.items():
        check(release, values, node)
    for value, reason in REFUSED.items():
        refused = template("quorate", [value])
        if refused.returncode == 0 or reason not in refused.stderr:
            sys.exit(f"{value} should be refused with {reason!r}: {refused.stderr}")
    check_scaling()
    check_gitops()
    check_notes()
    check_monitor()


if __name__ == "__main__":
    main()
