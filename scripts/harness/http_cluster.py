"""A local cluster for the tests and benchmarks of the HTTP API. The variable BASE_PORT moves its ports."""

import json
import os
import resource
import socket
import tempfile
import time
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager
from http.client import HTTPConnection, HTTPMessage
from pathlib import Path
from typing import NamedTuple

from .checks import Failed, expect
from .cluster import NODE_COUNT, LocalCluster
from .ports import HOST
from .processes import exit_on_signals

BASE_PORT = int(os.environ.get("BASE_PORT", "21101"))
NDJSON = {"Content-Type": "application/x-ndjson"}
COMMAND_SECONDS = 120
REQUEST_SECONDS = 90
SUBSCRIBER_SECONDS = 30

Body = str | bytes | None
Headers = Mapping[str, str] | None


class Response(NamedTuple):
    status: int
    headers: HTTPMessage
    body: bytes


class HttpCluster(LocalCluster):
    """A cluster whose CLI commands all start at node 1."""

    def __init__(self, programs: str, work: str) -> None:
        super().__init__(Path(programs).resolve(), Path(work), BASE_PORT, COMMAND_SECONDS)
        self.environment["QUORATE_SERVER"] = f"{HOST}:{BASE_PORT}"

    def pid(self, node: int = 1) -> int:
        return int(self.saved_nodes()[node]["process"]["pid"])

    def ask(self, method: str, path: str, body: Body = None, headers: Headers = None, node: int = 1) -> Response:
        """Sends a request on a new connection."""
        with closing(HTTPConnection(HOST, self.http_port(node), timeout=REQUEST_SECONDS)) as connection:
            connection.request(method, path, body, headers or {})
            response = connection.getresponse()
            return Response(response.status, response.headers, response.read())

    def ok(self, method: str, path: str, body: Body = None, headers: Headers = None, node: int = 1) -> Response:
        """Sends a request that must succeed."""
        response = self.ask(method, path, body, headers, node)
        # Not `expect`, which would format the large bodies of successful responses during a measurement.
        if response.status not in (200, 201):
            raise Failed(f"{method} {path}: {response}")
        return response

    def create(self, topic: str, **settings: object) -> str:
        """Creates a topic, and returns the path of its records."""
        self.ok("PUT", f"/v1/topics/{topic}", json.dumps(settings))
        return f"/v1/topics/{topic}/records"

    def values(self, topic: str) -> list[str]:
        """Reads a topic with the CLI, as a check that is independent of HTTP."""
        return self.run("consume", topic, "--from", "first").splitlines()

    @contextmanager
    def followers(self, path: str, count: int, apart: bool = False) -> Iterator[list[socket.socket]]:
        """Opens connections to node 1 that stream a topic as events. With `apart`, each has its own loopback address."""
        _, hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.setrlimit(resource.RLIMIT_NOFILE, (hard_limit, hard_limit))
        with ExitStack() as stack:
            connections = []
            for number in range(count):
                source = (f"127.1.{number // 250}.{number % 250 + 1}", 0) if apart else None
                connection = stack.enter_context(socket.create_connection((HOST, self.http_port()), SUBSCRIBER_SECONDS, source))
                connection.sendall(f"GET {path} HTTP/1.1\r\nHost: localhost\r\nAccept: text/event-stream\r\n\r\n".encode())
                received = receive_until(connection, b"\n\n")
                expect(received.startswith(b"HTTP/1.1 200"), f"GET {path}: {received!r}")
                connections.append(connection)
            yield connections

    def probe_ms(self, node: int = 1) -> float:
        """Returns the duration of a liveness probe."""
        began = time.monotonic()
        self.ok("GET", "/livez", node=node)
        return (time.monotonic() - began) * 1000


@contextmanager
def started(programs: str, nodes: int = NODE_COUNT) -> Iterator[HttpCluster]:
    """Runs a cluster in a temporary directory. It is a failure if the nodes do not stop."""
    exit_on_signals()
    with tempfile.TemporaryDirectory(prefix="quorate-http-") as work, HttpCluster(programs, work) as cluster:
        cluster.start("--nodes", nodes)
        yield cluster
        cluster.local("stop")


def receive_until(connection: socket.socket, end: bytes) -> bytes:
    received = b""
    while end not in received:
        more = connection.recv(4096)
        if not more:
            raise Failed(f"the connection has ended after {received!r}")
        received += more
    return received
