#!/usr/bin/env python3
"""Compares two builds at the same time: docs/benchmarks.md.

    scripts/bench-pair.py DIR_A DIR_B

Each DIR holds quorate and quorate-node. A directory followed by +secure gets a cluster with TLS and logins. Both clusters run at once
and get the same load, so whatever slows the machine down slows both. The client is that of DIR_B.

When both produce as fast as they can, they compete for the disk and the processors. That row counts only for builds whose nodes have
equally many threads.

In the environment:
    RUNS=5             rounds; a figure is the median of that many runs
    RUN_SECONDS=6      how long one run takes
    BASE_PORT=7401     the first port of A; B has the ports from 10 above it on
    BENCH_DIR          a directory on the disk to measure [DIR_B]; some 10 GB are needed there for a while
"""

import json
import os
import statistics
import subprocess
import sys
import tempfile
from pathlib import Path

from harness.checks import Failed
from harness.cluster import LocalCluster
from harness.processes import exit_on_signals

RUNS = int(os.environ.get("RUNS", 5))
SECONDS = int(os.environ.get("RUN_SECONDS", 6))
BASE_PORT = int(os.environ.get("BASE_PORT", 7401))
SECURE = "+secure"
PARTITIONS = {"one": 1, "four": 4, "hundreds": 300}

# What runs, on which topic, and which figures of it are compared: a name and where it is in the JSON of `quorate bench`.
SMALL = ["latency", "--size", "200"]
RATE, TIME, MIDDLE = ("records/s", "messages_per_s"), ("nodes' time a record, us", "node_cpu_us_per_message"), ("p50, ms", "p50")
WORKLOADS = [
    ("small records, 300 partitions, 1,500/s", "hundreds", [*SMALL, "--rate", "1500", "--producers", "4"], [TIME, MIDDLE]),
    ("100 producers, one record in flight", "hundreds", [*SMALL, "--one-at-a-time", "--producers", "100"], [TIME, RATE]),
    ("one record in flight", "one", [*SMALL, "--one-at-a-time"], [TIME, MIDDLE]),
    ("produce, 4 partitions, 1 KiB", "four", ["produce"], [("MB/s", "mb_per_s")]),
    ("consume, 4 partitions, 1 KiB", "four", ["consume", "--messages", "100000"], [("MB/s", "mb_per_s")]),
]


class Cluster(LocalCluster):
    """Three nodes of one build."""

    def __init__(self, build, client, work, number):
        self.is_secure = build.endswith(SECURE)
        home = work / f"home-{number}"
        home.mkdir()
        super().__init__(Path(build.removesuffix(SECURE)).resolve(), home, BASE_PORT + 10 * number, seconds=120, client=client)
        self.environment["QUORATE_SERVER"] = f"127.0.0.1:{self.ports[0]}"

    def prepare(self):
        self.start(is_secure=self.is_secure)
        self.node_pids = ",".join(map(str, self.pids()))
        for topic, partitions in PARTITIONS.items():
            self.run("topic", "create", topic, "--partitions", partitions, "--replication-factor", "3", "--timeout", "60s")

    def bench(self, topic, workload):
        command = ["--output", "json", "bench", *workload, "--topic", topic]
        if workload[0] != "consume":
            command += ["--seconds", str(SECONDS)]
        if workload[0] == "latency":
            command.append(f"--node-pids={self.node_pids}")
        return self.spawn(*command, stdout=subprocess.PIPE, text=True)


def field(result, name):
    return result[name] if name in result else result["ack_ms"][name]


def measure(clusters):
    """For each figure, its values of A and of B in each round."""
    figures = {}
    for number in range(RUNS):
        print(f"round {number + 1} of {RUNS}", file=sys.stderr)
        for name, topic, workload, wanted in WORKLOADS:
            running = [cluster.bench(topic, workload) for cluster in clusters]
            said = [process.communicate(timeout=SECONDS * 6 + 120)[0] for process in running]
            if any(process.returncode for process in running):
                sys.exit(f"bench: {name} failed")
            results = [json.loads(text) for text in said]
            for title, key in wanted:
                figures.setdefault((name, title), []).append([field(result, key) for result in results])
    return figures


def show(figures):
    print(f"{'WORKLOAD':40} {'FIGURE':25} {'A':>10} {'B':>10}  B / A")
    for (name, title), rounds in figures.items():
        a, b = (statistics.median(values) for values in zip(*rounds))
        ratios = sorted(after / before for before, after in rounds)
        print(f"{name:40} {title:25} {a:10.2f} {b:10.2f}  {statistics.median(ratios):.2f} ({ratios[0]:.2f} to {ratios[-1]:.2f})")


def main():
    builds = sys.argv[1:]
    if len(builds) != 2:
        sys.exit("usage: bench-pair.py DIR_A DIR_B")
    for build in builds:
        if not (Path(build.removesuffix(SECURE)) / "quorate-node").is_file():
            sys.exit(f"bench: {build.removesuffix(SECURE)} has no quorate-node: name two directories with programs")
    client = Path(builds[1].removesuffix(SECURE)).resolve() / "quorate"
    exit_on_signals()
    with tempfile.TemporaryDirectory(prefix="bench-", dir=os.environ.get("BENCH_DIR", client.parent)) as work:
        clusters = [Cluster(build, client, Path(work), number) for number, build in enumerate(builds)]
        try:
            for cluster in clusters:
                cluster.prepare()
            show(measure(clusters))
        except Failed as failed:
            sys.exit(f"bench: {failed}")
        finally:
            for cluster in clusters:
                cluster.stop()


if __name__ == "__main__":
    main()
