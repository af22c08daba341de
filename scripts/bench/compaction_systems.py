"""Quorate and Apache Kafka behind one interface, for bench-compaction.py. Each topic has one partition and three replicas."""

import contextlib
import re
import struct
import time
from abc import ABC, abstractmethod
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from harness.apache_kafka import ApacheKafka
from harness.checks import expect, wait_until
from harness.cluster import LocalCluster
from harness.processes import output_of
from harness.wire import Wire, string

STEP_SECONDS = 3600
PRODUCE, CREATE_TOPICS, INCREMENTAL_ALTER_CONFIGS = 0, 19, 44
DAY_MS = 86_400_000
# A compacted topic in which no pass is due, and the change that makes one due for all records.
WAITING = {"cleanup.policy": "compact", "min.compaction.lag.ms": DAY_MS, "file.delete.delay.ms": 0}
DUE = {"min.compaction.lag.ms": 0, "max.compaction.lag.ms": 1000}


class System(ABC):
    """Three servers. Topics are configured with single requests, because a tool's JVM would compete with the pass that it starts."""

    cluster: LocalCluster | ApacheKafka
    # The directories with the logs.
    directories: list[Path]

    @abstractmethod
    def clean_to(self, topic: str) -> int:
        """Returns the offset up to which the topic is compacted."""

    @abstractmethod
    def finish_segment(self, topic: str) -> None:
        """Makes all records so far eligible for compaction."""

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        try:
            self.cluster.start()
            yield
        finally:
            self.cluster.stop()

    def call(self, api: int, version: int, body: bytes) -> bytes:
        wire = Wire(self.cluster.ports[0])
        with wire.socket:
            return wire.call(api, version, body)

    def create(self, topic: str, configs: dict[str, Any]) -> None:
        pairs = b"".join(string(name) + string(str(value)) for name, value in configs.items())
        body = struct.pack(">i", 1) + string(topic) + struct.pack(">ihii", 1, 3, 0, len(configs)) + pairs
        answer = self.call(CREATE_TOPICS, 2, body + struct.pack(">i?", 30_000, False))
        expect(answer[12:].startswith(string(topic) + bytes(2)), f"cannot create {topic}: {answer!r}")

    def alter(self, topic: str, configs: dict[str, Any]) -> None:
        changes = b"".join(string(name) + b"\0" + string(str(value)) for name, value in configs.items())
        body = struct.pack(">ib", 1, 2) + string(topic) + struct.pack(">i", len(configs)) + changes + b"\0"
        answer = self.call(INCREMENTAL_ALTER_CONFIGS, 0, body)
        expect(answer[12:14] == bytes(2), f"cannot alter {topic}: {answer!r}")

    def kcat(self, topic: str, *arguments: str, text: str = "") -> str:
        return output_of("kcat", "-b", self.cluster.servers, "-t", topic, *arguments, input=text, seconds=STEP_SECONDS)

    def load(self, topic: str, file: Path) -> None:
        settings = ["enable.idempotence=true", "batch.size=262144", "queue.buffering.max.kbytes=65536"]
        self.kcat(topic, "-P", "-K", ":", *(f"-X{setting}" for setting in settings), "-l", str(file))
        self.finish_segment(topic)

    def count(self, topic: str) -> int:
        return len(self.kcat(topic, "-C", "-o", "beginning", "-e", "-q", "-f", "."))

    def compact(self, topic: str, end: int) -> None:
        """Starts a pass, and returns when the records before `end` are compacted."""
        self.alter(topic, DUE)
        wait_until(f"{topic} is compacted", lambda: self.clean_to(topic) >= end, STEP_SECONDS)

    def disk_bytes(self) -> int:
        """Returns the size of the logs' blocks, including preallocated ones."""
        total = 0
        for file in (file for directory in self.directories for file in directory.rglob("*")):
            with contextlib.suppress(FileNotFoundError):
                total += file.stat().st_blocks * 512
        return total


