#!/usr/bin/env python3
"""Measures the CPU time, latency and throughput of builds, each alone and in turn: docs/benchmarks.md.

    scripts/bench-builds.py BIN_DIR[,VARIABLE=VALUE...]...

The variables are set for the nodes. The client is that of the last build, and ratios are to the first one.

In the environment:
    ROWS               some of small, kafka, idle, failover, latency, bulk, tls, serial, beside and scale [all but the last two]
    RUNS=3             rounds; a figure is the median of that many runs
    RUN_SECONDS=5      the duration of one run
    SCALE="1 10"       the thousands of partitions in those two rows; 10 needs a hard limit of 16,384 open files
    BENCH_DIR          a directory on the disk to measure [the system's temporary directory]; some 10 GB are needed there for a while
"""

import os
import random
import statistics
import subprocess
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from pathlib import Path

from bench import many_partitions
from harness.checks import STEP_SECONDS, Failed, wait_until
from harness.cluster import LocalCluster
from harness.packages import Missing
from harness.processes import exit_on_signals
from harness.rounds import Figures, Rounds
from harness.settings import bench_directory
from harness.usage import cpu_seconds, memory_bytes, thread_cpu_seconds

RUNS, SECONDS = int(os.environ.get("RUNS", "3")), int(os.environ.get("RUN_SECONDS", "5"))
# New partitions have some work left: elections, and leaders that move to other nodes.
SETTLE_SECONDS = 5
SMALL = f"bench latency --size 200 --seconds {SECONDS}"
THOUSANDS = [int(thousands) for thousands in os.environ.get("SCALE", "1 10").split()]
# The defaults of a machine with that many cores.
SIXTEEN_CORES = "QUORATE_WORKER_THREADS=16 QUORATE_LOG__WRITER_THREADS=4"


class Cluster(LocalCluster):
    """Three new nodes of one build, which stop when the stack is closed."""

    def __init__(self, build: str, client: Path, stack: ExitStack, is_secure: bool = False, settings: str = "") -> None:
        directory, *variables = build.split(",") + settings.split()
        work = stack.enter_context(bench_directory())
        super().__init__(Path(directory).resolve(), work, seconds=STEP_SECONDS, client=client)
        self.environment |= dict(variable.split("=", 1) for variable in variables)
        stack.enter_context(self)
        self.start(is_secure=is_secure)

    def create(self, topic: str, partitions: int) -> None:
        self.call(f"topic create {topic} --partitions {partitions} --timeout 120s")

    def idle_percent(self) -> float:
        time.sleep(SETTLE_SECONDS)
        pids = self.pids()
        before = cpu_seconds(pids)
        time.sleep(SECONDS)
        return (cpu_seconds(pids) - before) / SECONDS * 100

    def memory_bytes(self, kind: str = "RssAnon") -> list[int]:
        return [memory_bytes(pid, kind) for pid in self.pids()]

    def is_healthy(self) -> bool:
        return self.attempt("cluster", "health", seconds=60).returncode == 0

    def leaders_on(self, *nodes: int) -> int:
        return sum(node["leaders"] for node in self.call("node list --timeout 120s") if node["id"] in nodes)


Start = Callable[..., Cluster]
# Both builds get the same load: half of what the first one has reached.
half_rates: list[int] = []


def small(start: Start) -> Figures:
    cluster = start()
    empty = sum(cluster.memory_bytes())
    cluster.create("small", 300)
    pids = ",".join(map(str, cluster.pids()))
    result = cluster.call(f"{SMALL} --topic small --one-at-a-time --producers 300 --node-pids {pids}")
    yield "300 partitions, saturated: CPU time per batch, µs", result["node_cpu_us_per_message"]
    yield "300 partitions, saturated: batches/s", result["messages_per_s"]
    yield "300 partitions, saturated: memory per replica, KB", (sum(cluster.memory_bytes()) - empty) / 900 / 1e3
    yield "one record in flight: p50, ms", cluster.call(f"{SMALL} --partitions 1 --one-at-a-time")["ack_ms"]["p50"]


