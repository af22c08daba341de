#!/usr/bin/env python3
"""Checks that nodes of two builds elect leaders, transfer leadership and move replicas in both directions, under load.

    chaos-tests/tests/mixed_versions.py OLD_BIN_DIR NEW_BIN_DIR
"""

import random
import subprocess
import sys
import tempfile
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "scripts"))

from harness.checks import STEP_SECONDS, Failed, expect, wait_until  # noqa: E402
from harness.cluster import LocalCluster  # noqa: E402
from harness.processes import exit_on_signals  # noqa: E402

PARTITIONS, TIMEOUT = 24, 120


class Cluster(LocalCluster):
    """Nodes 1 and 2 run the first build, and all others the second. The old build forms the cluster, which keeps its level."""

    def __init__(self, builds, first, second, stack):
        work = stack.enter_context(tempfile.TemporaryDirectory(prefix="mixed-versions-"))
        super().__init__(builds["old"], Path(work), seconds=STEP_SECONDS)
        self.builds = builds
        self.names = {1: first, 2: first, 3: second, 4: second}
        self.flags = [f"--timeout={TIMEOUT}s"]
        stack.enter_context(self)
        self.start()
        for node in (1, 2, 3):
            if self.names[node] == "new":
                self.restart_with_its_build(node)

    def node_program(self, node):
        return self.builds[self.names[node]] / "quorate-node"

    def restart_with_its_build(self, node):
        self.restart(node, QUORATE_NODE_BIN=str(self.node_program(node)))
        self.run("cluster", "health", "--watch", "--exit-when-healthy")
        pid = self.pids()[node - 1]
        # Under emulation, the executable of the process is the emulator.
        program = self.node_program(node).resolve()
        expect(f" {program}" in Path(f"/proc/{pid}/maps").read_text(), f"node {node} runs another build")

    def partitions(self, topic="load"):
        return self.call(f"topic describe {topic}")["partitions"]

    def leaders(self):
        return Counter(partition["leader"] for partition in self.partitions())

    def is_led_by(self, *nodes):
        return {*self.leaders(), self.call("cluster info")["metadata_leader"]} <= set(nodes)

    def report(self, step):
        """Waits until every partition has accepted further records."""
        ends = [partition["high_watermark"] or 0 for partition in self.partitions()]

        def all_have_grown():
            return all((partition["high_watermark"] or 0) > ends[partition["partition"]] for partition in self.partitions())

        wait_until("all partitions grow", all_have_grown, TIMEOUT)
        print(step, flush=True)

    def transfer(self, to):
        others = {1, 2, 3} - {to}
        for node in others:
            self.run("node", "drain", node)
        wait_until(f"node {to} leads all groups", lambda: self.is_led_by(to), TIMEOUT)
        self.report(f"transferred all leadership to node {to} ({self.names[to]})")
        for node in others:
            self.run("node", "undrain", node)


def feed(producer, done):
    """Writes about 1,000 records/s, with pauses: only a follower with all committed entries can take over, even the slower one."""
    count, pauses = 0, random.Random(1)
    while not done.wait(pauses.uniform(0, 0.2)):
        producer.stdin.write("".join(f"{number}:{number}\n" for number in range(count, count + 100)))
        producer.stdin.flush()
        count += 100
    producer.stdin.close()
    return count


def operate(cluster):
    names, winners = cluster.names, Counter()
    cluster.transfer(to=3)
    # Each survivor needs the vote of the other build. Only the longer log wins, so one round may not test both.
    for _ in range(5):
        cluster.transfer(to=1)
        cluster.kill(1)
        wait_until("the survivors lead", lambda: cluster.is_led_by(2, 3), TIMEOUT)
        winners += cluster.leaders()
        cluster.report(f"killed node 1: {winners[2]} elections won by the {names[2]} build, {winners[3]} by the {names[3]} one")
        cluster.restart_with_its_build(1)
        if winners[2] and winners[3]:
            break
    expect(winners[2] > 0 and winners[3] > 0, "one build has won no election")
    # Without node 3, the new node receives all entries and snapshots from the other build.
    cluster.run("node", "drain", 3)
    cluster.local("add", QUORATE_NODE_BIN=str(cluster.node_program(4)))
    cluster.run("node", "remove", 1)
    placed = {replica["node"] for topic in ("load", "trimmed") for of in cluster.partitions(topic) for replica in of["replicas"]}
    expect(placed == {2, 3, 4}, f"the replicas are on nodes {placed}")
    expect("installed a snapshot" in cluster.local("logs", 4), "node 4 has received no snapshot")
    cluster.report(f"moved all replicas from node 1 ({names[1]}) to node 4 ({names[4]})")


def check(builds, first, second):
    with ExitStack() as stack:
        cluster, done = Cluster(builds, first, second, stack), threading.Event()
        cluster.run("topic", "create", "load", "--partitions", PARTITIONS)
        cluster.run("topic", "create", "trimmed", "--partitions", 1)
        cluster.run("produce", "trimmed", input="gone\n")
        cluster.run("topic", "trim", "trimmed", "--partition", 0, "--before", 1, "--yes")
        producer = cluster.spawn("produce", "load", "--key-separator=:", stdin=subprocess.PIPE, text=True)
        fed = stack.enter_context(ThreadPoolExecutor()).submit(feed, producer, done)
        stack.callback(producer.kill)
        operate(cluster)
        done.set()
        count = fed.result(TIMEOUT)
        expect(producer.wait(TIMEOUT) == 0, "the producer has failed")
        logs = [list(map(int, cluster.run("consume", "load", "--partition", at, "--format", r"%v\n").split())) for at in range(PARTITIONS)]
        expect(all(log == sorted(log) for log in logs), "records are out of order")
        expect(sorted(sum(logs, [])) == list(range(count)), "records are lost or duplicated")
        print(f"all {count} records are there, once and in order")


def main():
    if len(sys.argv) != 3 or not all(Path(build, "quorate-node").is_file() for build in sys.argv[1:]):
        sys.exit(__doc__)
    builds = {"old": Path(sys.argv[1]).resolve(), "new": Path(sys.argv[2]).resolve()}
    exit_on_signals()
    try:
        check(builds, "old", "new")
        check(builds, "new", "old")
    except (Failed, TimeoutError, BrokenPipeError, subprocess.TimeoutExpired) as failed:
        sys.exit(f"mixed versions: {failed}")


if __name__ == "__main__":
    main()
