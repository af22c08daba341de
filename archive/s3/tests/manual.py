"""Runs the S3 settings and the `quorate-node` commands of docs/operations/backup.md on secure clusters. Only placeholders are replaced."""

import json
import os
import re
import shlex
import subprocess
from contextlib import ExitStack, contextmanager
from datetime import UTC, datetime
from pathlib import Path

from harness.checks import expect, wait_until
from harness.ports import HOST, free_ports
from harness.processes import output_of

MANUAL = (Path(__file__).resolve().parents[3] / "docs/operations/backup.md").read_text()
PASSWORD = "only for tests"


def settings(store):
    text = re.search(r"```toml\n(.*?)```", MANUAL, re.DOTALL)[1].replace("\n# ", "\n")
    text = text.replace("/etc/quorate/s3-credentials", str(store.credentials)).replace("/etc/quorate/minio-ca.pem", str(store.ca))
    return text.replace("https://minio.internal:9000", store.settings()["endpoint"])


@contextmanager
def cluster(command, work, environment):
    """Starts three nodes with a command, and yields a function that runs the CLI as the user anna."""
    work.mkdir()
    base, environment = free_ports(), environment | {"HOME": str(work), "XDG_CONFIG_HOME": str(work)}

    def quorate(line, text=""):
        return output_of("quorate", *line.split(), env=environment, input=text)

    secret, socket = work / "secret", f"--server unix:{work}/0/admin.sock"
    secret.touch(0o600)
    secret.write_text(quorate("tls secret"))
    seeds = ",".join(f"{HOST}:{base + 100 + node}" for node in range(3))
    with ExitStack() as nodes:
        for node, port in enumerate(range(base, base + 3)):
            listeners = f"--listen {HOST}:{port} --peer-listen {HOST}:{port + 100} --http-listen {HOST}:{port + 200}"
            flags = f"{seeds} {listeners} --data-dir {work}/{node} --cluster-secret-file {secret}"
            log = nodes.enter_context((work / f"{node}.log").open("w"))
            words = shlex.split(command.replace("…", flags), comments=True)
            nodes.callback(nodes.enter_context(subprocess.Popen(words, env=environment, stdout=log, stderr=log)).kill)
        health = ["quorate", *socket.split(), "cluster", "health"]
        wait_until("the cluster is healthy", lambda: subprocess.run(health, env=environment, capture_output=True).returncode == 0, 120)
        if "--restore-from" not in command:
            quorate(f"{socket} user create anna --admin --password-stdin", PASSWORD)
        (work / "ca.pem").write_text(quorate(f"{socket} tls ca"))
        quorate(f"context add prod {HOST}:{base} --login anna --ca {work}/ca.pem --secret-stdin", PASSWORD)
        yield quorate


def restore_clusters(programs, store, work):
    config, points = work / "quorate.toml", []
    config.write_text(settings(store))
    environment = {"PATH": f"{programs}:{os.environ['PATH']}"}
    with cluster(f"quorate-node --config {config} --seeds …", work / "lost", environment) as quorate:
        quorate("archive enable")
        quorate("topic create orders")
        for value in "abc":
            quorate("produce orders", value)
            points.append(json.loads(quorate("archive now --output json"))["point"])
    time = datetime.fromtimestamp(points[1]["time_ms"] / 1e3, UTC).isoformat(timespec="milliseconds")
    dry_run, *commands = (f"quorate-node --config {config} {flags}" for flags in re.findall(r"(?m)^\$ quorate-node (.*)", MANUAL))
    expect("topic orders, end offsets: 3" in output_of(*shlex.split(dry_run), env=environment), "the dry run has another result")
    for command, values in zip(commands, ("abc", "ab", "a"), strict=True):
        with cluster(re.sub(r"@\S+", f"@{time}", command.replace("HASH", points[0]["hash"])), work / values, environment) as quorate:
            expect(quorate("consume orders").split() == list(values), f"{command} has restored other records")
