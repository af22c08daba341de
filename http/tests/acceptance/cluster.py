"""A local cluster of real processes, and requests to it. `scripts/bench-http.py` uses this, too. Linux only: it reads /proc."""

import json
import os
import re
import resource
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections import namedtuple
from contextlib import ExitStack, closing, contextmanager
from http.client import HTTPConnection
from pathlib import Path

BASE_PORT = int(os.environ.get("BASE_PORT", 21101))
NDJSON = {"Content-Type": "application/x-ndjson"}

Answer = namedtuple("Answer", "status headers body")


class Cluster:
    """Nodes are numbered from 1."""

    def __init__(self, programs, directory):
        self.programs, self.directory = Path(programs).resolve(), Path(directory)
        # Neither the contexts nor the logins of the user count here.
        self.environment = {name: value for name, value in os.environ.items() if not name.startswith("QUORATE_")}
        self.environment["XDG_CONFIG_HOME"] = directory

    def run(self, *arguments, **variables):
        command = [self.programs / "quorate", "--server", f"127.0.0.1:{BASE_PORT}", *map(str, arguments)]
        done = subprocess.run(command, env={**self.environment, **variables}, capture_output=True, text=True, timeout=120)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def local(self, *arguments, **variables):
        return self.run("local", *arguments, "--dir", self.directory / "cluster", **variables)

    def port(self, node=1):
        return BASE_PORT + 199 + node

    def pid(self, node=1):
        return json.loads((self.directory / "cluster/cluster.json").read_text())["nodes"][node - 1]["process"]["pid"]

    def ask(self, method, path, body=None, headers=None, node=1):
        with closing(HTTPConnection("127.0.0.1", self.port(node), timeout=90)) as connection:
            connection.request(method, path, body, headers or {})
            answer = connection.getresponse()
            return Answer(answer.status, answer.headers, answer.read())

    def ok(self, *request, **options):
        answer = self.ask(*request, **options)
        assert answer.status in (200, 201), answer
        return answer

    def create(self, topic, **settings):
        """Returns the path of the topic's records."""
        self.ok("PUT", f"/v1/topics/{topic}", json.dumps(settings))
        return f"/v1/topics/{topic}/records"

    def values(self, topic):
        """Read without HTTP."""
        return self.run("consume", topic, "--from", "first").splitlines()

    @contextmanager
    def followers(self, path, count, apart=False):
        """Connections to node 1 that follow a topic as events. With `apart`, each comes from a loopback address of its own."""
        hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
        with ExitStack() as stack:
            followers = []
            for number in range(count):
                source = (f"127.1.{number // 250}.{number % 250 + 1}", 0) if apart else None
                follower = stack.enter_context(socket.create_connection(("127.0.0.1", self.port()), 30, source))
                follower.sendall(f"GET {path} HTTP/1.1\r\nHost: localhost\r\nAccept: text/event-stream\r\n\r\n".encode())
                assert receive_until(follower, b"\n\n").startswith(b"HTTP/1.1 200")
                followers.append(follower)
            yield followers

    def probe_ms(self, node=1):
        began = time.monotonic()
        self.ok("GET", "/livez", node=node)
        return (time.monotonic() - began) * 1000


@contextmanager
def started(programs, nodes=3):
    # A signal ends the script by an exception, so that the cluster is stopped.
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    with tempfile.TemporaryDirectory(prefix="quorate-http-") as directory:
        cluster = Cluster(programs, directory)
        cluster.local("start", "--detach", "--nodes", nodes, "--base-port", BASE_PORT)
        try:
            yield cluster
        finally:
            cluster.local("stop")


def receive_until(connection, end):
    received = b""
    while end not in received:
        more = connection.recv(4096)
        assert more, f"the connection has ended after {received}"
        received += more
    return received


def memory_mib(pid, field="VmRSS"):
    return int(re.search(rf"{field}:\s*(\d+)", Path(f"/proc/{pid}/status").read_text())[1]) / 1024


def processor_seconds(pid):
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")
