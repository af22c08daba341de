#!/usr/bin/env python3
"""Measures the archive: docs/benchmarks.md.

    scripts/bench-archive.py BIN_DIR WEED

In the environment:
    ROWS           some of appends, quiet, replay, restore, aged, resume and busy [all of them]
    RUNS=3         rounds of the latencies and rates; a figure is the median of that many runs
    RESTORE_GIB=10 the size of the large restore; five times as much disk space is needed
    DAYS=30        the age of the archive of the row `resume`; each day takes a minute or two, and 100 MB in /dev/shm
    ARCHIVE_DIR    a directory for the archive of the row `appends`, with 3 GB free [on the disk of the nodes]
    BENCH_DIR      a directory on the disk to measure [the system's temporary directory]
"""

import itertools
import json
import os
import shutil
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

from bench.distant_store import DistantStore
from harness.archive_cluster import ArchiveCluster
from harness.checks import Failed, expect, wait_until
from harness.processes import exit_on_signals, output_of
from harness.rounds import Figures, Rounds
from harness.seaweed import Seaweed
from harness.settings import bench_directory
from harness.usage import memory_bytes

ROWS = ("appends", "quiet", "replay", "restore", "aged", "resume", "busy")
RUNS, RESTORE_GIB = int(os.environ.get("RUNS", "3")), int(os.environ.get("RESTORE_GIB", "10"))
POINTS_PER_HOUR, DAYS = 360, int(os.environ.get("DAYS", "30"))
# The time for which the requests of a restarted node are counted. It includes the first check of the objects.
RESUME_SECONDS = 30
UNLIMITED = "--retention-time unlimited --retention-size unlimited"
UPLOADED, PUTS = 'archive_bytes_total{operation="put"}', 'archive_requests_total{operation="put"}'
# A figure, what it is compared with, and the goal for the ratio.
LINES = [
    ("p99 of appends with an archive, ms", "p99 without, ms", "at most 1.2"),
    ("MB/s with the store down", "MB/s without", "at least 0.95"),
    ("age of the newest point, p99, s", "interval, s", "at most 2"),
    ("busy: MB uploaded", "busy: MB of the log", "at most 1.1"),
    ("1000 partitions: uploads", "4 partitions: uploads", "at most 1.1"),
    ("1000 partitions: MB uploaded", "1000 partitions: MB of the log", "at most 2.1"),
    ("cold replay, MB/s", "parallel download, MB/s", "at least 0.6"),
    ("p99 of tail reads beside a replay, ms", "p99 of tail reads, ms", "at most 1.2"),
    ("MB of a new replica", "MB of a tail", "at most 1.1"),
    ("tiered, large: restore, s", "tiered, small: restore, s", "at most 1.5"),
    ("large: restore, s", "small: restore, s", ""),
    ("large: peak memory of a node, MB", "small: peak memory of a node, MB", ""),
    ("a day of points: restore, s", "10 points: restore, s", "at most 2"),
    ("a day of points: restore, MB/s", "produce, MB/s", "at least 0.5"),
    ("old: requests to resume", "an hour: requests to resume", "at most 2"),
    ("old: peak memory, MB", "an hour: peak memory, MB", "at most 2"),
    ("age with compaction and transactions, s", "interval, s", "at most 3"),
]


