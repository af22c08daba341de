#!/usr/bin/env python3
"""Tests backups, restores and tiered topics against a real S3 server. It needs curl, kcat and openssl.

    archive/s3/tests/server.py BIN_DIR WEED
"""

import json
import sys
import tempfile
from contextlib import ExitStack
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[3] / "scripts"))

from harness.archive_cluster import ArchiveCluster  # noqa: E402
from harness.checks import Failed, expect, wait_until  # noqa: E402
from harness.processes import exit_on_signals, output_of  # noqa: E402
from harness.seaweed import SECRET, Seaweed  # noqa: E402
from manual import restore_clusters  # noqa: E402

URL = "s3://logs/prod"
LINES = [f"{number:01000}" for number in range(20_000)]


def produce(cluster, topic, lines):
    cluster.run("produce", topic, input="\n".join(lines))


def read_everywhere(cluster, lines):
    expect(cluster.run("consume", "events", "--from", "first").splitlines() == lines, "the CLI has read other records")
    kcat = ["kcat", "-b", cluster.servers, "-C", "-e", "-q", "-t", "events"]
    expect(output_of(*kcat).splitlines() == lines, "kcat has read other records")
    time_ms = int(output_of(*kcat, "-o", "5000", "-c", "1", "-f", "%T"))
    offset, found_ms = map(int, output_of(*kcat, "-o", f"s@{time_ms}", "-c", "1", "-f", "%o %T").split())
    expect(offset <= 5000 and found_ms == time_ms, f"a lookup of timestamp {time_ms} has found {found_ms} at offset {offset}")
    page = output_of("curl", "-sS", "--noproxy", "*", f"{cluster.http_address}/v1/topics/events/records?from=7&limit=2")
    expect([json.loads(line)["value"] for line in page.splitlines()] == lines[7:9], "HTTP has read other records")


def failure(cluster, line):
    try:
        cluster.run(*line.split())
    except Failed as failed:
        return str(failed)
    raise Failed(f"quorate {line} has succeeded")


def steps(programs, weed, work, stack):
    store = Seaweed(weed, work / "store", stack)
    restore_clusters(programs, store, work)
    yield "the commands of the manual restore a secure cluster"

    cluster = ArchiveCluster(programs, work / "first", stack, f"--archive {URL}", chunk_bytes="4MiB", **store.settings())
    cluster.call("archive enable --interval 1s")
    cluster.call("topic create events --segment-size 2MiB --local-size 1MiB")
    produce(cluster, "events", LINES)
    wait_until("only the tail is on disk", lambda: 0 < max(cluster.log_bytes("events")) < 6 << 20, 60)
    read_everywhere(cluster, LINES)
    yield "the CLI, kcat and curl read a tiered topic"

    right = store.credentials.read_text()
    store.credentials.write_text(right.replace(SECRET, "wrong"))
    wait_until("wrong credentials are reported", lambda: "archive_refused" in cluster.conditions(), 60)
    store.credentials.write_text(right)
    cluster.call("archive now")
    wait_until("the condition ends", lambda: "archive_refused" not in cluster.conditions(), 60)
    yield "wrong credentials are reported, and new ones need no restart"

    store.stop()
    produce(cluster, "events", LINES)
    wait_until("the outage is reported", lambda: "archive_behind" in cluster.conditions(), 120)
    expect(cluster.run("consume", "events", "--from", "20000").splitlines() == LINES, "records have left the disks during the outage")
    store.start()
    point = cluster.call("archive now")["point"]["hash"]
    cluster.call(f"archive verify --expect {point}")
    yield "appends and local reads continue while the server is down"

    cluster.call("topic create orders")
    produce(cluster, "orders", LINES[:10])
    cluster.call("archive now")
    cluster.call("topic delete orders --yes")
    cluster.call("topic restore orders")
    expect(cluster.run("consume", "orders", "--from", "first").splitlines() == LINES[:10], "the restored topic has other records")
    source = cluster.call("archive now")["location"]
    yield "a deleted topic is restored"

    cluster.stop()
    cluster = ArchiveCluster(programs, work / "second", stack, f"--archive {URL} --restore-from {source}", **store.settings())
    # At once: if a point were older than the new keep time, expiry would pause for a day.
    own = cluster.call("archive enable --interval 1s --keep 10s")["location"].removeprefix("s3://logs/")
    read_everywhere(cluster, LINES * 2)
    wait_until("the history is copied", lambda: cluster.call("archive now")["partitions_reading_source"] == 0, 120)
    cluster.call("archive verify")
    yield "a cluster is restored, and takes over the history"

    chunk = store.names(f"{own}/chunks/")[0]
    store.request("DELETE", f"/{chunk}")
    expect("failed the verification" in failure(cluster, "archive verify"), "a missing chunk was not found")
    expect(chunk in failure(cluster, "topic restore events --as copy"), "the error does not name the missing chunk")
    cluster.call("topic delete events --yes")
    wait_until("the sweep has deleted the topic's chunks", lambda: not store.names(chunk.rsplit("/", 1)[0]), 120)
    yield "a missing object is named, and the sweep deletes what has expired"


def main():
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    exit_on_signals()
    try:
        with ExitStack() as stack:
            work = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="quorate-s3-")))
            for step in steps(Path(sys.argv[1]).resolve(), Path(sys.argv[2]).resolve(), work, stack):
                print(f"ok: {step}", flush=True)
    except Failed as failed:
        sys.exit(f"s3: {failed}")


if __name__ == "__main__":
    main()
