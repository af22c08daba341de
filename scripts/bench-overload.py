#!/usr/bin/env python3
"""Measures the throughput and a quiet client's latency while the offered load rises beyond the capacity: docs/benchmarks.md.

    scripts/bench-overload.py [NAME=]BIN_DIR...

In the environment:
    RATES           the offered loads, in records per second [1000 2000 5000 10000 20000 40000]
    RUN_SECONDS=8   the time for which each is offered
    PLOT            an SVG file; needs gnuplot [none]
    BENCH_DIR       a directory on the disk to measure [the system's temporary directory]
"""

import json
import os
import shutil
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness.checks import STEP_SECONDS, Failed
from harness.cluster import LocalCluster
from harness.processes import exit_on_signals, output_of
from harness.settings import bench_directory

RATES = [int(rate) for rate in os.environ.get("RATES", "1000 2000 5000 10000 20000 40000").split()]
SECONDS = int(os.environ.get("RUN_SECONDS", "8"))
PRODUCERS, PARTITIONS, QUIET_RATE = 40, 1000, 20
# The quiet client measures once the producers have started and the queues have filled.
QUIET_WARM_UP_SECONDS = 3


def measure(cluster: LocalCluster, rate: int) -> str:
    """Returns a row of the table. Each producer is a process, with its own connections."""
    busy = f"--topic busy --producers 1 --size 200 --batch-size 1 --rate {max(1, rate // PRODUCERS)} --warm-up 0s --seconds {SECONDS}"
    seconds = max(1, SECONDS - QUIET_WARM_UP_SECONDS)
    quiet = f"--topic quiet --rate {QUIET_RATE} --warm-up {QUIET_WARM_UP_SECONDS}s --seconds {seconds}"
    # At the same priority, the producers would leave the nodes an eighth of the CPU time.
    command = ["nice", cluster.quorate, "bench", "latency", *busy.split(), "--output", "json"]
    with ThreadPoolExecutor(PRODUCERS) as pool:
        producers = [pool.submit(output_of, *command, name="a producer", env=cluster.environment) for _ in range(PRODUCERS)]
        beside = cluster.call(f"bench latency {quiet}")
    throughput = sum(json.loads(producer.result())["messages_per_s"] for producer in producers)
    return f"{rate:9} {throughput:14.0f} {beside['ack_ms']['p50']:12.1f} {beside['ack_ms']['p99']:12.1f}"


def trace(name: str, programs: Path) -> list[str]:
    with bench_directory() as work, LocalCluster(programs, work, seconds=STEP_SECONDS) as cluster:
        cluster.environment["QUORATE_RETENTION__CHECK_INTERVAL"] = "2s"
        cluster.start()
        cluster.call(f"topic create busy --partitions {PARTITIONS} --timeout 120s")
        cluster.call("topic create quiet")
        # The first appends to a partition create its producers and its replication sessions.
        measure(cluster, min(RATES))
        rows = []
        for rate in RATES:
            rows.append(measure(cluster, rate))
            print(rows[-1], name, flush=True)
        return rows


def plot(curves: dict[str, list[str]], file: Path) -> None:
    blocks = "\n\n\n".join("\n".join(rows) for rows in curves.values())
    data = f'names = "{" ".join(curves)}"\n$points << END\n{blocks}\nEND\n'
    file.write_text(output_of("gnuplot", input=data + Path(__file__).parent.joinpath("bench/sweep/overload.gnuplot").read_text()))


def main() -> None:
    builds = {build.partition("=")[0]: Path(build.split("=", 1)[-1]).resolve() for build in sys.argv[1:]}
    if not builds or not all((programs / "quorate").is_file() for programs in builds.values()):
        sys.exit(__doc__)
    if "PLOT" in os.environ and not shutil.which("gnuplot"):
        sys.exit("bench-overload: PLOT needs gnuplot, which is not installed: apt-get install gnuplot-nox")
    exit_on_signals()
    print("OFFERED/S ACKNOWLEDGED/S QUIET P50 MS QUIET P99 MS BUILD")
    try:
        curves = {name: trace(name, programs) for name, programs in builds.items()}
        if "PLOT" in os.environ:
            plot(curves, Path(os.environ["PLOT"]))
    except (Failed, OSError) as failed:
        sys.exit(f"bench-overload: {failed}")


if __name__ == "__main__":
    main()