class QuorateSystem(System):
    cluster: LocalCluster

    def __init__(self, programs: Path, work: Path, map_bytes: int, is_paced: bool = False) -> None:
        self.cluster = LocalCluster(programs, work)
        self.directories = [self.cluster.directory / f"node-{number}/data/replicas" for number in (1, 2, 3)]
        # Each of two passes has half of the memory, and uses three quarters of that for its map.
        settings = {"MEMORY": str(map_bytes * 8 // 3), "CHECK_INTERVAL": "100ms"} | ({} if is_paced else {"BYTES_PER_SECOND": "0"})
        self.cluster.environment |= {f"QUORATE_COMPACTION__{name}": value for name, value in settings.items()}

    def json(self, *arguments: str) -> Any:
        return self.cluster.json(*arguments, seconds=STEP_SECONDS)

    def clean_to(self, topic: str) -> int:
        return max((int(state["clean_to"]) for state in self.json("topic", "describe", topic).get("compaction", [])), default=0)

    def finish_segment(self, topic: str) -> None:
        """A pass that is due by max.compaction.lag.ms includes the active segment."""

    def append_latencies(self, topic: str, rate: int) -> Iterator[float]:
        """Appends single records on a fixed schedule. Yields the seconds from the scheduled time to the acknowledgment of each."""
        wire = Wire(self.cluster.ports[self.json("topic", "describe", topic)["partitions"][0]["leader"] - 1])
        batch = one_record()
        request = struct.pack(">hhii", -1, -1, 30_000, 1) + string(topic) + struct.pack(">iii", 1, 0, len(batch)) + batch
        scheduled = time.monotonic()
        with wire.socket:
            while True:
                time.sleep(max(0, scheduled - time.monotonic()))
                answer = wire.call(PRODUCE, 3, request)
                expect(answer[8:].startswith(string(topic) + struct.pack(">iih", 1, 0, 0)), f"an append has failed: {answer!r}")
                yield time.monotonic() - scheduled
                scheduled += 1 / rate


class KafkaSystem(System):
    cluster: ApacheKafka

    def __init__(self, kept: Path, work: Path, map_bytes: int) -> None:
        self.cluster = ApacheKafka(kept, work, [f"log.cleaner.dedupe.buffer.size={map_bytes}", "log.cleaner.backoff.ms=100"])
        self.directories = [self.cluster.directory / f"{number}/data" for number in range(3)]

    def clean_to(self, topic: str) -> int:
        """Each broker compacts its own replica."""
        files = [directory / "cleaner-offset-checkpoint" for directory in self.directories]
        found = [re.search(rf"^{topic} 0 (\d+)$", file.read_text(), re.MULTILINE) for file in files]
        return min(int(line[1]) if line else 0 for line in found)

    def finish_segment(self, topic: str) -> None:
        """Kafka never compacts the active segment, and starts a new one only for an append."""
        self.alter(topic, {"segment.ms": 1})
        # The brokers apply a change in the background.
        time.sleep(2)
        self.kcat(topic, "-P", "-K", ":", text="last:record\n")
        self.alter(topic, {"segment.ms": 7 * DAY_MS})


def one_record() -> bytes:
    """Returns an uncompressed batch with one record, which has a key and no producer."""
    record = b"\0\0\0\x06key\x64" + bytes(50) + b"\0"
    now_ms = int(time.time() * 1000)
    checked = struct.pack(">hiqqqhiiB", 0, 0, now_ms, now_ms, -1, -1, -1, 1, 2 * len(record)) + record
    crc32c = 0xFFFFFFFF
    for byte in checked:
        crc32c ^= byte
        for _ in range(8):
            crc32c = crc32c >> 1 ^ (0x82F63B78 if crc32c & 1 else 0)
    return struct.pack(">qiibI", 0, len(checked) + 9, -1, 2, crc32c ^ 0xFFFFFFFF) + checked
