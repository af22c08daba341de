#!/usr/bin/env python3
"""Measures log compaction in Quorate and in Apache Kafka: docs/benchmarks.md.

    scripts/bench-compaction.py BIN_DIR

In the environment:
    MEBIBYTES=1024     the size of the partition of 1 KiB records, half of which are superseded
    KEYS=20000000      the keys of the partition with many keys; the key map has 48 MiB for 20 million, and is scaled with them
    RUNS=3             rounds; a figure is the median of that many runs. The partition with many keys is compacted once
    PARTS              some of pass, keys, rates, latency and busy [all of them]
    BENCH_DIR          a directory on the disk to measure [BIN_DIR]; some 15 GB are needed there for a while
    BENCH_JSON         the file for the results [BIN_DIR/bench-compaction.json]
"""

import itertools
import json
import os
import random
import shutil
import statistics
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from bench.compaction_systems import WAITING, KafkaSystem, QuorateSystem, System
from harness.checks import Failed, expect
from harness.packages import Missing
from harness.processes import exit_on_signals
from harness.settings import chosen, number
from harness.usage import cpu_seconds, written_bytes

MIB = 1 << 20
# The size of Quorate's key map by default.
MAP_BYTES = 48 * MIB
KEYS = 20_000_000
APPENDS_PER_SECOND = 200
BASELINE_SECONDS = 10
READS = 5
# The time for replicas to catch up after a load, and to delete their files after a pass.
SETTLE_SECONDS = 3

# For each figure, Quorate's value and the value that it is compared with.
Figures = dict[str, tuple[float, float]]
# The label of each figure, what it is compared with, and the goal for the ratio.
ROWS = {
    "pass disk": ("disk use after a pass, MB", "Kafka", "at most 1.1"),
    "pass cpu": ("CPU time of a pass, all nodes, s", "Kafka", "at most 0.7"),
    "pass seconds": ("duration of a pass, s", "Kafka", "at most 1.5"),
    "keys copies": ("many keys: bytes written per byte kept", "Kafka", "written once"),
    "keys cpu": ("many keys: CPU time, all nodes, s", "Kafka", ""),
    "keys seconds": ("many keys: duration, s", "Kafka", ""),
    "produce none": ("producing, MB/s", "plain topic", "at least 0.9"),
    "produce lz4": ("producing with LZ4, MB/s", "plain topic", "at least 0.9"),
    "consume none": ("reading after a pass, MB/s", "plain topic", "at least 0.9"),
    "consume lz4": ("reading after a pass with LZ4, MB/s", "plain topic", "at least 0.9"),
    "latency": ("p99 of appends during a paced pass, ms", "no pass", "at most 2"),
    "busy": ("the same at half of the highest load, ms", "no pass", "at most 1.5"),
}


