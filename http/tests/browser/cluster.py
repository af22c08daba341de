"""Three real nodes in a temporary directory, and the base of the tests that use them."""

import contextlib
import json
import os
import subprocess
import tempfile
import unittest
import urllib.request
from pathlib import Path

from browser import BASE_PORT, Browser


class Cluster:
    def __init__(self, programs, is_secure=False):
        self.program, self.is_secure = str(Path(programs, "quorate")), is_secure

    def __enter__(self):
        with contextlib.ExitStack() as stack:
            home = stack.enter_context(tempfile.TemporaryDirectory(prefix="quorate-console-"))
            self.directory = Path(home, "cluster")
            # The contexts and logins of whoever runs the tests are neither used nor changed.
            self.environment = {"PATH": os.environ["PATH"], "HOME": home, "USER": "owner"}
            if not self.is_secure:
                self.environment["QUORATE_SERVER"] = ",".join(f"127.0.0.1:{BASE_PORT + node}" for node in range(3))
            stack.callback(self.local, "stop")
            self.local("start", "--detach", "--base-port", BASE_PORT, *["--secure"] * self.is_secure)
            self.nodes = dict(enumerate(json.loads((self.directory / "cluster.json").read_text())["nodes"], 1))
            self.stack = stack.pop_all()
        return self

    def __exit__(self, *_):
        self.stack.close()

    def run(self, *arguments, text=""):
        command = [self.program, "--timeout", "60s", *map(str, arguments)]
        ran = subprocess.run(command, input=text, text=True, capture_output=True, env=self.environment, timeout=300, check=False)
        assert ran.returncode == 0, f"{arguments}: {ran.stderr}"
        return ran.stdout

    def local(self, command, *arguments):
        self.run("local", command, "--dir", self.directory, *arguments)

    def create(self, topic, partitions=1, replicas=3):
        self.run("topic", "create", topic, "--partitions", partitions, "--replication-factor", replicas)

    def produce(self, topic, lines, *options):
        self.run("produce", topic, "--key-separator", "|", *options, text="\n".join(lines))

    @contextlib.contextmanager
    def member(self, topic, group):
        """A consumer that reads until the block ends."""
        command = [self.program, "consume", topic, "--group", group, "--follow"]
        with subprocess.Popen(command, env=self.environment, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as consumer:
            try:
                yield
            finally:
                consumer.terminate()

    def address(self, path, node=1):
        return f"{'https' if self.is_secure else 'http'}://localhost:{self.nodes[node]['http_port']}{path}"

    def ask(self, path, body=None, node=1):
        with urllib.request.urlopen(self.address(path, node), body, timeout=30) as answer:
            return answer.read().decode()

    def fetched_bytes(self):
        """How much all nodes have sent to readers."""
        lines = [line for node in self.nodes for line in self.ask("/metrics", node=node).splitlines()]
        return sum(float(line.split()[-1]) for line in lines if line.startswith("quorate_fetched_bytes"))


class Case(unittest.TestCase):
    """The tests of a class share a cluster and a browser. run.py sets the directories."""

    programs = pictures = None
    is_secure, javascript = False, True

    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(cls.programs, cls.is_secure))
        cls.browser = cls.enterClassContext(Browser(cls.javascript))

    def setUp(self):
        self.browser.call("POST", "/url", url="about:blank")
        self.browser.errors()

    def open(self, path, node=1):
        return self.browser.open(self.cluster.address(path, node))

    def tell(self, measured):
        print(f"[{measured}]", end=" ", flush=True)
