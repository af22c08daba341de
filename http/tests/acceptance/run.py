#!/usr/bin/env python3
"""Checks the promises of docs/guides/http.md on real processes, each on a cluster of its own.

    run.py BIN_DIR [CHECK...]        BIN_DIR has quorate and quorate-node; BASE_PORT moves the ports

It needs curl, Node.js from 20.18 on for `event_source`, and PyPI once for `openapi`. scripts/bench-http.py measures the costs.
"""

import gzip
import json
import os
import shutil
import signal
import socket
import subprocess
import sys
import traceback
import zlib
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[3] / "scripts"))

from harness import packages
from harness.checks import wait_until
from harness.http_cluster import BASE_PORT, NDJSON, receive_until, started
from harness.usage import memory_mib

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[2]


def curl(cluster, path, *options, node=1):
    command = ["curl", "-sS", *options, f"localhost:{cluster.http_port(node)}{path}"]
    return subprocess.run(command, capture_output=True, timeout=180).stdout


def until(is_true, what):
    wait_until(what, is_true, 90, poll_seconds=0.05)


def post_once(cluster, key, value, node=1):
    options = ["--retry", "9", "--retry-all-errors", "-H", f"Idempotency-Key: {key}", "-d", value]
    return curl(cluster, "/v1/topics/orders/records", *options, node=node)


def five_lines(cluster):
    path, readme = "/v1/topics/orders/records", ROOT / "README.md"
    expected = ["hello", *readme.read_text().splitlines(), "paid"]
    answers = [curl(cluster, "/v1/topics/orders", "-X", "PUT"), curl(cluster, path, "-d", "hello")]
    with subprocess.Popen(["curl", "-sN", "-m", "60", f"localhost:{cluster.http_port()}{path}?follow"], stdout=subprocess.PIPE) as window:
        lines = [window.stdout.readline()]
        answers += [curl(cluster, f"{path}?split=lines", "--data-binary", f"@{readme}"), post_once(cluster, "invoice-42", "paid")]
        lines += [window.stdout.readline() for _ in expected[1:]]
        window.terminate()
    assert [json.loads(line)["value"] for line in lines] == expected
    assert all(answer.count(b"\n") == 1 for answer in answers), answers
    return f"{len(lines)} records followed; answers of one line with {[len(answer) for answer in answers]} bytes"


def keys_under_kills(cluster):
    cluster.create("orders")

    def send(number, shift=0):
        answer = post_once(cluster, f"invoice-{number}", f"paid {number}", node=(number + shift) % 3 + 1)
        return json.loads(answer.splitlines()[-1])["appended"][0]

    with ThreadPoolExecutor(8) as pool:
        first = []
        for turn in range(10):
            sending = [pool.submit(send, number) for number in range(100 * turn, 100 * turn + 100)]
            sending[20].result()
            cluster.local("kill", turn % 3 + 1)
            cluster.local("restart", turn % 3 + 1)
            first += [sent.result() for sent in sending]
        cluster.local("restart", "all")
        again = list(pool.map(lambda number: send(number, shift=1), range(1000)))
    assert again == [{**part, "duplicate": True} for part in first]
    values = cluster.values("orders")
    assert len(values) == 1000 and all(values[part["offset"]] == f"paid {number}" for number, part in enumerate(first))
    return f"1000 records after 10 kills, {sum(part['duplicate'] for part in first)} answers lost; all keys again added none"


def conditions(cluster):
    path = cluster.create("orders")
    for end in range(50):

        def send(node):
            return cluster.ask("POST", path, f"of {node}", {"If-Match": f'"{end}"', "Idempotency-Key": f"{end} {node}"}, node)

        with ThreadPoolExecutor(2) as pool:
            (won, winner), (lost, _) = sorted(zip(pool.map(send, (1, 2)), (1, 2)), key=lambda pair: pair[0].status)
        assert (won.status, lost.status, lost.headers["ETag"]) == (200, 412, f'"{end + 1}"'), (won, lost)
        assert json.loads(send(winner).body)["appended"] == [{"partition": 0, "offset": end, "count": 1, "duplicate": True}]
    return "50 races: one 200, one 412 with the new end; each winner repeated is a duplicate"