def appends(programs: Path, work: Path, stack: ExitStack) -> Figures:
    archive = stack.enter_context(tempfile.TemporaryDirectory(prefix="archive-", dir=os.environ.get("ARCHIVE_DIR", work)))
    cluster = ArchiveCluster(programs, work / "cluster", stack, url=archive)
    rate = 0
    for _ in range(RUNS):
        plain = cluster.call("bench produce --seconds 4")
        rate = rate or int(min(plain["messages_per_s"] / 2, 100_000))
        latency = f"bench latency --rate {rate} --seconds 20"
        yield from (("MB/s without", plain["mb_per_s"]), ("p99 without, ms", cluster.call(latency)["ack_ms"]["p99"]))
        location = Path(cluster.call("archive enable")["location"])
        cluster.call(f"topic create busy --partitions 4 {UNLIMITED}")
        cluster.call("archive now")
        before, ages = cluster.metric(UPLOADED), []
        with cluster.spawn(*latency.split(), "--topic", "busy", "--output", "json", stdout=subprocess.PIPE) as bench:
            while bench.poll() is None:
                ages.append(cluster.metric("archive_lag_seconds"))
                time.sleep(1)
            yield "p99 of appends with an archive, ms", json.loads(bench.communicate()[0])["ack_ms"]["p99"]
        cluster.call("archive now")
        yield from (("age of the newest point, p99, s", max(ages)), ("interval, s", 10))
        yield "busy: MB uploaded", (cluster.metric(UPLOADED) - before) / 1e6
        yield "busy: MB of the log", sum(cluster.log_bytes("busy")) / 3e6
        cluster.call("topic delete busy --yes")
        shutil.rmtree(location)
        yield "MB/s with the store down", cluster.call("bench produce --seconds 4")["mb_per_s"]
        cluster.call("archive disable")


def quiet(programs: Path, work: Path, stack: ExitStack) -> Figures:
    cluster = ArchiveCluster(programs, work / "cluster", stack, f"--archive {work / 'archive'}")
    for partitions in (4, 1000):
        cluster.call(f"topic create quiet --partitions {partitions} --timeout 60s")
        cluster.call("archive now")
        puts, uploaded, logs = cluster.metric(PUTS), cluster.metric(UPLOADED), sum(cluster.log_bytes("quiet"))
        cluster.call("bench latency --topic quiet --rate 300 --seconds 33 --size 200")
        cluster.call("archive now")
        yield f"{partitions} partitions: uploads", cluster.metric(PUTS) - puts
        yield f"{partitions} partitions: MB uploaded", (cluster.metric(UPLOADED) - uploaded) / 1e6
        yield f"{partitions} partitions: MB of the log", (sum(cluster.log_bytes("quiet")) - logs) / 3e6
        cluster.call("topic delete quiet --yes")


def fill_tiered(cluster: ArchiveCluster, mebibytes: int) -> None:
    cluster.call(f"topic create events {UNLIMITED} --segment-size 16MiB --local-size 8MiB")
    cluster.call(f"bench produce --topic events --messages {mebibytes << 10}")
    cluster.call("archive now")
    wait_until("only the tail is on disk", lambda: max(cluster.log_bytes("events")) < 42 << 20)
    cluster.call("archive now")


def tail_reads(cluster: ArchiveCluster, start_other_load: Callable[[], None]) -> float:
    """Returns the p99 of the time from a record's timestamp until a consumer has it, after a warm-up of one second."""
    with cluster.spawn("consume", "tail", "--from", "last", "--follow", "--output", "json", stdout=subprocess.PIPE) as consumer:
        writer = threading.Timer(0.3, cluster.call, ["bench latency --topic tail --rate 200 --seconds 5 --size 100"])
        writer.start()
        list(itertools.islice(consumer.stdout or [], 200))
        start_other_load()
        delays = [time.time() * 1e3 - json.loads(line)["timestamp_ms"] for line in itertools.islice(consumer.stdout or [], 800)]
        writer.join()
        consumer.kill()
    return float(statistics.quantiles(delays, n=100)[98])


