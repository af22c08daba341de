"""`quorate mirror run` and MirrorMaker 2 behind one interface, for bench-mirror.py."""

import contextlib
import re
from collections.abc import Iterator
from pathlib import Path
from subprocess import Popen
from typing import Any

from harness import packages, processes
from harness.checks import expect
from harness.cluster import LocalCluster
from harness.ports import HOST, free_ports

from .mirror_source import end_offsets

HERE = Path(__file__).resolve().parent
GUIDE = HERE.parents[1] / "docs/guides/mirror.md"
QUORATE, MIRROR_MAKER = "quorate", "MirrorMaker"
# The options of bin/connect-standalone.sh.
JAVA = ["java", "-Xms256M", "-Xmx2G", "-server", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "-XX:InitiatingHeapOccupancyPercent=35"]


class Copiers:
    """Copies topics of the brokers `source` into `target`."""

    def __init__(self, source: str, target: LocalCluster, kept: Path) -> None:
        self.source = source
        self.target = target
        self.classes = packages.classes(HERE / "mirror-maker", kept)
        self.log = target.work / "copier.log"

    @contextlib.contextmanager
    def running(self, copier: str, topic: str, partitions: int) -> Iterator[Popen[Any]]:
        """Copies a topic until the end of `with`, and then deletes the copy."""
        if copier == QUORATE:
            command = self.target.command("mirror", "run", "--from", self.source, topic)
        else:
            self.target.run("topic", "create", topic, "--partitions", partitions, "--retention-size", "unlimited")
            command = [*JAVA, "-cp", self.classes, "org.apache.kafka.connect.cli.ConnectStandalone", *self._connect_files(topic)]
        with open(self.log, "a") as log, processes.started(command, env=self.target.environment, stdout=log, stderr=log) as process:
            yield process
        self.target.run("topic", "delete", topic, "--yes")

    def _connect_files(self, topic: str) -> Iterator[str]:
        """Writes the guide's files, with the settings for throughput and those that depend on this run."""
        offsets = self.target.work / "mirror.offsets"
        offsets.unlink(missing_ok=True)
        worker = {
            "bootstrap.servers": self.target.servers,
            "listeners": f"http://{HOST}:{free_ports()}",
            "offset.storage.file.filename": offsets,
            "plugin.discovery": "service_load",
            # With Connect's default producer settings, MirrorMaker is several times slower.
            "producer.max.in.flight.requests.per.connection": 5,
            "producer.batch.size": 512 << 10,
            "producer.linger.ms": 5,
        }
        connector = {
            "name": "mirror",
            "connector.class": "org.apache.kafka.connect.mirror.MirrorSourceConnector",
            "tasks.max": 4,
            "topics": topic,
            "source.consumer.max.poll.records": 5000,
            "source.cluster.alias": "kafka",
            "source.cluster.bootstrap.servers": self.source,
            "target.cluster.alias": "quorate",
            "target.cluster.bootstrap.servers": self.target.servers,
        }
        for name, settings in {"worker.properties": worker, "mirror.properties": connector}.items():
            [safe] = re.findall(rf"(?s)```properties\n# {name}\n(.*?)```", GUIDE.read_text())
            (self.target.work / name).write_text(safe + "".join(f"{key}={value}\n" for key, value in settings.items()))
            yield str(self.target.work / name)

    def ends(self, process: Popen[Any], topic: str, partitions: int) -> int:
        """Returns the sum of a copy's end offsets."""
        expect(process.poll() is None, f"the copier has exited: {self.log}")
        return sum(end_offsets(self.target.ports, topic, partitions).values())
