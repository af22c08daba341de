#!/usr/bin/env python3
"""Runs a large cluster through its ordinary operations, and prints the duration and the cost of each: docs/benchmarks.md.

    scripts/bench-limits.py BIN_DIR NODES:PARTITIONS...

The cluster starts with one node less than NODES. It needs kcat, curl, and 50 KB of memory and one open file for each replica.

In the environment:
    BASE_PORT=29101    the nodes use the ports from here on, and those 100 and 200 higher
    BENCH_DIR          a directory for the data and the logs [the system's temporary directory]
"""

import json
import os
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

from harness.checks import STEP_SECONDS, Failed, expect, wait_until
from harness.cli import Cli
from harness.ports import HOST
from harness.processes import exit_on_signals, output_of
from harness.settings import bench_directory
from harness.usage import cpu_seconds, memory_bytes

PORT = int(os.environ.get("BASE_PORT", "29101"))
SERVER = f"{HOST}:{PORT}"
TOPIC_PARTITIONS, WAIT_SECONDS, SETTLE_SECONDS, IDLE_SECONDS = 1000, 3600, 10, 10
PAGES = ("console", "console/nodes", "console/topics", "console/topics/t0", "metrics")


class Cluster(Cli):
    """Nodes that are numbered from 0, and started individually instead of by `quorate local`. The clients use the first one."""

    def __init__(self, programs: Path, work: Path) -> None:
        super().__init__(programs / "quorate", work, STEP_SECONDS)
        self.flags = ["--server", SERVER, "--timeout", "300s"]
        self.programs = programs
        self.nodes: dict[int, subprocess.Popen[bytes]] = {}

    def start(self, number: int) -> None:
        ports = {"listen": PORT, "peer-listen": PORT + 100, "http-listen": PORT + 200}
        flags = [f"--{name}={HOST}:{port + number}" for name, port in ports.items()]
        seeds = ",".join(f"{HOST}:{PORT + 100 + seed}" for seed in range(3))
        command = [str(self.programs / "quorate-node"), f"--data-dir={self.work}/{number}", f"--seeds={seeds}", *flags]
        with (self.work / f"{number}.log").open("a") as log:
            self.nodes[number] = subprocess.Popen(command, stdout=log, stderr=log, env=self.environment | {"QUORATE_WORKER_THREADS": "1"})

    def kill(self, number: int) -> None:
        node = self.nodes.pop(number)
        node.kill()
        node.wait()

    def stop(self) -> None:
        for node in self.nodes.values():
            node.kill()
        for node in self.nodes.values():
            node.wait()

    def try_call(self, line: str) -> Any:
        done = self.attempt(*line.split(), "--output", "json", seconds=WAIT_SECONDS)
        return json.loads(done.stdout) if done.returncode == 0 else None

    def wait(self, what: str, line: str, **expected: object) -> None:
        """Repeats a command until it succeeds with these fields. It pauses longer and longer, to leave the CPUs to the nodes."""
        began = time.monotonic()
        while (found := self.try_call(line)) is None or any(found[name] != value for name, value in expected.items()):
            waited = time.monotonic() - began
            expect(waited < WAIT_SECONDS, f"timed out waiting until {what}")
            time.sleep(0.1 + min(waited / 20, 5))

    def node(self, number: int) -> Any:
        """Returns the node's row of `quorate node list`, if it is registered."""
        return next((row for row in self.call("node list") if row["client_address"] == f"{HOST}:{PORT + number}"), None)

    def leaders(self, without: int) -> int:
        return sum(row["leaders"] or 0 for row in self.call("node list") if row["client_address"] != f"{HOST}:{PORT + without}")

    def cpu_seconds(self) -> float:
        return cpu_seconds([node.pid for node in self.nodes.values()])

    def memory_mb(self) -> float:
        return max(memory_bytes(node.pid) for node in self.nodes.values()) / 1e6


@contextmanager
def step(name: str) -> Iterator[None]:
    began = time.monotonic()
    yield
    show(f"{name}, s", time.monotonic() - began)


def show(name: str, value: float) -> None:
    print(f"  {name:64}{value:10.1f}", flush=True)


def write(cluster: Cluster, topics: dict[str, int], value: str) -> None:
    for topic, partitions in topics.items():
        lines = (json.dumps({"partition": index, "value": value}) + "\n" for index in range(partitions))
        cluster.call(f"produce {topic} --format json", input="".join(lines))


def check_records(cluster: Cluster, topics: dict[str, int], values: list[str]) -> None:
    for topic, partitions in topics.items():
        found: dict[int, list[str]] = {}
        for line in cluster.run("consume", topic, "--format", "json", "--output", "json").splitlines():
            record = json.loads(line)
            found.setdefault(record["partition"], []).extend({record["value"]} - {"kafka"})
        expect(found == dict.fromkeys(range(partitions), values), f"topic {topic} does not have exactly the records that were written")


