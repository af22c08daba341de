"""One broker of Apache Kafka, for tests and benchmarks that need it beside Quorate."""

from collections.abc import Sequence
from pathlib import Path

from . import packages
from .apache_kafka import ApacheKafka
from .ports import HOST


class SingleKafka(ApacheKafka):
    """Has the ID of Quorate's first node. It runs for the duration of `with`."""

    replicas = 1

    def __init__(self, kept: Path, work: Path, settings: Sequence[str] = ()) -> None:
        super().__init__(kept, work, settings)
        self.classes = packages.classes(packages.CLIENTS / "apache-kafka", kept)
        self.ports = self.ports[:1]
        self.servers = f"{HOST}:{self.ports[0]}"

    def properties(self, number: int, port: int, directory: Path) -> list[str]:
        counts = ("replication.factor", "num.partitions")
        internal = [f"{topic}.{count}" for topic in ("offsets.topic", "transaction.state.log") for count in counts]
        ones = ["node.id", "default.replication.factor", "min.insync.replicas", "transaction.state.log.min.isr", *internal]
        # The last value of a property counts.
        return [
            *super().properties(number, port, directory),
            *(f"{name}=1" for name in ones),
            f"controller.quorum.voters=1@{HOST}:{port + 100}",
            "auto.create.topics.enable=false",
            "group.initial.rebalance.delay.ms=0",
        ]

    def __enter__(self) -> SingleKafka:
        try:
            self.start()
        except BaseException:
            self.stop()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()
