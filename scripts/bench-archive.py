#!/usr/bin/env python3
"""Measures the archive: docs/benchmarks.md.

    scripts/bench-archive.py BIN_DIR WEED

In the environment:
    ROWS           some of appends, quiet, replay and restore [all of them]
    RUNS=3         rounds of the latencies and rates; a figure is the median of that many runs
    RESTORE_GIB=10 the size of the large restore; five times as much disk space is needed
    ARCHIVE_DIR    a directory for the archive of the row `appends`, with 3 GB free [on the disk of the nodes]
    BENCH_DIR      a directory on the disk to measure [the system's temporary directory]
"""

import asyncio
import itertools
import json
import os
import shutil
import signal
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, suppress
from pathlib import Path

from archive_tools import HOST, Cluster, Failed, Seaweed, expect, free_ports, run, until

ROWS = ("appends", "quiet", "replay", "restore")
RUNS, RESTORE_GIB = int(os.environ.get("RUNS", "3")), int(os.environ.get("RESTORE_GIB", "10"))
LATENCY_SECONDS = 0.05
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
    ("cold replay, MB/s", "parallel download, MB/s", "at least 0.7"),
    ("p99 of tail reads beside a replay, ms", "p99 of tail reads, ms", "at most 1.2"),
    ("MB of a new replica", "MB of a tail", "at most 1.1"),
    ("tiered, large: restore, s", "tiered, small: restore, s", "at most 1.5"),
    ("large: restore, s", "small: restore, s", ""),
    ("large: peak memory of a node, MB", "small: peak memory of a node, MB", ""),
]
Figures = Iterator[tuple[str, float]]


def appends(programs: Path, work: Path, stack: ExitStack) -> Figures:
    archive = stack.enter_context(tempfile.TemporaryDirectory(prefix="archive-", dir=os.environ.get("ARCHIVE_DIR", work)))
    cluster = Cluster(programs, work / "cluster", stack, url=archive)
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
        command = [cluster.nodes.quorate, *f"{latency} --topic busy --output json".split()]
        with subprocess.Popen(command, env=cluster.nodes.environment, stdout=subprocess.PIPE) as bench:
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
    cluster = Cluster(programs, work / "cluster", stack, f"--archive {work / 'archive'}")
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


def delay(port: int, target: int) -> None:
    """Forwards HTTP connections, and delays the beginning of each request."""

    async def copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter, is_delayed: bool) -> None:
        with suppress(OSError):
            while data := await reader.read(1 << 20):
                if is_delayed and data.startswith((b"GET /", b"PUT /")):
                    await asyncio.sleep(LATENCY_SECONDS)
                writer.write(data)
                await writer.drain()
        writer.close()

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        responses, requests = await asyncio.open_connection(HOST, target, limit=1 << 20)
        await asyncio.gather(copy(reader, requests, True), copy(responses, writer, False))

    async def listen() -> None:
        await (await asyncio.start_server(serve, HOST, port, limit=1 << 20)).serve_forever()

    threading.Thread(target=asyncio.run, args=[listen()], daemon=True).start()


def fill_tiered(cluster: Cluster, mebibytes: int) -> None:
    cluster.call(f"topic create events {UNLIMITED} --segment-size 16MiB --local-size 8MiB")
    cluster.call(f"bench produce --topic events --messages {mebibytes << 10}")
    cluster.call("archive now")
    until("only the tail is on disk", lambda: max(cluster.log_bytes("events")) < 42 << 20)
    cluster.call("archive now")


def tail_reads(cluster: Cluster, start_other_load: Callable[[], None]) -> float:
    """Returns the p99 of the time from a record's timestamp until a consumer has it, after a warm-up of one second."""
    follow = [cluster.nodes.quorate, "consume", "tail", "--from", "last", "--follow", "--output", "json"]
    with subprocess.Popen(follow, env=cluster.nodes.environment, stdout=subprocess.PIPE) as consumer:
        writer = threading.Timer(0.3, cluster.call, ["bench latency --topic tail --rate 200 --seconds 5 --size 100"])
        writer.start()
        list(itertools.islice(consumer.stdout or [], 200))
        start_other_load()
        delays = [time.time() * 1e3 - json.loads(line)["timestamp_ms"] for line in itertools.islice(consumer.stdout or [], 800)]
        writer.join()
        consumer.kill()
    return float(statistics.quantiles(delays, n=100)[98])


