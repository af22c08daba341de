"""Writes and reads topics with kcat, and compacts them, for tests in which another program is the subject."""

import json
import subprocess

import judge
from clusters import Quorate
from own import eventually, need

KCAT_SECONDS = 60


def kcat(cluster, *arguments, text=""):
    need("kcat")
    try:
        command = ["kcat", "-b", cluster.servers, *arguments]
        return subprocess.run(command, input=text, capture_output=True, text=True, timeout=KCAT_SECONDS)
    except subprocess.TimeoutExpired:
        raise judge.Failed(f"kcat {' '.join(arguments)} has not ended after {KCAT_SECONDS} s") from None


def create(cluster, topic):
    """Creates a topic with four partitions by asking for its metadata."""
    eventually(f"{topic} is created", lambda: "with 4 partitions" in kcat(cluster, "-L", "-t", topic).stdout)


def write(cluster, topic, records, *options):
    """Appends pairs of a key and a value. An empty value is a tombstone."""
    text = "".join(f"{key}:{value}\n" for key, value in records)
    done = kcat(cluster, "-P", "-t", topic, "-K", ":", "-Z", "-X", "enable.idempotence=true", *options, text=text)
    judge.expect(done.returncode == 0, f"kcat cannot write to {topic}: {done.stderr.strip()}")


def lines(cluster, topic, *options):
    done = kcat(cluster, "-C", "-t", topic, "-o", "beginning", "-e", "-q", "-X", "fetch.wait.max.ms=10", *options)
    judge.expect(done.returncode == 0 or "Unknown topic" in done.stderr, f"kcat cannot read {topic}: {done.stderr.strip()}")
    return done.stdout.splitlines()


def read(cluster, topic):
    """Returns the keys and values of a topic, or none if it does not exist yet. The value of a tombstone is None."""
    return [(record["key"], record["payload"]) for record in map(json.loads, lines(cluster, topic, "-J"))]


def values(cluster, topic, isolation="read_committed"):
    return lines(cluster, topic, "-X", f"isolation.level={isolation}")


def count(cluster, topic):
    return len(lines(cluster, topic, "-f", r"%o\n"))


def compact(cluster, topic, keeps_last=False):
    """Removes all superseded records and all tombstones. Other brokers cannot be asked to, so their topics stay as they are.

    With `keeps_last`, the tombstones expire in an automatic pass, which keeps the last record of each partition.
    """
    if not isinstance(cluster, Quorate):
        return
    before = count(cluster, topic)
    cluster.run("topic", "compact", topic, "--wait")
    cluster.run("topic", "alter", topic, "--config", "delete.retention.ms=0")
    # A tombstone is removed by the pass after the one that removes the older records of its key.
    if keeps_last:
        eventually(f"the tombstones of {topic} expire", lambda: not has_inner_tombstones(cluster, topic), KCAT_SECONDS)
    else:
        cluster.run("topic", "compact", topic, "--wait")
    judge.expect(count(cluster, topic) < before, f"compaction has removed none of the {before} records of {topic}")


def has_inner_tombstones(cluster, topic):
    """Returns true if a record follows a tombstone in its partition."""
    records = [json.loads(line) for line in lines(cluster, topic, "-J")]
    last = {record["partition"]: record["offset"] for record in records}
    return any(record["payload"] is None and record["offset"] < last[record["partition"]] for record in records)
