"""Programs that are more than a client: Connect, Debezium, Streams and Spring."""

import json
import os
import re
import shutil
from collections import Counter

import judge
import packages
import scripts
from clusters import Quorate, free_ports

TEXT = "Streams count words.\nWords count, and streams of words count most.\nQuorate keeps the words of streams.\n" * 20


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


def test_streams(folder, cluster, kept, work):
    """Words are counted in memory. Counts with a changelog need a compacted topic: Quorate refuses it by name."""
    run(folder, cluster, kept, work, {"TEXT": TEXT})
    _, in_memory, logged = re.split("^changelog .*\n", (work / f"{folder.name}.out").read_text(), flags=re.MULTILINE)
    expected = sorted(f"counted {word} {count}" for word, count in Counter(re.findall(r"\w+", TEXT.lower())).items())
    judge.compare("in truth", expected, "in memory", sorted(in_memory.splitlines()))
    if isinstance(cluster, Quorate):
        judge.expect("cleanup.policy" in logged, f"a changelog is not refused by its cleanup.policy: {logged}")
        return "words are counted in memory; a changelog is refused"
    judge.compare("in truth", expected, "with a changelog", sorted(logged.splitlines()))
    cluster.differences.append(f"{folder.name}: words are also counted with a changelog: a compacted topic, which Quorate refuses")
    return "words are counted"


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