def bytes_and_dumps(cluster):
    path, copy, file = cluster.create("orders"), cluster.create("copy"), cluster.work / "file"
    file.write_bytes(os.urandom(100_000))
    curl(cluster, f"{path}?key=%ff", "--data-binary", f"@{file}")
    assert curl(cluster, "/v1/topics/orders/partitions/0/records/0", node=2) == file.read_bytes()
    cluster.ok("POST", path, '{"value":null,"headers":[{"key":"kind","value":"end"}]}', NDJSON)
    file.write_text(cluster.run("consume", "orders", "--from", "first", "--format", "json"))
    curl(cluster, copy, "-H", "Content-Type: application/x-ndjson", "--data-binary", f"@{file}")
    assert curl(cluster, copy).replace(b'"copy"', b'"orders"') == curl(cluster, path) == file.read_bytes()
    return "100000 random bytes and a dump compare equal"


def event_source(cluster):
    path, output = cluster.create("orders", partitions=3), cluster.work / "events"
    ports = map(str, [BASE_PORT + 300, *map(cluster.http_port, (1, 2, 3))])
    with output.open("w") as file:
        command = ["node", "--no-warnings", "--experimental-eventsource", HERE / "follow.js", f"{path}?from=last", *ports]
        follower = subprocess.Popen(command, stdout=file)
    expected = []

    def append(node):
        for _ in range(100):
            part = json.loads(cluster.ok("POST", path, "record", node=node).body)["appended"][0]
            expected.append(f"{part['partition']}.{part['offset']}")

    def seen():
        return output.read_text().split()

    try:
        until(seen, "the connection")
        for node in (1, 2, 3):
            append(node)
            cluster.local("kill", node)
            append(node % 3 + 1)
            until(lambda: set(expected) <= set(seen()), "all records")
            cluster.local("restart", node)
    finally:
        follower.terminate()
        follower.wait()
    assert sorted(place for place in seen() if place != "open") == sorted(expected)
    assert seen().count("open") > 1
    return f"{len(expected)} offsets once each, over {seen().count('open')} connections"


def growth_mib(cluster, action):
    """How far the peak of node 1's memory rises during the action."""
    Path(f"/proc/{cluster.pid()}/clear_refs").write_text("5")
    before = memory_mib(cluster.pid())
    action()
    return memory_mib(cluster.pid(), "VmHWM") - before


def idle_followers(cluster):
    path = cluster.create("orders")
    with cluster.followers(path, 2000) as followers:
        # Node 2 has no followers. In turn, so that load on the machine affects both.
        loaded, control = map(sorted, zip(*[(cluster.probe_ms(), cluster.probe_ms(node=2)) for _ in range(200)]))
        assert loaded[100] < 20 * control[100], f"the median probe took {loaded[100]} ms, and {control[100]} ms without followers"
        assert loaded[197] < max(100, 20 * control[197]), f"the p99 is {loaded[197]} ms, and {control[197]} ms without followers"
        slowest = loaded[-1]
        cluster.ok("POST", path, "awake")
        for follower in followers:
            receive_until(follower, b"awake")
        for follower in followers[200:]:
            follower.close()

        def fan_out():
            cluster.ok("POST", path, "x" * 1_000_000)
            for follower in followers[:200]:
                receive_until(follower, b"xxx")

        grown = growth_mib(cluster, fan_out)
    assert grown < 64, f"one record took {grown} MiB"
    return f"2000 followers, slowest of 200 probes {slowest:.0f} ms; 1 MB for 200 of them takes {grown:.0f} MiB"