def replay(programs: Path, weed: Path, work: Path, stack: ExitStack) -> Figures:
    store, port = Seaweed(weed, work / "store", stack), free_ports()
    delay(port, store.port)
    endpoint = f"http://{HOST}:{port}"
    cluster = Cluster(programs, work / "cluster", stack, "--archive s3://logs/prod", **(store.settings() | {"endpoint": endpoint}))
    fill_tiered(cluster, 1024)
    # The store does not sync, so the kernel would write its files back during a measurement.
    os.sync()
    cluster.call("topic create tail")
    chunks = [name for name in store.names("prod/") if "/chunks/" in name]
    size = sum(int(name.rsplit("/", 1)[1].split("-")[5], 16) for name in chunks)
    download = [word for name in chunks for word in ("-o", os.devnull, f"{endpoint}/logs/{name}")]
    for _ in range(RUNS):
        began = time.monotonic()
        run(*store.curl(), "--fail", "--parallel", "--parallel-immediate", "--parallel-max", "8", *download)
        yield "parallel download, MB/s", size / 1e6 / (time.monotonic() - began)
        yield "cold replay, MB/s", cluster.call("bench consume --topic events --raw")["mb_per_s"]
        yield "p99 of tail reads, ms", tail_reads(cluster, lambda: None)
        cold = threading.Thread(target=cluster.call, args=["bench consume --topic events --raw"])
        yield "p99 of tail reads beside a replay, ms", tail_reads(cluster, cold.start)
        cold.join()
    yield "MB of a tail", max(cluster.log_bytes("events")) / 1e6
    cluster.local("add")
    cluster.call("topic alter events --replication-factor 4")
    yield "MB of a new replica", max(cluster.log_bytes("events")) / 1e6


def restore(programs: Path, work: Path) -> Figures:
    for label, mebibytes in (("tiered, small", 40), ("tiered, large", 4000), ("small", 1024), ("large", RESTORE_GIB << 10)):
        is_tiered, archive = label.startswith("tiered"), work / "archive"
        with ExitStack() as stack:
            cluster = Cluster(programs, work / "lost", stack, f"--archive {archive}", bytes_per_second="1GiB")
            if is_tiered:
                fill_tiered(cluster, mebibytes)
            else:
                cluster.call(f"topic create events --partitions 4 {UNLIMITED}")
                cluster.call(f"bench produce --topic events --messages {mebibytes << 10}")
                cluster.call("archive now")
        shutil.rmtree(work / "lost")
        with ExitStack() as stack:
            began = time.monotonic()
            cluster = Cluster(programs, work / "restored", stack, f"--restore-from {archive}")
            yield f"{label}: restore, s", time.monotonic() - began
            nodes = json.loads(cluster.local("status --output json"))["nodes"]
            peaks = [Path(f"/proc/{node['pid']}/status").read_text().split("VmHWM:")[1].split()[0] for node in nodes]
            yield f"{label}: peak memory of a node, MB", max(map(int, peaks)) * 1024 / 1e6
            expect(cluster.call("bench consume --topic events --raw")["messages"] == mebibytes << 10, "records are missing")
        for directory in (work / "restored", archive):
            shutil.rmtree(directory)


def main() -> None:
    rows = os.environ.get("ROWS", " ".join(ROWS)).split()
    if len(sys.argv) != 3 or not set(rows) <= set(ROWS):
        sys.exit(__doc__)
    programs, weed = (Path(path).resolve() for path in sys.argv[1:])
    # A signal ends the script by an exception, so that the servers are stopped.
    for code in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(code, lambda code, _: sys.exit(128 + code))
    runs: dict[str, list[float]] = {}
    try:
        for row in rows:
            with ExitStack() as stack:
                work = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="bench-archive-", dir=os.environ.get("BENCH_DIR"))))
                starts = {"appends": appends(programs, work, stack), "quiet": quiet(programs, work, stack)}
                for name, value in (starts | {"replay": replay(programs, weed, work, stack), "restore": restore(programs, work)})[row]:
                    print(f"{name}: {value:.2f}", file=sys.stderr)
                    runs.setdefault(name, []).append(value)
    except (Failed, subprocess.TimeoutExpired) as failed:
        sys.exit(f"bench-archive: {failed}")
    print(f"{'FIGURE':40} {'VALUE':>9}  {'COMPARED WITH':44} {'RATIO':>6}  GOAL")
    for name, other, goal in LINES:
        if name in runs and other in runs:
            ours, theirs = statistics.median(runs[name]), statistics.median(runs[other])
            print(f"{name:40} {ours:9.2f}  {other:35}{theirs:9.2f} {ours / theirs:6.2f}  {goal}".rstrip())


if __name__ == "__main__":
    main()
