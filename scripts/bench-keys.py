#!/usr/bin/env python3
"""Measures key streams in Quorate, and conditional appends in NATS JetStream and PostgreSQL: docs/benchmarks.md.

    scripts/bench-keys.py BIN_DIR

In the environment:
    RECORDS=10000000   the records of the large topic, 20 for each key; the small topic has a tenth of them
    RUNS=3             rounds; a figure is the median of that many runs
    RUN_SECONDS=5      the duration of one run
    SYSTEMS            some of quorate, nats, nats-sync and postgresql [all of them]
    BENCH_DIR          a directory on the disk to measure [the system's temporary directory]; some 15 GB are needed there for a while
"""

import json
import os
import re
import subprocess
import sys
import time
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from harness import packages
from harness.checks import STEP_SECONDS, Failed, expect, wait_until
from harness.cluster import LocalCluster
from harness.ports import HOST, free_ports
from harness.processes import exit_on_signals, output_of
from harness.rounds import Figures, Rounds
from harness.settings import bench_directory, number

NATS_SOURCES = Path(__file__).resolve().parent / "bench/keys-nats"
SYSTEMS = ("quorate", "nats", "nats-sync", "postgresql")
WRITERS, RECORDS_PER_KEY, VALUE_BYTES = 300, 20, 200
# The wait for the index is part of a measured duration.
POLL_SECONDS = 0.05
# A label, a figure, what it is compared with, and the goal for the ratio.
LINES = [
    ("conditional appends/s", "conditional", "unconditional", "at least 0.8"),
    ("conditional appends/s", "conditional", "nats-sync", "at least 2"),
    ("conditional appends/s", "conditional", "postgresql", "at least 2"),
    ("conditional appends/s", "conditional", "nats", ""),
    ("loading a key, p50, ms", "load", "one append", "at most 3"),
    ("loading a key, p50, ms", "load", "small topic", "at most 1.5"),
    ("loading a key that was written in bulk, p50, ms", "load of bulk", "one append", ""),
    ("bulk produce, 200 bytes, MB/s", "indexed 200", "plain 200", "at least 0.4"),
    ("bulk produce, 1 KiB, MB/s", "indexed 1024", "plain 1024", "at least 0.8"),
    ("index size, bytes", "index bytes", "records", "at most 24"),
    ("pause after killing a leader, ms", "conditional pause", "append pause", "at most 1.5"),
]
RECORDS, RUNS, SECONDS = max(number("RECORDS", 10_000_000), 200_000), number("RUNS", 3), number("RUN_SECONDS", 5)