def other_origins(cluster):
    path = cluster.create("orders")
    for headers in [{"Origin": "https://evil.example"}, {"Origin": "http://localhost:8080"}, {"Origin": "null"}, {"Host": "evil.example"}]:
        for method, more in [("POST", {}), ("GET", {}), ("OPTIONS", {}), ("GET", {"Upgrade": "websocket", "Connection": "upgrade"})]:
            answer = cluster.ask(method, path, headers={**headers, **more})
            assert answer.status == 403 and "Access-Control-Allow-Origin" not in answer.headers, answer
    assert cluster.ask("POST", path, "x", {"Host": "evil.example", "Authorization": "Bearer made:up"}).status == 401
    assert cluster.values("orders") == []
    return "16 requests got 403, a made-up login 401; nothing is written"


def errors(cluster):
    path, told = cluster.create("orders"), []

    def expect(status, advice, answer):
        problem = json.loads(answer.body)
        assert answer.status == problem["status"] == status and advice in problem["detail"], answer
        assert answer.headers["Content-Type"] == "application/problem+json"
        assert ("Retry-After" in answer.headers) == (status in (429, 503))
        told.append(f"\n    {status} {problem['detail']}")

    cluster.ok("POST", path, "paid", {"Idempotency-Key": "a"})
    cluster.ok("POST", "/v1/topics/orders/partitions/0/trim", '{"before": 1}')
    expect(400, "did you mean from?", cluster.ask("GET", f"{path}?form=last"))
    expect(401, "--user", cluster.ask("GET", path, headers={"Authorization": "Bearer x"}))
    expect(403, "http.hosts", cluster.ask("GET", path, headers={"Host": "evil.example"}))
    expect(404, "PUT /v1/topics", cluster.ask("POST", "/v1/topics/ordres/records", "x"))
    expect(404, "PUT /v1/topics", cluster.ask("POST", "/v1/topics/ordres/records", bytes(7 << 20), {"Connection": "close"}))
    expect(409, "PATCH", cluster.ask("PUT", "/v1/topics/orders", '{"partitions": 2}'))
    expect(410, "resume at 1", cluster.ask("GET", f"{path}?from=0"))
    expect(412, "send the new end", cluster.ask("POST", path, "x", {"If-Match": '"0"'}))
    expect(413, "split it", cluster.ask("POST", path, bytes(2 << 20)))
    expect(422, "another key", cluster.ask("POST", path, "other", {"Idempotency-Key": "a"}))
    with socket.create_connection(("127.0.0.1", cluster.http_port()), timeout=30) as stalled:
        stalled.sendall(f"POST {path} HTTP/1.1\r\nHost: localhost\r\nContent-Length: 900000\r\n\r\n".encode() + bytes(800_000))
        assert receive_until(stalled, b"}").startswith(b"HTTP/1.1 408")
    cluster.local("restart", 1, QUORATE_LIMITS__HTTP_CONNECTIONS="4")
    with cluster.followers(path, 3):
        expect(429, "raise limits.http_connections", cluster.ask("GET", path))
    cluster.local("restart", "all", QUORATE_LOG__RESERVE_BYTES="1TiB")
    if shutil.disk_usage(cluster.work).free < 1 << 40:
        expect(507, "free disk space", cluster.ask("POST", path, "x"))
    else:
        print("skipped: HTTP status 507 (the disk has more free space than a node can reserve)")
    cluster.local("restart", "all")
    cluster.ok("POST", path, "x")
    # The leader takes an append and cannot commit it.
    leader = json.loads(cluster.ok("GET", "/v1/topics/orders").body)["partitions"][0]["leader"]
    others = [cluster.pid(node) for node in (1, 2, 3) if node != leader]
    cluster.ok("POST", path, "x", node=leader)
    for pid in others:
        os.kill(pid, signal.SIGKILL)
    with ThreadPoolExecutor() as pool:
        appending = pool.submit(cluster.ask, "POST", path, "x", node=leader)
        events = pool.submit(cluster.ok, "GET", f"{path}?from=last", headers={"Accept": "text/event-stream"}, node=leader)
        expect(503, "/v1/health", cluster.ask("GET", f"{path}?from=last", node=leader))
        is_unknown = json.loads(appending.result().body)["outcome"] == "unknown"
        expect(*((504, "Idempotency-Key") if is_unknown else (503, "/v1/health")), appending.result())
        # After a 503, an EventSource would never connect again.
        assert events.result().body.startswith(b"retry: 1000\n: "), events.result()
    return "".join(told)


