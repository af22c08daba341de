"""Runs the script of a client, and has judge.py compare what it printed."""

import os
import re

import gaps
import judge
from clusters import Quorate
from harness import packages, processes

CLIENTS = ["kcat", "confluent-kafka", "kafka-python", "aiokafka", "kafkajs", "java", "franz-go", "sarama"]
# kafkajs has no other codecs of its own.
FEWER_CODECS = {"kafkajs": ["none", "gzip"]}
SCRIPT_SECONDS = 60


def run_script(command, environment, work, name, seconds=SCRIPT_SECONDS):
    """Says what went wrong, or None."""
    errors = work / f"{name}.err"
    with open(work / f"{name}.out", "w") as out, open(errors, "w") as err:
        code = processes.run(command, seconds, env=environment, cwd=work, stdout=out, stderr=err)
    if code == 0:
        return None
    # Stack traces are indented, and what went wrong stands above or below them.
    lines = [line for line in errors.read_text(errors="replace").splitlines() if line.strip() and not line[0].isspace()]
    named = [line for line in lines if re.search("error|exception|panic|fail", line, re.IGNORECASE)]
    said = (named or lines or ["it said nothing"])[-1]
    return f"has not ended after {seconds} s: {said}" if code is None else said


def test(folder, cluster, kept, work, name=None, further=None):
    """Runs a client's script and returns the client's version. `further` are more variables for it."""
    name = name or folder.name
    command, found = packages.prepare(folder, kept)
    codecs = FEWER_CODECS.get(folder.name, gaps.CODECS)
    script = {
        "KAFKA": cluster.servers,
        # Another name each time, for a broker that runs on.
        "TOPIC": f"{name}-{os.getpid()}",
        "PARTITIONS": "4",
        "REPLICAS": str(cluster.replicas),
        "RECORDS": "200",
        "CODECS": " ".join(codecs),
        # Longer than a batch of 16 KiB in all, and not only ASCII.
        "VALUE": "Größe → 大小, " * 20,
    }
    environment = {**os.environ, **found, **script, **(further or {})}
    wrong = run_script(command, environment, work, name)
    seen = judge.Seen(work / f"{name}.out", script)
    try:
        if wrong:
            raise judge.Failed(wrong)
        seen.check()
        if isinstance(cluster, Quorate):
            topic = script["TOPIC"]
            seen.check_quorate(cluster.records(topic), cluster.stored_bytes(topic), cluster.topics())
            read_gaps(command, environment, cluster, work, name)
    except judge.Failed as failed:
        raise judge.Failed(f"{seen.version}: {failed}") from None
    return seen.version


def read_gaps(command, environment, cluster, work, name):
    """The script reads a compacted topic with a partition for each of its codecs."""
    fixture = gaps.fixture(cluster, tuple(environment["CODECS"].split()))
    environment = {**environment, "READ_ONLY": "1", "TOPIC": fixture.topic, "PARTITIONS": str(fixture.partitions)}
    wrong = run_script(command, environment, work, f"{name}-gaps")
    judge.expect(not wrong, f"reading a compacted topic: {wrong}")
    fixture.check(judge.Seen(work / f"{name}-gaps.out", environment))