class QuorateBench:
    def __init__(self, programs: Path, work: Path) -> None:
        self.cluster, self.input = LocalCluster(programs, work, seconds=STEP_SECONDS), work / "input"

    def keys(self, topic: str, options: str = "") -> Any:
        return self.cluster.call(f"bench keys {topic} --seconds {SECONDS} {options}")

    def write_input(self, count: int, size: int, keys: int, prefix: str = "") -> None:
        value = "x" * size
        with self.input.open("w") as file:
            file.writelines(f"{prefix}{index % keys}:{value}\n" for index in range(count))

    def produce(self, topic: str, options: str = "") -> float:
        """Returns the MB/s, counted until the leaders have indexed the records."""
        produced = self.cluster.call(f"produce {topic} --key-separator : --file {self.input} --timeout 60s {options}")
        began = time.monotonic()
        self.wait_for_index(topic)
        return float(produced["bytes"] / 1e6 / (produced["seconds"] + time.monotonic() - began))

    def wait_for_index(self, topic: str) -> None:
        def is_complete() -> bool:
            return all(of["indexed_to"] == of["end_offset"] for of in self.index(topic))

        wait_until("the index is complete", is_complete, poll_seconds=POLL_SECONDS)

    def replicas(self, topic: str) -> list[Any]:
        partitions = self.cluster.call(f"topic describe {topic}")["partitions"]
        return [replica for partition in partitions for replica in partition["replicas"]]

    def is_in_sync(self, topic: str) -> bool:
        return all(replica["state"] == "in_sync" for replica in self.replicas(topic))

    def index(self, topic: str) -> Any:
        return self.cluster.call(f"topic describe {topic}").get("key_index", [])

    def create(self, topic: str, options: str = "--index-keys") -> None:
        self.cluster.call(f"topic create {topic} --partitions 4 {options}")

    def bulk(self) -> Figures:
        for size in (VALUE_BYTES, 1024):
            self.write_input(RECORDS * 20 // size, size, RECORDS // RECORDS_PER_KEY)
            for _ in range(RUNS):
                for topic, options in (("plain", ""), ("indexed", "--index-keys")):
                    self.create(topic, options)
                    yield f"{topic} {size}", self.produce(topic)
                    self.cluster.call(f"topic delete {topic} --yes")

    def fill(self, topic: str, count: int) -> None:
        """The keys 0 to 499 get each record in a batch of its own, at 20 places between bulk writes of all other keys."""
        self.create(topic)
        other = self.input.with_name("other")
        self.write_input(count // RECORDS_PER_KEY - 500, VALUE_BYTES, count, "bulk-")
        self.input.rename(other)
        self.write_input(500, VALUE_BYTES, 500)
        for _ in range(RECORDS_PER_KEY):
            self.produce(topic, "--batch-size 1")
            self.cluster.call(f"produce {topic} --key-separator : --file {other} --timeout 60s")
        self.wait_for_index(topic)

    def pause(self, operation: str) -> float:
        """Returns the longest latency while a leader is killed."""
        leader = self.cluster.call("topic describe large")["partitions"][0]["leader"]
        line = f"bench keys large --seconds 4 --clients 16 --operation {operation} --output json"
        with self.cluster.spawn(*line.split(), stdout=subprocess.PIPE) as bench:
            time.sleep(1)
            self.cluster.kill(leader)
            output = bench.communicate(timeout=STEP_SECONDS)[0]
        expect(bench.returncode == 0, "the writers did not survive the loss of a leader")
        self.cluster.restart(leader)
        wait_until("all replicas are in sync", lambda: self.is_in_sync("large"), poll_seconds=POLL_SECONDS)
        return float(json.loads(output)["ack_ms"]["max"])

    def measure(self) -> Figures:
        yield from self.bulk()
        self.fill("small", RECORDS // 10)
        self.fill("large", RECORDS)
        yield from (("index bytes", sum(of["bytes"] for of in self.index("large"))), ("records", RECORDS))
        self.create("plain", "")
        self.create("bulk")
        self.write_input(RECORDS // 10, VALUE_BYTES, RECORDS // 10 // RECORDS_PER_KEY)
        self.produce("bulk")
        for _ in range(RUNS):
            for name, topic in (("load", "large"), ("small topic", "small"), ("load of bulk", "bulk")):
                yield name, self.keys(topic, "--operation read --keys 500")["ack_ms"]["p50"]
            yield "one append", self.keys("plain", "--operation append")["ack_ms"]["p50"]
        for _ in range(RUNS):
            for name, operation in (("conditional", "conditional"), ("unconditional", "append")):
                yield name, self.keys("large", f"--clients {WRITERS} --operation {operation}")["messages_per_s"]
        for _ in range(RUNS):
            for operation in ("conditional", "append"):
                yield f"{operation} pause", self.pause(operation)


def quorate(programs: Path, work: Path, stack: ExitStack) -> Figures:
    bench = QuorateBench(programs, work)
    stack.callback(bench.cluster.stop)
    bench.cluster.start()
    yield from bench.measure()


def nats(system: str, programs: Path, work: Path, stack: ExitStack) -> Figures:
    (program,) = packages.prepare(NATS_SOURCES, programs.parent / "kafka-clients").command
    base, sync = free_ports(), "always" if system == "nats-sync" else "2m"
    routes = json.dumps([f"nats://{HOST}:{base + 100 + node}" for node in range(3)])
    for node in range(3):
        config = work / f"{node}.conf"
        config.write_text(
            f'server_name: n{node}\nlisten: {HOST}:{base + node}\njetstream {{ store_dir: "{work}/{node}", sync_interval: {sync} }}\n'
            f"cluster {{ name: bench, listen: {HOST}:{base + 100 + node}, routes: {routes} }}\n"
        )
        stack.callback(stack.enter_context(subprocess.Popen([program, "serve", config], stderr=subprocess.DEVNULL)).kill)
    for _ in range(RUNS):
        yield system, float(output_of(program, "write", f"nats://{HOST}:{base}", WRITERS, SECONDS))


def postgresql(work: Path, stack: ExitStack) -> Figures:
    found = sorted(Path("/usr/lib/postgresql").glob("*/bin/initdb"))
    expect(bool(found), "PostgreSQL is not installed; run apt-get install postgresql, or omit it from SYSTEMS")
    tools, base = found[-1].parent, free_ports()
    # PostgreSQL does not run as root.
    options: dict[str, Any] = {"cwd": work, "user": "postgres"} if os.geteuid() == 0 else {"cwd": work}
    work.chmod(0o777)
    server = ["--host", HOST, "--port", base, "--username", "bench"]
    output_of(tools / "initdb", "--auth", "trust", "--username", "bench", "0", **options)
    for node in range(3):
        if node > 0:
            output_of(tools / "pg_basebackup", *server, "--write-recovery-conf", "--checkpoint", "fast", "--pgdata", node, **options)
        settings = f"-p {base + node} -h {HOST} -k '' -N {WRITERS + 20} -B 512MB -c synchronous_standby_names='ANY 1 (*)'"
        output_of(tools / "pg_ctl", "start", "--pgdata", node, "--log", f"{node}.log", "--options", settings, **options)
        stack.callback(output_of, tools / "pg_ctl", "stop", "--pgdata", node, "--mode", "immediate", **options)
    table = "CREATE TABLE events (key text, version bigint, value text, PRIMARY KEY (key, version))"
    output_of(tools / "psql", *server, "--command", table, "postgres", **options)
    (work / "append.sql").write_text(
        f"\\set count :count + 1\n\\set key :count / {RECORDS_PER_KEY} * {WRITERS} + :client_id\n"
        f"INSERT INTO events VALUES (:key, :count, repeat('x', {VALUE_BYTES}));\n"
    )
    for index in range(RUNS):
        load = ["--no-vacuum", "--protocol", "prepared", "--client", WRITERS, "--time", SECONDS, "--define", f"count={index * 10**9}"]
        output = output_of(tools / "pgbench", *server, *load, "--file", "append.sql", "postgres", **options)
        rates = re.findall(r"^tps = (\S+)", output, re.MULTILINE)
        expect(bool(rates), "pgbench has completed no transaction; raise RUN_SECONDS")
        yield "postgresql", float(rates[0])


def main() -> None:
    systems = os.environ.get("SYSTEMS", " ".join(SYSTEMS)).split()
    if len(sys.argv) != 2 or not set(systems) <= set(SYSTEMS):
        sys.exit(__doc__)
    programs = Path(sys.argv[1]).resolve()
    exit_on_signals()
    rounds = Rounds()
    try:
        for system in systems:
            with ExitStack() as stack:
                work = stack.enter_context(bench_directory())
                starts = {"quorate": quorate(programs, work, stack), "postgresql": postgresql(work, stack)}
                rounds.record(starts.get(system) or nats(system, programs, work, stack))
    except (Failed, packages.Missing, subprocess.TimeoutExpired) as failed:
        sys.exit(f"bench-keys: {failed}")
    print(f"{'FIGURE':48} {'VALUE':>12}  {'COMPARED WITH':26} {'RATIO':>6}  GOAL")
    for label, name, other, goal in LINES:
        if name in rounds and other in rounds:
            ours, theirs = rounds.median(name), rounds.median(other)
            print(f"{label:48} {ours:12.2f}  {other:14}{theirs:12.2f} {ours / theirs:6.2f}  {goal}".rstrip())


if __name__ == "__main__":
    main()