def replay(programs: Path, weed: Path, work: Path, stack: ExitStack) -> Figures:
    store = Seaweed(weed, work / "store", stack)
    proxy = DistantStore(store)
    cluster = ArchiveCluster(programs, work / "cluster", stack, "--archive s3://logs/prod", **proxy.settings)
    fill_tiered(cluster, 1024)
    # The store does not sync, so the kernel would write its files back during a measurement.
    os.sync()
    cluster.call("topic create tail")
    chunks = [name for name in store.names("prod/") if "/chunks/" in name]
    size = sum(int(name.rsplit("/", 1)[1].split("-")[5], 16) for name in chunks)
    download = [word for name in chunks for word in ("-o", os.devnull, f"{proxy.url}/logs/{name}")]
    for _ in range(RUNS):
        # curl would wait a second before a retry.
        began, proxy.is_busy = time.monotonic(), False
        output_of(*store.curl(), "--fail", "--parallel", "--parallel-immediate", "--parallel-max", "8", *download)
        yield "parallel download, MB/s", size / 1e6 / (time.monotonic() - began)
        proxy.is_busy = True
        yield "cold replay, MB/s", cluster.call("bench consume --topic events --raw")["mb_per_s"]
        yield "p99 of tail reads, ms", tail_reads(cluster, lambda: None)
        cold = threading.Thread(target=cluster.call, args=["bench consume --topic events --raw"])
        yield "p99 of tail reads beside a replay, ms", tail_reads(cluster, cold.start)
        cold.join()
    yield "MB of a tail", max(cluster.log_bytes("events")) / 1e6
    cluster.local("add")
    cluster.call("topic alter events --replication-factor 4")
    yield "MB of a new replica", max(cluster.log_bytes("events")) / 1e6


def peak_memory_mb(cluster: ArchiveCluster) -> float:
    return max(memory_bytes(pid, "VmHWM") for pid in cluster.pids()) / 1e6


def restore(programs: Path, work: Path) -> Figures:
    for label, mebibytes in (("tiered, small", 40), ("tiered, large", 4000), ("small", 1024), ("large", RESTORE_GIB << 10)):
        is_tiered, archive = label.startswith("tiered"), work / "archive"
        with ExitStack() as stack:
            cluster = ArchiveCluster(programs, work / "lost", stack, f"--archive {archive}", bytes_per_second="1GiB")
            if is_tiered:
                fill_tiered(cluster, mebibytes)
            else:
                cluster.call(f"topic create events --partitions 4 {UNLIMITED}")
                cluster.call(f"bench produce --topic events --messages {mebibytes << 10}")
                cluster.call("archive now")
        shutil.rmtree(work / "lost")
        with ExitStack() as stack:
            began = time.monotonic()
            cluster = ArchiveCluster(programs, work / "restored", stack, f"--restore-from {archive}")
            yield f"{label}: restore, s", time.monotonic() - began
            yield f"{label}: peak memory of a node, MB", peak_memory_mb(cluster)
            expect(cluster.call("bench consume --topic events --raw")["messages"] == mebibytes << 10, "records are missing")
        for directory in (work / "restored", archive):
            shutil.rmtree(directory)


def age(programs: Path, cluster: ArchiveCluster, points: int, records: int) -> None:
    cluster.call("archive enable --interval 1h --keep 365d")
    command = [str(programs / "examples/age-archive"), f"127.0.0.1:{cluster.ports[0]}", "events", str(points), str(records)]
    expect(subprocess.run(command, timeout=600 + points).returncode == 0, "the archive could not be aged")


def aged(programs: Path, weed: Path, work: Path, stack: ExitStack) -> Figures:
    store, records = Seaweed(weed, work / "store", stack), 2_000_000
    # The worst case: the next full point is almost due.
    proxy, ages = DistantStore(store), {"10 points": 10, "a day of points": 24 * POINTS_PER_HOUR - 10}
    for points in ages.values():
        with ExitStack() as nodes:
            cluster = ArchiveCluster(programs, work / "lost", nodes, f"--archive s3://logs/{points}", **proxy.direct)
            cluster.call(f"topic create events --partitions 100 {UNLIMITED}")
            age(programs, cluster, points, records)
        shutil.rmtree(work / "lost")
    for _, (label, points) in itertools.product(range(RUNS), ages.items()):
        os.sync()
        with ExitStack() as nodes:
            began = time.monotonic()
            cluster = ArchiveCluster(programs, work / "restored", nodes, f"--restore-from s3://logs/{points}", **proxy.settings)
            seconds = time.monotonic() - began
            yield from ((f"{label}: restore, s", seconds), (f"{label}: restore, MB/s", records * 1024 / 1e6 / seconds))
            expect(cluster.call("bench consume --topic events --raw")["messages"] == records, "records are missing")
            if points == 10:
                yield "produce, MB/s", cluster.call(f"bench produce --topic events --messages {records}")["mb_per_s"]
        shutil.rmtree(work / "restored")


