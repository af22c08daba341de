"""Programs that are more than a client: standalone Connect, Debezium for MariaDB, and Spring."""

import json
import os
import re
import shutil

import judge
import scripts
from clusters import Quorate
from harness import packages
from harness.ports import free_ports


def test_connect(folder, cluster, kept, work):
    """A worker reads a file into a topic, and the topic into another file."""
    sent = [f"line {number}: Größe → 大小" for number in range(2000)]
    (work / "source.txt").write_text("".join(f"{line}\n" for line in sent))
    topic = run(folder, cluster, kept, work, {})
    got = (work / "sink.txt").read_text().splitlines()
    judge.compare("in the first file", sorted(sent), "in the second one", sorted(got))
    if isinstance(cluster, Quorate):
        read = [record.split(" ", 4)[4] for record in cluster.records(topic)]
        judge.compare("in the file", sorted(sent), "read by quorate", sorted(read))
    return "a file into a topic, and into another file"


def test_debezium(folder, cluster, kept, work):
    """The changes of a MariaDB table arrive in order, also those made while the worker was stopped."""
    if not (shutil.which("mariadb-install-db") and shutil.which("mariadb")):
        install = "apt-get update -qq && apt-get install -y -qq --no-install-recommends mariadb-server-core mariadb-client-core"
        packages.run(["sh", "-c", install], work, {"DEBIAN_FRONTEND": "noninteractive"})
    run(folder, cluster, kept, work, {"DATABASE_PORT": str(free_ports())}, seconds=240)
    events = map(json.loads, (work / "debezium/changes.txt").read_text().splitlines())
    # Connect delivers at least once.
    got = list(dict.fromkeys(f"{event['op']} {event['after'] or event['before']}" for event in events))
    expected = [
        "r {'id': 1, 'item': 'cup'}",
        "r {'id': 2, 'item': 'pot'}",
        "u {'id': 1, 'item': 'mug', 'size': 3}",
        "d {'id': 2, 'item': 'pot', 'size': None}",
        "c {'id': 3, 'item': 'jug', 'size': 5}",
    ]
    judge.compare("in the database", expected, "in the topic", got)
    return "a snapshot, changes, and a restart from the schema history"


def test_spring(folder, cluster, kept, work):
    """A topic that an application declares gets its partitions and configs."""
    run(folder, cluster, kept, work, {}, seconds=120)
    printed = re.findall("^(?:received|partitions|config) .*", (work / f"{folder.name}.out").read_text(), flags=re.MULTILINE)
    expected = [f"received order{number}" for number in range(20)]
    expected += ["partitions 6", "config compression.type=zstd", f"config min.insync.replicas={cluster.replicas // 2 + 1}"]
    judge.compare("declared and sent", sorted(expected), "found", sorted(printed))
    return "a declared topic with min.insync.replicas, a template and a listener"


def run(folder, cluster, kept, work, more, seconds=scripts.SCRIPT_SECONDS):
    """Runs the script in the folder and returns the name of its topic."""
    command, found = packages.prepare(folder, kept)
    topic = f"{folder.name}-{os.getpid()}"
    script = {"KAFKA": cluster.servers, "TOPIC": topic, "PARTITIONS": "4", "REPLICAS": str(cluster.replicas), **more}
    wrong = scripts.run_script(command, {**os.environ, **found, **script}, work, folder.name, seconds)
    if wrong:
        raise judge.Failed(wrong)
    return topic
