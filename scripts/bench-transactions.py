#!/usr/bin/env python3
"""Measures transactions in Quorate and in Apache Kafka: docs/benchmarks.md.

    scripts/bench-transactions.py BIN_DIR

In the environment:
    QUICK=1            one round of short runs, for a total of up to four minutes on two idle cores
    RUNS=3             rounds; a figure is the median of that many runs
    RUN_SECONDS=10     the duration of one run, without its warm-up
    ROWS               some of librdkafka, java, commit, throughput, read, failover and baseline [all of them]
    SYSTEMS            some of quorate, kafka and kafka-flush [all of them]
    BASELINE           a directory with quorate and quorate-node of an earlier build; without it, the row baseline is skipped
    BENCH_DIR          a directory on the disk to measure [BIN_DIR]; some 20 GB are needed there for a while
    BENCH_JSON         the file for the results [BIN_DIR/bench-transactions.json]
"""

import itertools
import json
import os
import re
import shutil
import signal
import statistics
import struct
import sys
import tempfile
import time
from pathlib import Path
from typing import Any

import kafka_tools
from harness import packages
from harness.apache_kafka import ApacheKafka
from harness.checks import Failed, expect
from harness.cluster import LocalCluster
from harness.packages import CLIENTS
from harness.processes import exit_on_signals
from harness.settings import chosen, number
from harness.wire import Wire, string

SCRIPTS = Path(__file__).resolve().parent
FIND_COORDINATOR = 10
STEP_SECONDS = 90
SYSTEMS = ("quorate", "kafka", "kafka-flush")
JAVA_ROWS = ("java", "commit", "throughput", "read")
ROWS = ("librdkafka", *JAVA_ROWS, "failover", "baseline")
# A label, a figure, the name of what it is compared with, that figure, and the goal for the ratio.
LINES = [
    ("small transactions/s, librdkafka", "quorate librdkafka", "Kafka", "kafka librdkafka", "at least 1"),
    ("small transactions/s, Java", "quorate java", "Kafka", "kafka java", "at least 0.7"),
    ("small transactions/s, Java", "quorate java", "Kafka, synced", "kafka-flush java", "at least 1.2"),
    ("commit call, p50, ms", "quorate commit", "plain append", "quorate append", "at most 2.5"),
    ("  the same in Kafka", "kafka commit", "plain append", "kafka append", ""),
    ("a commit every 100 ms, MB/s", "quorate throughput", "plain rate", "quorate plain", "at least 0.9"),
    ("  the same in Kafka", "kafka throughput", "plain rate", "kafka plain", ""),
    ("read_committed, a tenth aborted, MB/s", "quorate read", "Kafka", "kafka read", "at least 1"),
    ("pause after killing the coordinator, s", "quorate failover", "Kafka", "kafka failover", "at most 2 s"),
]


class Bench:
    def __init__(self, programs: Path, work: Path, seconds: int) -> None:
        self.programs, self.work, self.seconds = programs, work, seconds
        self.kept = programs.parent / "kafka-clients"
        self.classes = packages.classes(CLIENTS / "apache-kafka", self.kept)
        self.librdkafka = packages.librdkafka(self.kept)
        self.admin = self.librdkafka.admin

    def run(self, system: str, rows: list[str]) -> dict[str, float]:
        """Each system starts empty and runs alone."""
        directory = Path(tempfile.mkdtemp(dir=self.work))
        settings = ["log.flush.interval.messages=1"] if system == "kafka-flush" else []
        cluster = LocalCluster(self.programs, directory) if system == "quorate" else ApacheKafka(self.kept, directory, settings)
        try:
            cluster.start()
            figures = self.measure(cluster, rows)
        except self.librdkafka.KafkaException as error:
            raise Failed(f"librdkafka has failed on {system}: {error}") from None
        finally:
            # The last Kafka broker would wait for its controllers until a timeout.
            for broker in getattr(cluster, "brokers", []):
                broker.kill()
            cluster.stop()
        shutil.rmtree(directory)
        return {f"{system} {name}": value for name, value in figures.items()}

    def measure(self, cluster: Any, rows: list[str]) -> dict[str, float]:
        admin = self.admin.AdminClient({"bootstrap.servers": cluster.servers, "log_level": 0})
        for created in admin.create_topics([self.admin.NewTopic(row, kafka_tools.PARTITIONS, 3) for row in rows]).values():
            created.result(STEP_SECONDS)
        figures = {}
        if of_java := [row for row in rows if row in JAVA_ROWS]:
            program = ["java", "-Xmx512M", "-cp", self.classes, SCRIPTS / "bench/TransactionsBench.java"]
            output = kafka_tools.run([*program, cluster.servers, self.seconds, *of_java])
            figures = {name: float(value) for name, value in re.findall(r"^figure (\w+) (\S+)$", output, re.MULTILINE)}
        if "librdkafka" in rows:
            producer = self.producer(cluster, "librdkafka")
            # The first period is a warm-up.
            figures["librdkafka"] = [self.rate(producer, "librdkafka", self.seconds) for _ in range(2)][-1]
        # Last, because the server is not restarted.
        if "failover" in rows:
            figures["failover"] = self.failover(cluster, "failover")
        return figures

    def producer(self, cluster: Any, name: str) -> Any:
        settings = {"bootstrap.servers": cluster.servers, "transactional.id": name, "linger.ms": 0, "log_level": 0}
        producer = self.librdkafka.Producer(settings)
        producer.init_transactions(STEP_SECONDS)
        # Otherwise the first record waits up to a second for the metadata of its topic.
        producer.list_topics(name, STEP_SECONDS)
        return producer

    def commit_one(self, producer: Any, topic: str) -> None:
        """Writes a small transaction, and repeats it if it is aborted."""
        deadline = time.monotonic() + STEP_SECONDS
        while True:
            try:
                producer.begin_transaction()
                for partition in range(2):
                    producer.produce(topic, bytes(100), partition=partition)
                producer.commit_transaction(STEP_SECONDS)
                return
            except self.librdkafka.KafkaException as error:
                if not error.args[0].txn_requires_abort() or time.monotonic() > deadline:
                    raise
                producer.abort_transaction(STEP_SECONDS)

    def rate(self, producer: Any, topic: str, seconds: float) -> float:
        began, count = time.monotonic(), 0
        while time.monotonic() - began < seconds:
            self.commit_one(producer, topic)
            count += 1
        return count / (time.monotonic() - began)

    def failover(self, cluster: Any, name: str) -> float:
        """Returns the seconds from killing the coordinator to the end of the next commit."""
        producer = self.producer(cluster, name)
        self.rate(producer, name, 1)
        wire = Wire(cluster.ports[0])
        with wire.socket:
            # A response of version 1 ends with the coordinator's port.
            (port,) = struct.unpack(">i", wire.call(FIND_COORDINATOR, 1, string(name) + b"\1")[-4:])
        expect(port in cluster.ports, f"the transactional id {name} has no coordinator")
        os.kill(cluster.pids()[cluster.ports.index(port)], signal.SIGKILL)
        began = time.monotonic()
        self.commit_one(producer, name)
        return time.monotonic() - began