def resume(programs: Path, weed: Path, work: Path, stack: ExitStack) -> Figures:
    store = Seaweed(weed, work / "store", stack)
    proxy = DistantStore(store)
    for label, hours in (("an hour", 1), ("old", 24 * DAYS)):
        with ExitStack() as nodes:
            # Aging is several times faster in memory.
            memory = Path(nodes.enter_context(tempfile.TemporaryDirectory(prefix="bench-archive-", dir="/dev/shm")))
            archive, points = memory / str(hours), hours * POINTS_PER_HOUR - 10
            cluster = ArchiveCluster(programs, memory / "cluster", nodes, f"--nodes 1 --archive {archive}")
            cluster.call("topic create events --replication-factor 1")
            age(programs, cluster, points, points)
            cluster.local("stop")
            url, before = store.upload(archive), proxy.requests
            cluster.configure(**proxy.settings)
            cluster.local("start", "--detach", "--archive", url)
            cluster.call("archive now")
            time.sleep(RESUME_SECONDS)
            expect(cluster.call("archive now")["damage"] is None, "the copy of the archive is incomplete")
            yield from ((f"{label}: requests to resume", proxy.requests - before), (f"{label}: peak memory, MB", peak_memory_mb(cluster)))


def busy(programs: Path, weed: Path, work: Path, stack: ExitStack) -> Figures:
    proxy = DistantStore(Seaweed(weed, work / "store", stack))
    cluster = ArchiveCluster(programs, work / "cluster", stack, "--archive s3://logs/prod", **proxy.settings)
    cluster.call("topic create state --compact --partitions 8 --config max.compaction.lag.ms=5000")
    produce = ["produce", "state", "--key-separator", ":"]
    cluster.run(*produce, input="".join(f"key{key}:{'x' * 10_000}\n" for key in range(6_000)))
    cluster.call("archive now")
    ages, end = [], time.monotonic() + 90
    while time.monotonic() < end:
        cluster.run(*produce, "--atomic", input="".join(f"counter{key}:1\n" for key in range(40)))
        ages.append(cluster.call("archive status")["point"]["age_ms"] / 1e3)
    yield from (("age with compaction and transactions, s", max(ages)), ("interval, s", 10))


def main() -> None:
    rows = os.environ.get("ROWS", " ".join(ROWS)).split()
    if len(sys.argv) != 3 or not set(rows) <= set(ROWS):
        sys.exit(__doc__)
    programs, weed = (Path(path).resolve() for path in sys.argv[1:])
    exit_on_signals()
    rounds = Rounds()
    try:
        for row in rows:
            with ExitStack() as stack:
                work = stack.enter_context(bench_directory())
                starts = {"appends": appends(programs, work, stack), "quiet": quiet(programs, work, stack)}
                starts["restore"] = restore(programs, work)
                starts |= {start.__name__: start(programs, weed, work, stack) for start in (replay, aged, resume, busy)}
                rounds.record(starts[row])
    except (Failed, subprocess.TimeoutExpired) as failed:
        sys.exit(f"bench-archive: {failed}")
    print(f"{'FIGURE':40} {'VALUE':>9}  {'COMPARED WITH':44} {'RATIO':>6}  GOAL")
    for name, other, goal in LINES:
        if name in rounds and other in rounds:
            ours, theirs = rounds.median(name), rounds.median(other)
            print(f"{name:40} {ours:9.2f}  {other:35}{theirs:9.2f} {ours / theirs:6.2f}  {goal}".rstrip())


if __name__ == "__main__":
    main()
