#!/usr/bin/env python3
"""Lists the names that programs depend on: commands, flags, settings, metrics, HTTP routes and parameters, and Kafka API versions."""

import argparse
import json
import re
import socket
import struct
import subprocess
import urllib.request
from collections.abc import Iterator
from pathlib import Path

# These metrics depend on what a node leads or has rejected.
ON_SOME_NODES_ONLY = {
    "quorate_archive_backlog_entries",
    "quorate_archive_bytes",
    "quorate_archive_errors",
    "quorate_archive_lag_seconds",
    "quorate_archive_requests",
    "quorate_compaction_clean_bytes",
    "quorate_compaction_dirty_bytes",
    "quorate_compaction_dirty_ratio",
    "quorate_consumer_group_lag",
    "quorate_refusals",
    "quorate_topic_bytes",
    "quorate_topic_records",
}
HTTP_PORT_OFFSET = 200
TIMEOUT_SECONDS = 30


def output(program: Path, *arguments: str) -> str:
    return subprocess.run([program, *arguments], capture_output=True, encoding="utf-8", check=True).stdout


def commands(program: Path, *words: str) -> Iterator[str]:
    text = output(program, *words, "--help")
    name = " ".join((program.name, *words))
    yield f"command {name}"
    for flag in re.findall(r"^ {2,6}(?:-\w, )?(--[a-z][a-z-]*)", text, re.M):
        yield f"flag {name} {flag}"
    listed = re.search(r"^Commands:\n(.*?)\n\n", text, re.M | re.S)
    for word in re.findall(r"^  ([a-z][a-z-]*)", listed[1] if listed else "", re.M):
        if word != "help":
            yield from commands(program, *words, word)


def settings(node: Path) -> Iterator[str]:
    text = output(node, "config", "show", "--data-dir", "unused")
    return (f"setting {name}" for name in re.findall(r"^([a-z_.]+) =", text, re.M))


def get(port: int, path: str) -> str:
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(f"http://127.0.0.1:{port + HTTP_PORT_OFFSET}{path}", timeout=TIMEOUT_SECONDS) as response:
        return str(response.read(), "utf-8")


def routes(port: int) -> Iterator[str]:
    for path, methods in json.loads(get(port, "/v1/openapi.json"))["paths"].items():
        for method, operation in methods.items():
            yield f"route {method} {path}"
            for parameter in operation.get("parameters", []) if isinstance(operation, dict) else []:
                yield f"parameter {method} {path} {parameter.get('name')}"


def metrics(port: int) -> Iterator[str]:
    get(port, "/v1/topics")  # Some metrics appear with the first request.
    for metric in re.findall(r"^# TYPE (\S+)", get(port, "/metrics"), re.M):
        if metric not in ON_SOME_NODES_ONLY:
            yield f"metric {metric}"


def kafka_versions(port: int) -> Iterator[str]:
    with socket.create_connection(("127.0.0.1", port), timeout=TIMEOUT_SECONDS) as connection, connection.makefile("rb") as reader:
        connection.sendall(struct.pack(">ihhih", 10, 18, 0, 1, 0))  # ApiVersions, version 0
        body = reader.read(struct.unpack(">i", reader.read(4))[0])
    # The list follows the correlation ID, the error code and its length.
    for key, first, last in struct.iter_unpack(">hhh", body[10:]):
        yield from (f"kafka api {key} version {version}" for version in range(first, last + 1))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("bin_dir", type=Path, help="the directory with quorate and quorate-node")
    parser.add_argument("port", type=int, help="the base port of a running local cluster of that build")
    arguments = parser.parse_args()
    cli = arguments.bin_dir.absolute() / "quorate"
    node = cli.with_name("quorate-node")
    port = arguments.port
    names = {*commands(cli), *commands(node), *settings(node), *routes(port), *metrics(port), *kafka_versions(port)}
    print("\n".join(sorted(names)))


if __name__ == "__main__":
    main()