def kafka(start: Start) -> Figures:
    cluster = start()
    result = many_partitions.measure(cluster.servers, cluster.pids(), Path(cluster.quorate).parents[1] / "kafka-clients", 1, SECONDS)
    yield "100 partitions, 1,000 records/s: CPU time per record, µs", result["cpu_us"]
    yield "100 partitions, 1,000 records/s: p50, ms", result["p50_ms"]


def idle(start: Start) -> Figures:
    cluster = start()
    empty = sum(cluster.memory_bytes())
    cluster.create("idle", 1000)
    yield "1,000 idle partitions: % of a core", cluster.idle_percent()
    yield "1,000 idle partitions: memory per replica, KB", (sum(cluster.memory_bytes()) - empty) / 3000 / 1e3


def failover(start: Start) -> Figures:
    cluster = start()
    cluster.create("failover", 60)
    wait_until("the leaders are balanced", lambda: cluster.leaders_on(3) >= 15)
    with ThreadPoolExecutor() as pool:
        load = pool.submit(cluster.call, "bench latency --size 200 --seconds 4 --topic failover --rate 1000")
        # The nodes' timers start with the cluster, so a fixed delay would always hit the same phase.
        time.sleep(random.uniform(2, 2.5))
        cluster.kill(3)
        yield "60 partitions: longest wait after kill -9, ms", load.result()["ack_ms"]["max"]


def latency(start: Start) -> Figures:
    cluster, p50 = start(), {}
    cluster.create("p1000", 1000)
    time.sleep(SETTLE_SECONDS)
    cluster.create("p100", 100)
    cluster.create("p4", 4)
    for partitions in (4, 100, 1000):
        p50[partitions] = cluster.call(f"{SMALL} --topic p{partitions} --rate 5000 --producers 4")["ack_ms"]["p50"]
        yield f"{partitions:,} partitions, 5,000 records/s: p50, ms", p50[partitions]
    yield from ((f"{partitions:,} partitions: p50 / that of 4", p50[partitions] / p50[4]) for partitions in (100, 1000))


def bulk(start: Start) -> Figures:
    cluster = start()
    cluster.create("bulk", 4)
    disk = f"bench disk --dir {cluster.work} --seconds 1"
    before, produced, after = (cluster.call(line) for line in (disk, f"bench produce --topic bulk --seconds {SECONDS}", disk))
    yield "produce, MB/s", produced["mb_per_s"]
    yield "produce / the disk on rewritten blocks", 2 * produced["mb_per_s"] / (before["mb_per_s_per_file"] + after["mb_per_s_per_file"])
    half_rates.append(int(produced["messages_per_s"] / 2))
    half = cluster.call(f"bench latency --topic bulk --rate {half_rates[0]} --seconds {SECONDS}")
    yield from (("half of the load: p99, ms", half["ack_ms"]["p99"]), ("the disk: p99 of a write and sync, ms", after["step_ms"]["p99"]))


def tls(start: Start) -> Figures:
    rates = []
    for is_secure in (False, True):
        cluster = start(is_secure=is_secure)
        cluster.create("read", 4)
        cluster.call("bench produce --topic read --messages 1000000")
        rates.append(statistics.median(cluster.call("bench consume --topic read")["mb_per_s"] for _ in range(3)))
        cluster.stop()
    yield from (("consume, MB/s", rates[0]), ("consume with TLS, MB/s", rates[1]), ("consume with TLS / without", rates[1] / rates[0]))