def compare_builds(baseline: str, programs: Path, is_quick: bool) -> None:
    """Replaces this process with bench-pair.py. The variables for the other rows do not apply to it."""
    print("\nTopics without transactions: A is BASELINE, and B is this build. The goal is a loss of at most 2%.", flush=True)
    script, settings = str(SCRIPTS / "bench-pair.py"), {"RUNS": "3" if is_quick else "5", "RUN_SECONDS": "1" if is_quick else "6"}
    os.execve(script, [script, baseline, str(programs)], os.environ | settings)


def print_table(runs: list[dict[str, float]]) -> None:
    def median(name: str) -> float | None:
        values = [run[name] for run in runs if name in run]
        return statistics.median(values) if values else None

    print(f"{'FIGURE':40} {'VALUE':>9}  {'COMPARED WITH':23} {'RATIO':>6}  GOAL")
    for label, name, beside, other, goal in LINES:
        ours, theirs = median(name), median(other)
        if ours is not None:
            comparison = f"{theirs:9.2f} {ours / theirs:6.2f}" if theirs else f"{'-':>9} {'-':>6}"
            print(f"{label:40} {ours:9.2f}  {beside:13} {comparison}  {goal}".rstrip(), flush=True)


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    programs, baseline, is_quick = Path(sys.argv[1]).resolve(), os.environ.get("BASELINE"), os.environ.get("QUICK", "0") not in ("", "0")
    rounds, seconds = number("RUNS", 1 if is_quick else 3), number("RUN_SECONDS", 2 if is_quick else 10)
    rows = sorted(set(chosen("ROWS", ROWS)), key=ROWS.index)
    systems = sorted(set(chosen("SYSTEMS", SYSTEMS)), key=SYSTEMS.index)
    if baseline and not Path(baseline, "quorate-node").is_file():
        sys.exit(f"bench-transactions: {baseline} has no quorate-node; set BASELINE to a directory with the binaries of a build")
    exit_on_signals()
    work = Path(tempfile.mkdtemp(prefix="bench-transactions-", dir=os.environ.get("BENCH_DIR", programs)))
    runs = []
    try:
        bench = Bench(programs, work, seconds)
        for index, system in itertools.product(range(rounds), systems):
            if wanted := [row for row in rows if row == "java" or (row != "baseline" and system != "kafka-flush")]:
                runs.append(bench.run(system, wanted))
                print(f"round {index + 1}: {runs[-1]}", file=sys.stderr)
    except (Failed, packages.Missing) as failed:
        sys.exit(f"bench-transactions: {failed}; logs are in {work}")
    shutil.rmtree(work)
    print_table(runs)
    result = Path(os.environ.get("BENCH_JSON", programs / "bench-transactions.json"))
    result.write_text(json.dumps({"ended": time.strftime("%FT%TZ", time.gmtime()), "seconds": seconds, "runs": runs}))
    print(f"all runs: {result}", file=sys.stderr)
    if "baseline" in rows and baseline:
        compare_builds(baseline, programs, is_quick)
    elif "baseline" in rows:
        print("topics without transactions: skipped; set BASELINE to a directory with the binaries of an earlier build")


if __name__ == "__main__":
    main()
