#!/usr/bin/env python3
"""Measures clients with their default settings on disks of several speeds: docs/benchmarks.md.

    scripts/bench-sweep.py BIN_DIR [BIN_DIR|kafka]...

In the environment:
    CASES                  some of 1 to 11, bulk, tls, backlog, curve, retention and distant [all of them]
    PLOT                   an SVG file for the case `curve`; needs gnuplot [none]
    RUNS=1                 rounds of each case; a figure is the median of that many
    RUN_SECONDS=10         the duration of each phase
    RETENTION_SECONDS=1200 the duration of the full load in the case `retention`
    BENCH_DIR              a directory on the disk to measure [the system's temporary directory]; some 20 GB are needed there for a while
"""

import json
import os
import shutil
import statistics
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple

from bench.sweep_systems import SOURCES, System
from harness import packages
from harness.checks import STEP_SECONDS, Failed
from harness.cli import Cli
from harness.packages import CLIENTS, Missing
from harness.processes import exit_on_signals, output_of

SECONDS, RETENTION_SECONDS = int(os.environ.get("RUN_SECONDS", "10")), int(os.environ.get("RETENTION_SECONDS", "1200"))
RUNS = int(os.environ.get("RUNS", "1"))
RECORD_BYTES, REPLICAS, LIGHT_RATE, KAFKA_WARM_UP_SECONDS = 1024, 3, 1000, 60
# Quorate throttles consumers only of records that are older than 10 s.
BACKLOG_AGE_SECONDS = 11
# The loads of the case `curve`, in MB/s. Closer to a system's maximum, its latency would only show that the CPUs are saturated.
CURVE_LOADS, CURVE_UP_TO = (2, 5, 10, 15, 20, 30, 40, 55, 70, 100, 150, 200, 300), 0.7
# A JVM compiles its hot code, and starts to use the CPU's AES instructions, only after many seconds on busy cores.
JAVA_WARM_UP_SECONDS = 20
JAVA = ["java", "-Xmx2G", "-XX:+UseSerialGC"]


@dataclass(frozen=True)
class Case:
    sync_ms: int = 2
    partitions: int = 100
    client: str = "java"
    producers: int = 1
    keys: str = "unkeyed"


class Figures(NamedTuple):
    mb_per_s: float
    p50_ms: float
    p99_ms: float
    syncs_per_mb: float
    writes_per_mb: float
    bytes_per_byte: float


# The numbered cases contain each pair of values, except that `quorate bench` always spreads its records as keys would.
CASES = {
    "1": Case(0, 1, "java", 1, "unkeyed"),
    "2": Case(0, 100, "librdkafka", 50, "unkeyed"),
    "3": Case(0, 1000, "sdk", 50, "keyed"),
    "4": Case(2, 1, "librdkafka", 1, "keyed"),
    "5": Case(2, 100, "sdk", 1, "keyed"),
    "6": Case(2, 1000, "java", 50, "unkeyed"),
    "7": Case(10, 1, "sdk", 50, "keyed"),
    "8": Case(10, 100, "java", 1, "keyed"),
    "9": Case(10, 1000, "librdkafka", 1, "unkeyed"),
    "10": Case(2, 1000, "java", 50, "keyed"),
    "11": Case(2, 4, "java", 1, "unkeyed"),
    "bulk": Case(2, 4, "sdk", 4, "keyed"),
    "tls": Case(),
    "backlog": Case(),
    "curve": Case(),
    "retention": Case(partitions=4),
    "distant": Case(),
}