def serial(start: Start) -> Figures:
    for is_secure in (False, True):
        cluster = start(is_secure=is_secure, settings=SIXTEEN_CORES)
        cluster.create("serial", 48)
        result = cluster.call(f"bench produce --topic serial --seconds {SECONDS}")
        stored_mb = result["mb_per_s"] * result["seconds"]
        label = "16 cores" + " with TLS" * is_secure
        writer = max(max(thread_cpu_seconds(pid, "log-writer")) for pid in cluster.pids())
        workers = max(sum(thread_cpu_seconds(pid, "tokio")) for pid in cluster.pids())
        yield f"{label}: MB per CPU s, busiest writer", stored_mb / writer
        yield f"{label}: MB per CPU s, all workers", stored_mb / workers
        cluster.stop()


def beside(start: Start) -> Figures:
    """The clusters take turns, because the speed of the disk drifts."""
    clusters = {thousands: start() for thousands in (0, *THOUSANDS)}
    for thousands, cluster in clusters.items():
        for topic in range(thousands):
            cluster.create(f"t{topic}", 1000)
        cluster.create("bulk", 4)
    time.sleep(SETTLE_SECONDS)
    line = "bench produce --topic bulk --seconds 1"
    turns = [{thousands: cluster.call(line)["mb_per_s"] for thousands, cluster in clusters.items()} for _ in range(2 * SECONDS)]
    yield "produce alone, MB/s", statistics.median(turn[0] for turn in turns)
    for thousands in THOUSANDS:
        yield f"produce beside {thousands},000 idle partitions / alone", statistics.median(turn[thousands] / turn[0] for turn in turns)


def scale(start: Start) -> Figures:
    for thousands in THOUSANDS:
        cluster = start()
        label, began = f"{thousands},000 partitions", time.monotonic()
        for topic in range(thousands):
            cluster.create(f"t{topic}", 1000)
        yield f"{label}: creation of 1,000, s", (time.monotonic() - began) / thousands
        yield f"{label}: idle, % of a core", cluster.idle_percent()
        yield f"{label}: memory of a node, MB", max(cluster.memory_bytes("VmRSS")) / 1e6
        yield from fail_over(cluster, label)
        cluster.stop()


def fail_over(cluster: Cluster, label: str) -> Figures:
    wait_until("the leaders are balanced", lambda: 4 * cluster.leaders_on(3) >= cluster.leaders_on(1, 2, 3))
    partitions, began = cluster.leaders_on(1, 2, 3), time.monotonic()
    cluster.kill(3)
    wait_until("all partitions have leaders", lambda: cluster.leaders_on(1, 2) >= partitions)
    yield f"{label}: all have leaders after a kill, s", time.monotonic() - began
    wait_until("the node counts as down", lambda: cluster.call("cluster info")["nodes_up"] == 2)
    began = time.monotonic()
    cluster.local("restart", 3, "--timeout", "600s")
    wait_until("the cluster is healthy", cluster.is_healthy)
    yield f"{label}: healthy after a restart, s", time.monotonic() - began


ROWS = {row.__name__: row for row in (small, kafka, idle, failover, latency, bulk, tls, serial, beside, scale)}


def main() -> None:
    builds, rows = sys.argv[1:], os.environ.get("ROWS", " ".join(list(ROWS)[:-2])).split()
    if not builds or not set(rows) <= set(ROWS) or not all(Path(build.split(",")[0], "quorate-node").is_file() for build in builds):
        sys.exit(__doc__)
    client = Path(builds[-1].split(",")[0], "quorate").resolve()
    exit_on_signals()
    rounds = [Rounds() for _ in builds]
    try:
        for row in [row for row in rows for _ in range(RUNS)]:
            for build, of_build in zip(builds, rounds, strict=True):
                with ExitStack() as stack:
                    of_build.record(ROWS[row](partial(Cluster, build, client, stack)), prefix=f"{build}: ")
    except (Failed, Missing, subprocess.TimeoutExpired) as failed:
        sys.exit(f"bench-builds: {failed}")
    for name in rounds[0]:
        first, *others = (of_build.median(name) for of_build in rounds)
        print(f"{name:58}{first:10.2f}" + "".join(f"{value:10.2f} ({value / first:.2f})" for value in others))


if __name__ == "__main__":
    main()