@dataclass
class Records:
    """A file with a record in each line. Two consecutive records have the same key, so a pass rewrites every batch."""

    file: Path
    keys: int

    @classmethod
    def write(cls, file: Path, keys: int, value_bytes: int) -> Records:
        with open(file, "w") as lines:
            for key in range(keys):
                # Half of a value compresses.
                lines.writelines(f"{key:010}:{random.randbytes(value_bytes // 4).hex():-<{value_bytes}}\n" for _ in range(2))
        return cls(file, keys)

    def configs(self) -> dict[str, object]:
        return {**WAITING, "segment.bytes": max(MIB, self.file.stat().st_size // 8)}


class Bench:
    def __init__(self, programs: Path, work: Path, mebibytes: int, keys: int) -> None:
        self.programs, self.work, self.keys = programs, work, keys
        self.records = Records.write(work / "records", mebibytes * 512, 1014)
        self.warm_up = Records.write(work / "warm-up", mebibytes * 128, 1014)

    @contextmanager
    def fresh[S: System](self, make: Callable[[Path], S]) -> Iterator[S]:
        """Each system starts empty and runs alone."""
        directory = Path(tempfile.mkdtemp(dir=self.work))
        system = make(directory)
        with system.running():
            yield system
        shutil.rmtree(directory)

    def beside_kafka(self, part: str, records: Records, map_bytes: int) -> Figures:
        with self.fresh(lambda work: QuorateSystem(self.programs, work, map_bytes)) as quorate:
            ours = self.one_pass(quorate, records)
        with self.fresh(lambda work: KafkaSystem(self.programs.parent / "kafka-clients", work, map_bytes)) as kafka:
            theirs = self.one_pass(kafka, records)
        # Kafka does not preallocate, so its disk use is the size of the records that are kept.
        for figures in (ours, theirs):
            figures["copies"] = figures["written"] / theirs["disk"]
        return {f"{part} {name}": (ours[name], theirs[name]) for name in ours}

    def one_pass(self, system: System, records: Records) -> dict[str, float]:
        # A JVM gets fast only after some time.
        load(system, "warm-up", self.warm_up)
        system.compact("warm-up", 2 * self.warm_up.keys)
        time.sleep(SETTLE_SECONDS)
        pids, disk = system.cluster.pids(), system.disk_bytes()
        load(system, "measured", records)
        cpu, written, began = cpu_seconds(pids), written_bytes(pids), time.monotonic()
        system.compact("measured", 2 * records.keys)
        seconds = time.monotonic() - began
        time.sleep(SETTLE_SECONDS)
        figures = {
            "seconds": seconds,
            "cpu": cpu_seconds(pids) - cpu,
            "disk": (system.disk_bytes() - disk) / 1e6,
            "written": (written_bytes(pids) - written) / 1e6,
        }
        # Kafka has one more record, in its active segment.
        left = system.count("measured")
        expect(left - records.keys in (0, 1), f"compaction has left {left} records of {records.keys} keys")
        return figures

    def half_dead(self) -> Figures:
        return self.beside_kafka("pass", self.records, MAP_BYTES)

    def many_keys(self) -> Figures:
        records = Records.write(self.work / "keys", self.keys, 16)
        # Kafka needs a map of more than 1 MiB.
        return self.beside_kafka("keys", records, max(2 * MIB, MAP_BYTES * self.keys // KEYS))

    def rates(self) -> Figures:
        figures: Figures = {}
        for codec in ("none", "lz4"):
            with self.fresh(lambda work: QuorateSystem(self.programs, work, MAP_BYTES)) as system:
                produce_rate(system, "warm-up", {}, self.warm_up, codec)
                configs = self.records.configs()
                plain = produce_rate(system, "plain", {"segment.bytes": configs["segment.bytes"]}, self.records, codec)
                figures[f"produce {codec}"] = produce_rate(system, "compacted", configs, self.records, codec), plain
                system.compact("compacted", 2 * self.records.keys)
                time.sleep(SETTLE_SECONDS)
                # A read takes less than a second, and the first one also warms up the nodes.
                reads = [[read_rate(system, topic, self.records) for topic in ("compacted", "plain")] for _ in range(READS)]
                compacted, plain = map(statistics.median, zip(*reads, strict=True))
                figures[f"consume {codec}"] = compacted, plain
        return figures

    def latency(self) -> Figures:
        with self.fresh(lambda work: QuorateSystem(self.programs, work, MAP_BYTES, is_paced=True)) as system, ThreadPoolExecutor() as pool:
            load(system, "measured", self.records)
            latencies = system.append_latencies("measured", APPENDS_PER_SECOND)
            # The first second is a warm-up.
            without = list(itertools.islice(latencies, APPENDS_PER_SECOND, (1 + BASELINE_SECONDS) * APPENDS_PER_SECOND))
            running = pool.submit(system.compact, "measured", 2 * self.records.keys)
            during = list(itertools.takewhile(lambda _: not running.done(), latencies))
            running.result()
        return {"latency": (p99_ms(during), p99_ms(without))}

    def busy(self) -> Figures:
        """Compares the median p99 of short runs on another topic: during a pass, and before and after it."""
        with self.fresh(lambda work: QuorateSystem(self.programs, work, MAP_BYTES, is_paced=True)) as system, ThreadPoolExecutor() as pool:
            load(system, "measured", self.records)
            system.json("topic", "create", "busy", "--partitions", "4")
            rate = int(system.json("bench", "produce", "--topic", "busy", "--seconds", "3")["messages_per_s"] / 2)
            command = f"bench latency --topic busy --rate {rate} --seconds 2 --warm-up 200ms".split()
            runs = (system.json(*command)["ack_ms"]["p99"] for _ in itertools.count())
            before = list(itertools.islice(runs, 3))
            running = pool.submit(system.compact, "measured", 2 * self.records.keys)
            during = [next(runs), *itertools.takewhile(lambda _: not running.done(), itertools.islice(runs, 7))]
            running.result()
            time.sleep(SETTLE_SECONDS)
            return {"busy": (statistics.median(during), statistics.median([*before, *itertools.islice(runs, 3)]))}


def load(system: System, topic: str, records: Records) -> None:
    system.create(topic, records.configs())
    system.load(topic, records.file)
    os.sync()
    time.sleep(SETTLE_SECONDS)


def produce_rate(system: QuorateSystem, topic: str, configs: dict[str, object], records: Records, codec: str) -> float:
    system.create(topic, configs)
    os.sync()
    time.sleep(SETTLE_SECONDS)
    began = time.monotonic()
    system.json("produce", topic, "--file", str(records.file), "--key-separator", ":", "--compression", codec)
    return records.file.stat().st_size / 1e6 / (time.monotonic() - began)


def read_rate(system: QuorateSystem, topic: str, records: Records) -> float:
    return float(system.json("bench", "consume", "--topic", topic, "--messages", str(records.keys))["mb_per_s"])


def p99_ms(seconds: list[float]) -> float:
    return sorted(seconds)[len(seconds) * 99 // 100] * 1000


def print_table(runs: list[Figures]) -> None:
    print(f"{'FIGURE':40} {'QUORATE':>9}  {'BESIDE IT':21} {'RATIO':>6}  GOAL")
    for name, (label, beside, goal) in ROWS.items():
        if pairs := [run[name] for run in runs if name in run]:
            ours, theirs = (statistics.median(values) for values in zip(*pairs, strict=True))
            print(f"{label:40} {ours:9.2f}  {beside:11} {theirs:9.2f} {ours / theirs:6.2f}  {goal}".rstrip())


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    programs = Path(sys.argv[1]).resolve()
    rounds, mebibytes, keys = number("RUNS", 3), number("MEBIBYTES", 1024, least=8), number("KEYS", KEYS, least=100_000)
    known = {"pass": Bench.half_dead, "keys": Bench.many_keys, "rates": Bench.rates, "latency": Bench.latency, "busy": Bench.busy}
    parts = chosen("PARTS", known)
    if not shutil.which("kcat"):
        sys.exit("bench-compaction: kcat is not installed: apt-get install kcat")
    exit_on_signals()
    work = Path(tempfile.mkdtemp(prefix="bench-compaction-", dir=os.environ.get("BENCH_DIR", programs)))
    runs = []
    try:
        bench = Bench(programs, work, mebibytes, keys)
        for index, part in itertools.product(range(rounds), parts):
            if index == 0 or part != "keys":
                runs.append(known[part](bench))
                print(f"round {index + 1}, {part}: {runs[-1]}", file=sys.stderr)
    except (Failed, Missing) as failed:
        sys.exit(f"bench-compaction: {failed}; logs are in {work}")
    shutil.rmtree(work)
    print_table(runs)
    result = Path(os.environ.get("BENCH_JSON", programs / "bench-compaction.json"))
    result.write_text(json.dumps({"ended": time.strftime("%FT%TZ", time.gmtime()), "mebibytes": mebibytes, "keys": keys, "runs": runs}))
    print(f"all runs: {result}", file=sys.stderr)


if __name__ == "__main__":
    main()
