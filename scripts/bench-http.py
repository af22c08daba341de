#!/usr/bin/env python3
"""Measures what HTTP costs a node, in under three minutes. Each figure is the median of the rounds, with their range.

    scripts/bench-http.py BIN_DIR [followers] [ndjson] [consoles] [start]

BIN_DIR has quorate and quorate-node. ROUNDS (5) and BASE_PORT (21101) may be set; the data go to TMPDIR.
"""

import json
import os
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPConnection

from harness.http_cluster import BASE_PORT, NDJSON, HttpCluster, started
from harness.usage import cpu_seconds, memory_mib

ROUNDS = int(os.environ.get("ROUNDS", 5))
FOLLOWERS = 2000
RECORDS = 300_000
# An open page fetches itself so often: see http/src/console/live.js.
REFRESH_SECONDS = 2
PAGES = ["", "/topics", "/nodes", "/groups", "/topics/topic-0/partitions"] * 2


def report(what, values, unit, digits=1):
    low, median, high = (f"{value:,.{digits}f}" for value in (min(values), statistics.median(values), max(values)))
    print(f"  {what:46} {median:>10} {unit:10} ({low} to {high})", flush=True)


def in_turns(measure, rounds=ROUNDS):
    """The results of `measure(False)` and of `measure(True)`. Their order alternates, so that a drift of the machine hits both."""
    results = {False: [], True: []}
    for number in range(rounds):
        for side in (False, True) if number % 2 else (True, False):
            results[side].append(measure(side))
    return results[False], results[True]


def followers(programs):
    """2,000 idle followers (server-sent events), each with an address of its own, on one of three nodes; `quorate bench produce --seconds 2` into another topic"""
    with started(programs) as cluster, ThreadPoolExecutor(1) as pool:
        path = cluster.create("idle")

        def measure(is_followed):
            with cluster.followers(path, FOLLOWERS if is_followed else 0, apart=True):
                idle, busy = [cluster.probe_ms() for _ in range(100)], []
                bench = pool.submit(cluster.run, "bench", "produce", "--seconds", 2, "--output", "json")
                while not bench.done():
                    busy.append(cluster.probe_ms())
                    time.sleep(0.05)
                return json.loads(bench.result())["mb_per_s"], max(idle), max(busy)

        measure(False)
        sides = in_turns(measure)
    for name, results in zip(("without", "with"), sides):
        rates, idle, busy = zip(*results)
        report(f"{name} them: produced", rates, "MB/s")
        report(f"{name} them: slowest /livez", idle, "ms")
        report(f"{name} them: slowest /livez while producing", busy, "ms")
    report("loss of throughput", [100 * (1 - followed[0] / alone[0]) for alone, followed in zip(*sides)], "%")


def ndjson(programs):
    """Records of 100 bytes as NDJSON, 10,000 a request, on a single node; for each second of the whole node's processor time"""
    body = "".join(json.dumps({"key": f"key-{number}", "value": os.urandom(50).hex()}) + "\n" for number in range(10_000))
    with started(programs, nodes=1) as cluster:

        def post(path):
            for _ in range(RECORDS // 10_000):
                cluster.ok("POST", path, body, NDJSON)

        def read_pages(path):
            count, cursor = 0, "first"
            while count < RECORDS:
                page = cluster.ok("GET", f"{path}?limit=10000&from={cursor}")
                assert page.body, f"only {count} records"
                count, cursor = count + page.body.count(b"\n"), page.headers["Quorate-Next"]

        def follow(path):
            connection = HTTPConnection("127.0.0.1", cluster.http_port(), timeout=30)
            connection.request("GET", f"{path}?follow")
            answer, count = connection.getresponse(), 0
            while count < RECORDS:
                part = answer.read1(1 << 20)
                assert part, f"only {count} records"
                count += part.count(b"\n")
            connection.close()

        def rate(action, path):
            before = cpu_seconds([cluster.pid()])
            action(path)
            return RECORDS / (cpu_seconds([cluster.pid()]) - before)

        paths = [cluster.create(f"round-{number}") for number in range(ROUNDS)]
        for name, action in [("in", post), ("out, by pages", read_pages), ("out, with ?follow", follow)]:
            report(name, [rate(action, path) for path in paths], "records/s", digits=0)


def consoles(programs):
    """The requests of ten open consoles to one of three nodes, with 10 topics of 6 partitions; in % of a core"""
    with started(programs) as cluster:
        for number in range(10):
            cluster.ok("POST", cluster.create(f"topic-{number}", partitions=6), "record")
        tabs = [(HTTPConnection("127.0.0.1", cluster.http_port(), timeout=30), page) for page in PAGES]

        def measure(are_open):
            before, began = cpu_seconds([cluster.pid()]), time.monotonic()
            for turn, (connection, page) in enumerate(tabs * 2, 1):
                if are_open:
                    connection.request("GET", f"/console{page}", headers={"Accept": "text/html", "Accept-Encoding": "gzip, zstd"})
                    answer = connection.getresponse()
                    assert answer.read() and answer.status == 200, (page, answer.status)
                time.sleep(max(0, began + turn * REFRESH_SECONDS / len(tabs) - time.monotonic()))
            return 100 * (cpu_seconds([cluster.pid()]) - before) / (time.monotonic() - began)

        measure(True)
        closed, opened = in_turns(measure)
    report("the node without them", closed, "%")
    report("the node with them", opened, "%")
    report("their cost", [one - other for one, other in zip(opened, closed)], "%")


def start(programs):
    """Restarts of a single node until it lists its topics; the same program with `--http-listen off` and with HTTP"""
    with tempfile.TemporaryDirectory(prefix="quorate-http-") as directory:
        cluster = HttpCluster(programs, directory)
        command = [cluster.programs / "quorate-node", "--data-dir", f"{directory}/data", "--listen", f"127.0.0.1:{BASE_PORT}"]
        command += ["--peer-listen", f"127.0.0.1:{BASE_PORT + 100}", "--http-listen"]

        def listens():
            with socket.socket() as connection:
                return connection.connect_ex(("127.0.0.1", BASE_PORT)) == 0

        def measure(has_http):
            address, began = f"127.0.0.1:{cluster.http_port()}" if has_http else "off", time.monotonic()
            node = subprocess.Popen([*command, address], env=cluster.environment, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
            try:
                while not listens():
                    assert node.poll() is None, "the node has ended: are its ports free?"
                    time.sleep(0.001)
                cluster.run("topic", "list")
                start_ms, unused = (time.monotonic() - began) * 1000, memory_mib(node.pid)
                if has_http:
                    cluster.ok("GET", "/v1/topics")
                return start_ms, unused, memory_mib(node.pid)
            finally:
                node.terminate()
                node.wait()

        measure(False)
        sides = in_turns(measure, 2 * ROUNDS)
    for name, results in zip(("without", "with"), sides):
        report(f"{name} HTTP: start", [result[0] for result in results], "ms")
        report(f"{name} HTTP: resident memory", [result[1] for result in results], "MiB")
    report("with HTTP: the same after a first request", [result[2] for result in sides[1]], "MiB")


def main():
    parts = {part.__name__: part for part in (followers, ndjson, consoles, start)}
    if len(sys.argv) < 2 or not set(sys.argv[2:]) <= set(parts):
        sys.exit(__doc__)
    for name in sys.argv[2:] or parts:
        print(parts[name].__doc__, flush=True)
        parts[name](sys.argv[1])


if __name__ == "__main__":
    main()
