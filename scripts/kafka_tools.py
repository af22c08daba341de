"""The tools with which users of Kafka measure a cluster. Each returns a rate in megabytes (10⁶ bytes) a second."""

import json
import os
import re
import subprocess

from harness import packages
from harness.checks import Failed, expect

RECORD_BYTES = 1024
PARTITIONS = 4
RUN_SECONDS = 600
# By default that of `quorate bench produce`, which also has the linger of 5 ms that all of these tools have.
BATCH_BYTES = int(os.environ.get("BATCH_BYTES", 256 * 1024))


class Tools:
    def __init__(self, clients, kept):
        self.classes = packages.classes(clients / "apache-kafka", kept)
        suite = clients / "librdkafka-suite"
        library = packages.fetch(suite / "build.sh", kept, ["bash", "build.sh"])
        built = packages.fetch(suite / "performance.sh", kept, ["bash", "performance.sh", str(library)])
        self.rdkafka = str(built / "rdkafka_performance")

    def create(self, cluster, topic, *settings):
        self.java(
            cluster, "TopicCommand", "--create", "--topic", topic, "--partitions", PARTITIONS, "--replication-factor", 3, *settings)

    def java_produce(self, cluster, topic, messages):
        said = self.java(
            cluster, "ProducerPerformance", "--topic", topic, "--num-records", messages, "--record-size", RECORD_BYTES,
            "--throughput", -1, "--command-property", "acks=all", f"batch.size={BATCH_BYTES}", "linger.ms=5")
        # The last line is about the whole run: `1000000 records sent, 250000.0 records/sec (244.14 MB/sec), …`.
        return megabytes(re.findall(r"records sent, ([\d.]+) records/sec", said))

    def java_consume(self, cluster, topic, messages):
        said = self.java(cluster, "ConsumerPerformance", "--topic", topic, "--num-records", messages, "--hide-header")
        # The last column has the records a second, without the time in which the group is formed.
        return megabytes(re.findall(r", ([\d.]+)$", said, re.MULTILINE))

    def java(self, cluster, tool, *arguments):
        command = ["java", "-Xmx512M", "-cp", self.classes, f"org.apache.kafka.tools.{tool}"]
        return run([*command, "--bootstrap-server", cluster.servers, *arguments])

    def rdkafka_produce(self, cluster, topic, messages):
        settings = ["-X", f"batch.size={BATCH_BYTES}", "-X", "linger.ms=5"]
        said = self.rdkafka_run(cluster, "-P", "-t", topic, "-s", RECORD_BYTES, "-c", messages, "-a", -1, *settings)
        expect(f" {messages} delivered" in said, f"not all records were delivered: {said.strip()}")
        return megabytes(re.findall(r"(\d+) msgs/s", said))

    def rdkafka_consume(self, cluster, topic, messages):
        partitions = [part for number in range(PARTITIONS) for part in ("-p", number)]
        said = self.rdkafka_run(cluster, "-C", "-t", topic, *partitions, "-o", "beginning", "-c", messages)
        return megabytes(re.findall(r"(\d+) msgs/s", said))

    def rdkafka_run(self, cluster, *arguments):
        return run([self.rdkafka, "-b", cluster.servers, *arguments])

    def quorate(self, cluster, workload, topic, *arguments):
        said = json.loads(cluster.run("bench", workload, "--output", "json", "--topic", topic, *arguments, seconds=RUN_SECONDS))
        return said["mb_per_s"]


def run(command):
    command = [str(part) for part in command]
    try:
        done = subprocess.run(command, capture_output=True, text=True, timeout=RUN_SECONDS, env={**os.environ, "LC_ALL": "C"})
    except subprocess.TimeoutExpired:
        raise Failed(f"{' '.join(command[:1] + command[4:5])} has not ended after {RUN_SECONDS} s") from None
    said = done.stdout + done.stderr
    if done.returncode != 0:
        raise Failed(f"{' '.join(command)}: {said.strip()}")
    return said


def megabytes(rates):
    """The last of the rates that a tool has printed, each in records a second."""
    if not rates:
        raise Failed("a tool has printed no rate")
    return float(rates[-1]) * RECORD_BYTES / 1e6
