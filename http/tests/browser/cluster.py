"""Three real nodes in a temporary directory, and the base of the tests that use them."""

import contextlib
import subprocess
import tempfile
import unittest
import urllib.request
from pathlib import Path

from browser import BASE_PORT, Browser
from harness.cluster import LocalCluster


class Cluster(LocalCluster):
    def __init__(self, programs, work, is_secure):
        super().__init__(Path(programs).resolve(), Path(work), BASE_PORT, seconds=300)
        self.is_secure = is_secure
        self.flags = ["--timeout", "60s"]
        self.environment["USER"] = "owner"

    def create(self, topic, partitions=1, replicas=3):
        self.run("topic", "create", topic, "--partitions", partitions, "--replication-factor", replicas)

    def produce(self, topic, lines, *options):
        self.run("produce", topic, "--key-separator", "|", *options, input="\n".join(lines))

    @contextlib.contextmanager
    def member(self, topic, group):
        """A consumer that reads until the block ends."""
        with self.spawn("consume", topic, "--group", group, "--follow", stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as consumer:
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
        work = cls.enterClassContext(tempfile.TemporaryDirectory(prefix="quorate-console-"))
        cls.cluster = Cluster(cls.programs, work, cls.is_secure)
        cls.addClassCleanup(cls.cluster.local, "stop")
        cls.cluster.start(is_secure=cls.is_secure)
        cls.cluster.nodes = cls.cluster.saved_nodes()
        cls.browser = cls.enterClassContext(Browser(cls.javascript))

    def setUp(self):
        self.browser.call("POST", "/url", url="about:blank")
        self.browser.errors()

    def open(self, path, node=1):
        return self.browser.open(self.cluster.address(path, node))

    def tell(self, measured):
        print(f"[{measured}]", end=" ", flush=True)
