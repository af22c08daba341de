"""A local cluster for the tests and benchmarks of the archive."""

import json
from contextlib import ExitStack
from pathlib import Path

from .checks import STEP_SECONDS
from .cluster import LocalCluster
from .ports import HOST, HTTP_OFFSET
from .processes import output_of


class ArchiveCluster(LocalCluster):
    """Running nodes, which stop when the stack is closed. `flags` are those of `quorate local start`; `settings` are keys of [archive]."""

    def __init__(self, programs: Path, work: Path, stack: ExitStack, flags: str = "", **settings: object) -> None:
        work.mkdir()
        super().__init__(programs, work, seconds=STEP_SECONDS)
        self.configure(**settings)
        self.environment["QUORATE_RETENTION__CHECK_INTERVAL"] = "2s"
        stack.enter_context(self)
        self.start(*flags.split())

    def configure(self, **settings: object) -> None:
        """Sets keys of [archive] for the next start."""
        self.environment |= {f"QUORATE_ARCHIVE__{key.upper()}": str(value) for key, value in settings.items()}

    def log_bytes(self, topic: str) -> list[int]:
        """Returns the size of each replica on its node's disk."""
        partitions = self.json("topic", "describe", topic)["partitions"]
        return [replica["log_bytes"] or 0 for partition in partitions for replica in partition["replicas"]]

    def conditions(self) -> dict[str, str]:
        """Returns the message of each health condition, by kind."""
        health = json.loads(self.attempt("cluster", "health", "--output", "json").stdout)
        return {condition["kind"]: condition["message"] for condition in health["conditions"]}

    def metric(self, name: str) -> float:
        """Returns the sum of a series over all nodes."""
        pages = [output_of("curl", "-sS", "--noproxy", "*", f"http://{HOST}:{port + HTTP_OFFSET}/metrics") for port in self.ports]
        return sum(float(line.split()[-1]) for page in pages for line in page.splitlines() if line.startswith(f"quorate_{name}"))
