#!/usr/bin/env python3
"""Measures Quorate with the tools of Kafka's users, beside its own and beside Apache Kafka: docs/benchmarks.md.

    scripts/bench-kafka.py BIN_DIR

In the environment:
    RUNS=3             rounds; a figure is the median of that many runs
    MESSAGES=1000000   records of 1 KiB in a run; with a flush for each batch, producers send a tenth of them to Apache Kafka
    BATCH_BYTES=262144 the most that producers gather in a batch; Kafka's own default is 16384
    SYSTEMS            some of quorate, kafka and kafka-flush [all of them]
    BENCH_DIR          a directory on the disk to measure [BIN_DIR]; some 15 GB are needed there for a while
    BENCH_JSON         the file for the results [BIN_DIR/bench-kafka.json]
"""

import json
import os
import shutil
import statistics
import sys
import tempfile
import time
from pathlib import Path

from bench import many_partitions
from harness import packages
from harness.apache_kafka import ApacheKafka
from harness.checks import Failed
from harness.cluster import LocalCluster
from harness.processes import exit_on_signals
from kafka_tools import BATCH_BYTES, Tools

# What each system is compared by, and how its table names it.
SYSTEMS = {"quorate": "Quorate", "kafka": "Apache Kafka", "kafka-flush": "Apache Kafka, flush.messages=1"}
# The tools for producing and consuming, and the command of Quorate that does the same.
TOOLS = {
    "kafka-producer-perf-test": "quorate bench produce",
    "rdkafka_performance -P": "quorate bench produce",
    "kafka-consumer-perf-test": "quorate bench consume",
    "rdkafka_performance -C": "quorate bench consume",
}


def choose(system, programs, kept, work):
    if system == "quorate":
        return LocalCluster(programs, work)
    return ApacheKafka(kept, work, ["log.flush.interval.messages=1"] if system == "kafka-flush" else [])


def measure(cluster, tools, messages, flushes):
    """The rate of each tool. A consumer reads what the producer before it has written."""
    for topic in ("warm", "java", "rdkafka", "own"):
        tools.create(cluster, topic)
    sent, java, rdkafka = messages, "java", "rdkafka"
    if flushes:
        # Producers would take too long for all records. Consumers must have as many as elsewhere, or they end before they are fast. So
        # they read a topic that was written without flushes.
        sent, java, rdkafka = messages // 10, "read", "read"
        tools.create(cluster, "read", "--config", f"flush.messages={2**63 - 1}")
        tools.java_produce(cluster, "read", messages)
    # A server in Java gets fast only after some time.
    tools.java_produce(cluster, "warm", sent // 4)
    rates = {
        "kafka-producer-perf-test": tools.java_produce(cluster, "java", sent),
        "kafka-consumer-perf-test": tools.java_consume(cluster, java, messages),
        "rdkafka_performance -P": tools.rdkafka_produce(cluster, "rdkafka", sent),
        "rdkafka_performance -C": tools.rdkafka_consume(cluster, rdkafka, messages),
    }
    if isinstance(cluster, LocalCluster):
        rates["quorate bench produce"] = tools.quorate(
            cluster, "produce", "own", "--messages", str(messages), "--batch-size", str(BATCH_BYTES))
        rates["quorate bench consume"] = tools.quorate(cluster, "consume", "own")
    return rates


def many(cluster, kept):
    """Small records over many partitions. A server in Java needs a long warm-up."""
    if isinstance(cluster, LocalCluster):
        return many_partitions.measure(cluster.servers, cluster.pids(), kept, 2, 8)
    return many_partitions.measure(cluster.servers, cluster.pids(), kept, 20, 8)


def run_round(number, systems, messages, programs, kept, work, tools):
    """Each system runs alone and without data of before, one right after the other: the speed of disks changes."""
    for system in systems:
        directory = work / f"{system}-{number}"
        directory.mkdir()
        cluster = choose(system, programs, kept, directory)
        try:
            cluster.start()
            rates = measure(cluster, tools, messages, flushes=system == "kafka-flush")
            small = many(cluster, kept)
        finally:
            cluster.stop()
        shutil.rmtree(directory)
        print(f"round {number}, {SYSTEMS[system]}: {rates}, {small}", file=sys.stderr)
        yield {"round": number, "system": system, "mb_per_s": rates, "many_partitions": small}


def table(runs):
    """A line for each tool and system, with the ratio of Quorate's median to what stands beside it."""
    def median(system, tool):
        rates = [run["mb_per_s"][tool] for run in runs if run["system"] == system and tool in run["mb_per_s"]]
        return statistics.median(rates) if rates else None

    lines = []
    for tool, own in TOOLS.items():
        ours = median("quorate", tool)
        beside = {own: median("quorate", own), **{SYSTEMS[system]: median(system, tool) for system in ("kafka", "kafka-flush")}}
        for name, rate in beside.items():
            if ours and rate:
                lines.append({"tool": tool, "quorate": ours, "beside": name, "beside_mb_per_s": rate, "ratio": ours / rate})
    return lines


def main():
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    programs = Path(sys.argv[1]).resolve()
    runs, messages = int(os.environ.get("RUNS", 3)), int(os.environ.get("MESSAGES", 1_000_000))
    systems = os.environ.get("SYSTEMS", " ".join(SYSTEMS)).split()
    if not systems or not set(systems) <= set(SYSTEMS):
        sys.exit(f"bench-kafka: SYSTEMS is {' '.join(systems) or 'empty'}; name some of {' '.join(SYSTEMS)}")
    exit_on_signals()
    kept = programs.parent / "kafka-clients"
    work = Path(tempfile.mkdtemp(prefix="bench-kafka-", dir=os.environ.get("BENCH_DIR", programs)))
    results = []
    try:
        tools = Tools(packages.CLIENTS, kept)
        for number in range(1, runs + 1):
            results += run_round(number, systems, messages, programs, kept, work, tools)
    except (Failed, packages.Missing) as failed:
        sys.exit(f"bench-kafka: {failed}; logs are in {work}")
    shutil.rmtree(work)
    lines = table(results)
    print(f"{'TOOL':26} {'QUORATE':>12}  {'BESIDE IT':32} {'':>12} {'RATIO':>6}")
    for line in lines:
        print("{tool:26} {quorate:7.1f} MB/s  {beside:32} {beside_mb_per_s:7.1f} MB/s {ratio:6.2f}".format(**line))
    print(f"\n{'100 PARTITIONS, 1,000 RECORDS/S':32} {'CPU US/RECORD':>14} {'P50 MS':>8} {'P99 MS':>8}")
    for system in systems:
        small = [run["many_partitions"] for run in results if run["system"] == system]
        cpu, p50, p99 = (statistics.median(run[key] for run in small) for key in ("cpu_us", "p50_ms", "p99_ms"))
        print(f"{SYSTEMS[system]:32} {cpu:14.0f} {p50:8.1f} {p99:8.1f}")
    result = Path(os.environ.get("BENCH_JSON", programs / "bench-kafka.json"))
    result.write_text(json.dumps({"ended": time.strftime("%FT%TZ", time.gmtime()), "table": lines, "runs": results}, indent=1))
    print(f"all runs: {result}", file=sys.stderr)


if __name__ == "__main__":
    main()