def openapi(cluster):
    assert cluster.ok("GET", "/v1/openapi.json").body == (ROOT / "docs/openapi.json").read_bytes()
    command, found = packages.prepare(packages.CLIENTS / "http-api", cluster.programs.parent / "kafka-clients")
    environment = {**os.environ, **found, "HTTP": f"127.0.0.1:{cluster.http_port()}"}
    done = subprocess.run(command, cwd=cluster.work, env=environment, capture_output=True, text=True, timeout=900)
    assert done.returncode == 0, done.stdout + done.stderr
    return "; ".join(line.strip() for line in done.stdout.splitlines() if any(part in line for part in (": OK", "Selected:", " generated, ")))


def too_large(cluster):
    path, large, bomb = cluster.create("orders"), cluster.work / "large", cluster.work / "bomb"
    with large.open("wb") as file:
        file.truncate(1 << 30)
    # After a full flush a block stands for itself, so it can be repeated: 10 MB for 10 GiB. No reader gets as far as the checksum.
    packer = zlib.compressobj(9, wbits=-15)
    block = packer.compress(bytes(1 << 20)) + packer.flush(zlib.Z_FULL_FLUSH)
    bomb.write_bytes(gzip.compress(b"")[:10] + block * 10_240 + packer.flush())

    def status(query, *options):
        return curl(cluster, path + query, "-X", "POST", "-o", os.devnull, "-w", "%{http_code}", *options)

    def upload():
        for query in ("", "?split=lines"):
            for file, header in [(large, "Expect: 100-continue"), (large, "Expect:"), (large, "Transfer-Encoding: chunked"), (bomb, "Content-Encoding: gzip")]:
                assert status(query, "-T", file, "-H", header) == b"413", (query, header)

    grown = growth_mib(cluster, upload)
    assert grown < 64, f"{grown} MiB"
    assert status("", *["-H", f"Long: {'x' * 100_000}"] * 2) == b"431"
    assert cluster.values("orders") == []
    return f"8 uploads got 413; the node's memory grew by {grown:.0f} MiB at most"


def in_parts(cluster):
    """Runs the command that a 413 recommends."""
    short, long = [f"{number}" for number in range(100_001)], [f"{number:01000}" for number in range(25_000)]
    for topic, query, headers, values, lines in [
        ("dump", "", NDJSON, short, [json.dumps({"key": "k", "value": value}) for value in short]),
        ("long", "?split=lines&key=$a'b", {}, long, long),
    ]:
        file = cluster.work / "FILE"
        file.write_text("\n".join(lines) + "\n")
        answer = cluster.ask("POST", cluster.create(topic) + query, file.read_bytes(), headers)
        assert answer.status == 413, answer
        command = json.loads(answer.body)["detail"].split(" and run ")[1]
        subprocess.run(command, shell=True, cwd=cluster.work, check=True, capture_output=True, timeout=180)
        assert cluster.values(topic) == values, topic
    return "a dump of 100,001 records and 25 MB of lines arrived complete"


CHECKS = [five_lines, keys_under_kills, conditions, bytes_and_dumps, event_source, idle_followers, other_origins, errors, openapi, too_large, in_parts]


def main():
    checks, failures = {check.__name__: check for check in CHECKS}, 0
    if len(sys.argv) < 2 or not set(sys.argv[2:]) <= set(checks):
        sys.exit(f"{__doc__}\nchecks: {' '.join(checks)}")
    for name in sys.argv[2:] or checks:
        try:
            with started(sys.argv[1]) as cluster:
                print(f"{name:18} passed  {checks[name](cluster)}", flush=True)
        except Exception:
            failures += 1
            print(f"{name:18} failed  {traceback.format_exc()}", flush=True)
    sys.exit(1 if failures else 0)


if __name__ == "__main__":
    main()