def serve_clients(cluster: Cluster, topics: dict[str, int]) -> None:
    with step("the CLI lists the topics and describes one"):
        expect(len(cluster.call("topic list")) == len(topics), "the list of topics is incomplete")
        expect(len(cluster.call("topic describe t0")["partitions"]) == topics["t0"], "the description is incomplete")
    with step("a Kafka client lists all partitions"):
        listed = json.loads(output_of("kcat", "-b", SERVER, "-L", "-J", "-m", 60))["topics"]
        led = {of["topic"]: sum(partition["leader"] > 0 for partition in of["partitions"]) for of in listed}
        expect(topics.items() <= led.items(), "a Kafka client does not see all leaders")
    with step("it writes a record, and reads a topic"):
        output_of("kcat", "-b", SERVER, "-P", "-t", "t0", "-p", 0, input="kafka\n")
        read = output_of("kcat", "-b", SERVER, "-C", "-t", "t0", "-e", "-q").split()
        expect(sorted(read) == ["first"] * topics["t0"] + ["kafka"], "a Kafka client has read other records")
    with step(f"the console serves {len(PAGES) - 1} pages, and the metrics"):
        for page in PAGES:
            output_of("curl", "-fsS", "--noproxy", "*", f"http://{HOST}:{PORT + 200}/{page}")


def measure(cluster: Cluster, count: int, partitions: int) -> None:
    sizes = [min(TOPIC_PARTITIONS, partitions - first) for first in range(0, partitions, TOPIC_PARTITIONS)]
    topics = {f"t{number}": size for number, size in enumerate(sizes)}
    victim, added = count - 2, count - 1
    with step(f"{count - 1} nodes form a cluster"):
        for number in range(added):
            cluster.start(number)
        cluster.wait("all nodes are up", "cluster info", nodes_up=added)
    with step(f"{partitions:,} partitions are created"):
        for topic, size in topics.items():
            cluster.call(f"topic create {topic} --partitions {size} --replication-factor 3")
        cluster.wait("the cluster is healthy", "cluster health")
    time.sleep(SETTLE_SECONDS)
    before = cluster.cpu_seconds()
    time.sleep(IDLE_SECONDS)
    show("CPU use of an idle node, % of a core", (cluster.cpu_seconds() - before) / IDLE_SECONDS / added * 100)
    show("memory of a node, MB", cluster.memory_mb())
    with step("each partition gets a record"):
        write(cluster, topics, "first")
    serve_clients(cluster, topics)
    leaders = cluster.leaders(without=-1)
    with step(f"kill -9: its {leaders - cluster.leaders(without=victim):,} partitions have new leaders"):
        cluster.kill(victim)
        wait_until("all partitions have leaders", lambda: cluster.leaders(without=victim) >= leaders)
    cluster.wait("the node is down", "cluster info", nodes_up=added - 1)
    with step("the node restarts, and the cluster is healthy"):
        cluster.start(victim)
        cluster.wait("the cluster is healthy", "cluster health")
    with step(f"node {count} joins, and gets its share"):
        cluster.start(added)
        cluster.wait("the node has joined", "cluster info", nodes_up=count)
        cluster.wait("the rebalance has ended", "cluster tasks", evening=False, moves=[])
    leaving = cluster.node(victim)
    with step(f"a node with {leaving['replicas']:,} replicas is removed"):
        cluster.call(f"node remove {leaving['id']} --wait 0s")
        cluster.wait("the node is removed", "cluster info", nodes=added)
        cluster.wait("the cluster is healthy", "cluster health")
    with step("each partition gets another record, and has exactly both"):
        write(cluster, topics, "second")
        check_records(cluster, topics, ["first", "second"])


def main() -> None:
    sizes = [size.split(":") for size in sys.argv[2:]]
    if not sizes or not all(len(size) == 2 and all(map(str.isdecimal, size)) and int(size[0]) > 4 and int(size[1]) for size in sizes):
        sys.exit(__doc__)
    exit_on_signals()
    for count, partitions in sizes:
        print(f"{count} nodes, {int(partitions):,} partitions", flush=True)
        with ExitStack() as stack:
            work = stack.enter_context(bench_directory())
            cluster = Cluster(Path(sys.argv[1]).resolve(), work)
            stack.callback(cluster.stop)
            try:
                measure(cluster, int(count), int(partitions))
            except (Failed, subprocess.TimeoutExpired) as failed:
                sys.exit(f"bench-limits: {failed}")


if __name__ == "__main__":
    main()