class Sweep:
    def __init__(self, programs: Path) -> None:
        self.quorate, self.kept = programs / "quorate", programs.parent / "kafka-clients"
        self.java = [*JAVA, "-cp", packages.classes(CLIENTS / "apache-kafka", self.kept)]
        self.environment = os.environ | packages.prepare(CLIENTS / "confluent-kafka", self.kept).variables
        self.curves: dict[str, str] = {}
        self.has_failed = False

    def tool(self, system: System, name: str, line: str) -> str:
        return output_of(*self.java, f"org.apache.kafka.tools.{name}", "--bootstrap-server", system.servers(), *line.split())

    def load(self, system: System, topic: str, case: Case, *phases: tuple[int, int]) -> list[Any]:
        """Runs phases of a rate and a duration, where 0 is full speed. Kafka gets librdkafka in place of the SDK."""
        if case.client == "sdk" and not system.is_kafka:
            common = f"--server {system.servers()} --topic {topic} --producers {case.producers}"
            lines = [(f"latency --warm-up 0s --rate {rate}" if rate else "produce") + f" --seconds {seconds}" for rate, seconds in phases]
            cli = Cli(self.quorate, system.work, STEP_SECONDS)
            return [cli.call(f"bench {line} {common}") for line in lines]
        program = [*self.java, SOURCES / "Load.java"] if case.client == "java" else [sys.executable, SOURCES / "load.py"]
        command = [*program, system.servers(topic == "tls"), topic, str(case.producers), case.keys, *(f"{a}:{b}" for a, b in phases)]
        environment = self.environment | ({"CA": str(system.certificate)} if topic == "tls" else {})
        output = output_of(*command, env=environment, seconds=sum(seconds for _, seconds in phases) + 600)
        return [json.loads(line) for line in output.splitlines() if line.startswith("{")]

    def drain(self, system: System, case: Case, records: int) -> tuple[float, Any]:
        """Returns the MB/s of a consumer of the backlog, and the result of the light load beside it."""
        time.sleep(BACKLOG_AGE_SECONDS - 5)
        with ThreadPoolExecutor() as pool:
            light = pool.submit(self.load, system, "backlog", case, (LIGHT_RATE, 3), (LIGHT_RATE, 2 * SECONDS))
            time.sleep(5)
            output = self.tool(system, "ConsumerPerformance", f"--topic backlog --num-records {records} --timeout 60000")
            return float(output.split()[-1]) * RECORD_BYTES / 1e6, light.result()[-1]

    def trace_curve(self, system: System, case: Case, highest: float) -> None:
        phases = [(load * 10**6 // RECORD_BYTES, SECONDS) for load in CURVE_LOADS if load <= CURVE_UP_TO * highest]
        # The first phase warms up the client.
        results = self.load(system, "curve", case, *phases[-1:], *phases)[1:]
        name = "Kafka" if system.is_kafka else f"build-{len(self.curves) + 1}" if "Quorate" in self.curves else "Quorate"
        self.curves[name] = "".join(f"{at['mb_per_s']:.1f} {at['ack_ms']['p50']:.1f} {at['ack_ms']['p99']:.1f}\n" for at in results)
        print(f"{name}: MB/s, p50 and p99 in ms\n{self.curves[name]}", end="", file=sys.stderr)

    def plot(self, file: str) -> None:
        data = f'names = "{" ".join(self.curves)}"\n$points << END\n' + "\n\n".join(self.curves.values()) + "END\n"
        script = data + (SOURCES / "curve.gnuplot").read_text()
        Path(file).write_text(output_of("gnuplot", input=script, seconds=60))

    def measure(self, system: System, name: str, case: Case, seconds: int, is_last: bool = True) -> Figures:
        retention = f"--config retention.bytes={256 << 20} --config segment.bytes={64 << 20}" * (name == "retention")
        shape = f"--partitions {case.partitions} --replication-factor {REPLICAS}"
        self.tool(system, "TopicCommand", f"--create --topic {name} {shape} {retention}")
        system.set_sync_delay(case.sync_ms)
        before = system.disk_counters()
        warm_up = JAVA_WARM_UP_SECONDS if case.client == "java" else (SECONDS + 1) // 2
        phases = self.load(system, name, case, (0, warm_up), (0, seconds), (LIGHT_RATE, SECONDS))
        records, mb_per_s, light = sum(phase["messages"] for phase in phases), phases[1]["mb_per_s"], phases[2]
        stored_mb = records * RECORD_BYTES * REPLICAS / 1e6
        syncs, writes, written = ((now - then) / stored_mb for then, now in zip(before, system.disk_counters(), strict=True))
        if name == "backlog":
            mb_per_s, light = self.drain(system, case, records)
        if name == "curve" and is_last:
            self.trace_curve(system, case, mb_per_s)
        system.set_sync_delay(0)
        self.tool(system, "TopicCommand", f"--delete --topic {name}")
        return Figures(mb_per_s, light["ack_ms"]["p50"], light["ack_ms"]["p99"], syncs, writes, written / 1e6)

    def medians(self, system: System, name: str, case: Case, seconds: int) -> str:
        rounds = [self.measure(system, name, case, seconds, is_last=number == RUNS) for number in range(1, RUNS + 1)]
        if RUNS > 1:
            print(f"{name}: MB/s in each round:", *(f"{figures.mb_per_s:.1f}" for figures in rounds), file=sys.stderr)
        return "{:7.1f} {:7.1f} {:7.1f} {:8.1f} {:9.1f} {:6.2f}".format(*map(statistics.median, zip(*rounds, strict=True)))

    def run(self, label: str, names: list[str]) -> list[str]:
        """Runs cases on a new cluster until one fails. Returns the remaining ones."""
        with ExitStack() as stack:
            system = System(label, self.kept, stack, is_distant=names == ["distant"])
            if system.is_kafka:
                self.measure(system, "warm", Case(), KAFKA_WARM_UP_SECONDS)
            for count, name in enumerate(names, 1):
                case, seconds = CASES[name], RETENTION_SECONDS if name == "retention" else SECONDS
                what = f"{name:9} {case.sync_ms:7} {case.partitions:10} {case.producers:3} {case.client:10} {case.keys:7}"
                try:
                    print(what, self.medians(system, name, case, seconds), label, flush=True)
                except Failed as failed:
                    print(f"bench-sweep: case {name} of {label}: {failed}", file=sys.stderr)
                    self.has_failed = True
                    return names[count:]
        return []


def main() -> None:
    systems, names = sys.argv[1:], os.environ.get("CASES", " ".join(CASES)).split()
    if not systems or not Path(systems[0], "quorate").is_file() or not set(names) <= set(CASES):
        sys.exit(__doc__)
    if "PLOT" in os.environ and not shutil.which("gnuplot"):
        sys.exit("bench-sweep: PLOT needs gnuplot, which is not installed: apt-get install gnuplot-nox")
    exit_on_signals()
    print("CASE      SYNC MS PARTITIONS PRODUCERS      RECORDS    MB/S  P50 MS  P99 MS SYNCS/MB WRITES/MB  BYTES SYSTEM")
    try:
        sweep = Sweep(Path(systems[0]).resolve())
        for is_distant in (False, True):
            for system in systems:
                remaining = [name for name in names if (name == "distant") == is_distant]
                while remaining:
                    remaining = sweep.run(system, remaining)
        if "PLOT" in os.environ and sweep.curves:
            sweep.plot(os.environ["PLOT"])
    except (Failed, Missing, OSError, subprocess.TimeoutExpired) as failed:
        sys.exit(f"bench-sweep: {failed}")
    sys.exit(int(sweep.has_failed))


if __name__ == "__main__":
    main()
