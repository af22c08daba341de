#!/usr/bin/env python3
"""Compares `quorate mirror run` with MirrorMaker 2, from Apache Kafka to Quorate: docs/benchmarks.md.

    scripts/bench-mirror.py BIN_DIR

In the environment:
    RECORDS=500000     the records of the row default; the other backlogs are in proportion
    RUNS=2             rounds of the rows default, lz4, single and lag; a figure is the median of that many runs
    RUN_SECONDS=10     the duration of the row lag, without its warm-up
    ROWS               some of default, lz4, single, lag, isolated, large and wide [all of them]; lag needs default
    BENCH_DIR          a directory on the disk to measure [BIN_DIR]; some 8 GB are needed there for a while
"""

import os
import shutil
import statistics
import sys
import tempfile
import time
from pathlib import Path

from bench.mirror_copiers import MIRROR_MAKER, QUORATE, Copiers
from bench.mirror_source import Backlog, Source
from harness import packages
from harness.checks import Failed, expect, wait_until
from harness.cluster import LocalCluster
from harness.processes import exit_on_signals, output_of
from harness.rounds import Figures, Rounds
from harness.settings import chosen, number
from harness.single_kafka import SingleKafka
from harness.usage import memory_mib

RATE_ROWS = ("default", "lz4", "single")
MEMORY_ROWS = ("large", "wide")
ROWS = (*RATE_ROWS, "lag", "isolated", *MEMORY_ROWS)
LAG_PARTITIONS = 4
# By the end of a figure's name.
GOALS = {"records/s": "a ratio of at least 1", "MiB": "at most 256", "isolated, s": "at most 120 for a million"}


def copy(copiers: Copiers, copier: str, row: str, backlog: Backlog) -> Figures:
    end = backlog.offsets if copier == QUORATE else backlog.records
    with copiers.running(copier, row, backlog.partitions) as process:
        began = time.monotonic()

        def is_complete() -> bool:
            nonlocal began
            asked = time.monotonic()
            copied = copiers.ends(process, row, backlog.partitions)
            if copied == 0:
                began = asked
            expect(copied <= end, f"{copier} has duplicated records of {row}")
            return copied == end

        wait_until(f"{copier} copies {row}", is_complete, poll_seconds=0.5 if row in MEMORY_ROWS else 0.03)
        seconds = time.monotonic() - began
        if row == "isolated":
            read = output_of("kcat", "-b", copiers.target.servers, "-C", "-t", row, "-o", "beginning", "-e", "-q", "-f", ".")
            expect(len(read) == backlog.records, f"{copier} has copied {len(read)} of {backlog.records} isolated records")
            yield "isolated, s", seconds
        elif row in RATE_ROWS:
            yield f"{row}, records/s", backlog.records / seconds
        yield f"{row}, peak MiB", memory_mib(process.pid, "VmHWM")


def lag(source: Source, copiers: Copiers, copier: str, topic: str, rate: float, seconds: int) -> Figures:
    source.create(topic, LAG_PARTITIONS)
    producer = source.librdkafka.Producer(source.settings)
    for partition in range(LAG_PARTITIONS):
        producer.produce(topic, "first", partition=partition)
    producer.flush()
    with copiers.running(copier, topic, LAG_PARTITIONS) as process:
        wait_until(f"{copier} starts", lambda: copiers.ends(process, topic, LAG_PARTITIONS) == LAG_PARTITIONS)
        reached, lags = source.lags(topic, copiers.target.servers, LAG_PARTITIONS, rate, seconds)
    percentiles = statistics.quantiles(lags, n=100)
    yield "lag, load per second", reached
    yield "lag, p50 ms", 1000 * percentiles[49]
    yield "lag, p99 ms", 1000 * percentiles[98]


def measure(source: Source, copiers: Copiers, rows: list[str], scale: int, runs: int, seconds: int) -> Rounds:
    rounds = Rounds()
    orders = [[QUORATE, MIRROR_MAKER][:: -1 if index % 2 else 1] for index in range(runs)]
    for row in rows:
        turns = [QUORATE] if row in MEMORY_ROWS else orders[0] if row == "isolated" else sum(orders, [])
        backlog = None if row == "lag" else source.fill(row, scale)
        for turn, copier in enumerate(turns):
            # Otherwise the page cache would be written out during the next copy.
            os.sync()
            if backlog:
                figures = copy(copiers, copier, row, backlog)
            else:
                figures = lag(source, copiers, copier, f"lag-{turn}", rounds.median(f"{MIRROR_MAKER} default, records/s") / 2, seconds)
            rounds.record((f"{copier} {name}", value) for name, value in list(figures))
    return rounds


def print_table(rounds: Rounds) -> None:
    print(f"{'FIGURE':24} {'QUORATE':>11} {'MIRRORMAKER':>11} {'RATIO':>6}  GOAL")
    for name in (name.removeprefix(f"{QUORATE} ") for name in rounds if name.startswith(QUORATE)):
        ours = rounds.median(f"{QUORATE} {name}")
        theirs = rounds.median(f"{MIRROR_MAKER} {name}") if f"{MIRROR_MAKER} {name}" in rounds else None
        comparison = f"{theirs:11.1f} {ours / theirs:6.2f}" if theirs else f"{'-':>11} {'-':>6}"
        goal = next((goal for end, goal in GOALS.items() if name.endswith(end)), "")
        print(f"{name:24} {ours:11.1f} {comparison}  {goal}".rstrip())


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    programs = Path(sys.argv[1]).resolve()
    kept = programs.parent / "kafka-clients"
    sizes = number("RECORDS", 500_000, least=100), number("RUNS", 2), number("RUN_SECONDS", 10)
    rows = sorted(set(chosen("ROWS", ROWS)), key=ROWS.index)
    if "lag" in rows and "default" not in rows:
        sys.exit("bench-mirror: the row lag takes its rate from the row default; add that to ROWS")
    if not shutil.which("kcat"):
        sys.exit("bench-mirror: kcat is not installed: apt-get install kcat")
    exit_on_signals()
    # The threads of the row lag would otherwise wait up to 5 ms for each other before they read the clock.
    sys.setswitchinterval(0.0005)
    work = Path(tempfile.mkdtemp(prefix="bench-mirror-", dir=os.environ.get("BENCH_DIR", programs)))
    try:
        with LocalCluster(programs, work) as target, SingleKafka(kept, work, ["log.cleaner.backoff.ms=1000"]) as kafka:
            target.start()
            rounds = measure(Source(kafka, kept, work), Copiers(kafka.servers, target, kept), rows, *sizes)
    except (Failed, packages.Missing) as failed:
        sys.exit(f"bench-mirror: {failed}; logs are in {work}")
    shutil.rmtree(work)
    print_table(rounds)


if __name__ == "__main__":
    main()
