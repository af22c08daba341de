"""Apache Kafka, for comparisons: three brokers on this machine, from its Maven packages."""

import signal
import subprocess
from collections.abc import Sequence
from pathlib import Path

from . import packages
from .checks import expect, wait_until
from .ports import HOST, PEER_OFFSET, free_ports, is_listening

BROKER_COUNT = 3
START_SECONDS = 90
STOP_SECONDS = 30
MAIN = "kafka.Kafka"
# The options of bin/kafka-server-start.sh.
JAVA = ["java", "-Xms1G", "-Xmx1G", "-server", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "-XX:InitiatingHeapOccupancyPercent=35"]
# Any UUID, in base64.
CLUSTER = "quorateComparesWithItA"


class ApacheKafka:
    """Three brokers that are also controllers. Topics have three replicas, two of which must have a record before it is acknowledged.

    `settings` are further lines of server.properties.
    """

    def __init__(self, kept: Path, work: Path, settings: Sequence[str] = ()) -> None:
        self.kept = kept
        self.directory = work / "apache-kafka"
        self.settings = settings
        base = free_ports()
        self.ports = range(base, base + BROKER_COUNT)
        self.servers = ",".join(f"{HOST}:{port}" for port in self.ports)
        self.brokers: list[subprocess.Popen[bytes]] = []

    def start(self) -> None:
        classes = packages.classes(packages.CLIENTS / "apache-kafka", self.kept)
        for number, port in enumerate(self.ports):
            directory = self.directory / str(number)
            directory.mkdir(parents=True)
            properties = directory / "server.properties"
            properties.write_text("\n".join([*self.properties(number, port, directory), *self.settings, ""]))
            with open(directory / "log", "w") as log:
                storage_tool = ["java", "-cp", classes, "kafka.tools.StorageTool", "format", "-t", CLUSTER, "-c", str(properties)]
                formatted = subprocess.run(storage_tool, stdout=log, stderr=log, timeout=START_SECONDS)
                expect(formatted.returncode == 0, f"Apache Kafka cannot format its directory: {directory / 'log'}")
                broker = [*JAVA, "-cp", classes, MAIN, str(properties)]
                self.brokers.append(subprocess.Popen(broker, stdin=subprocess.DEVNULL, stdout=log, stderr=log))
        wait_until(f"Apache Kafka starts: {self.directory}/*/log", self._is_ready, START_SECONDS, poll_seconds=0.2)

    def _is_ready(self) -> bool:
        expect(all(broker.poll() is None for broker in self.brokers), f"Apache Kafka does not start: {self.directory}/*/log")
        return all(map(is_listening, self.ports))

    def pids(self) -> list[int]:
        return [broker.pid for broker in self.brokers]

    def properties(self, number: int, port: int, directory: Path) -> list[str]:
        """Returns the settings that three brokers on one machine need. All others keep their defaults."""
        voters = ",".join(f"{node}@{HOST}:{client_port + PEER_OFFSET}" for node, client_port in enumerate(self.ports))
        return [
            "process.roles=broker,controller",
            f"node.id={number}",
            f"controller.quorum.voters={voters}",
            f"listeners=PLAINTEXT://{HOST}:{port},CONTROLLER://{HOST}:{port + PEER_OFFSET}",
            "controller.listener.names=CONTROLLER",
            f"log.dirs={directory / 'data'}",
            "num.partitions=4",
            "default.replication.factor=3",
            "min.insync.replicas=2",
            "offsets.topic.replication.factor=3",
            "transaction.state.log.replication.factor=3",
            "transaction.state.log.min.isr=2",
            "share.coordinator.state.topic.replication.factor=3",
            "share.coordinator.state.topic.min.isr=2",
        ]

    def stop(self) -> None:
        for broker in self.brokers:
            broker.send_signal(signal.SIGTERM)
        for broker in self.brokers:
            try:
                broker.wait(STOP_SECONDS)
            except subprocess.TimeoutExpired:
                broker.kill()
                broker.wait()
        self.brokers = []
