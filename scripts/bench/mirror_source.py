"""The topics that bench-mirror.py copies, and the load whose lag it measures."""

import random
import re
import struct
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, NamedTuple

from harness import packages
from harness.checks import STEP_SECONDS, expect, wait_until
from harness.processes import output_of
from harness.single_kafka import SingleKafka
from harness.wire import Wire, string

LIST_OFFSETS = 2
LARGE_BATCH_BYTES = 7_000_000
SAMPLES_PER_SECOND = 200
DAY_MS = 86_400_000


class Backlog(NamedTuple):
    partitions: int
    records: int
    # The sum of the end offsets in the source.
    offsets: int


class Source:
    def __init__(self, kafka: SingleKafka, kept: Path, work: Path) -> None:
        self.kafka = kafka
        self.work = work
        self.librdkafka = packages.librdkafka(kept)
        self.settings = {"bootstrap.servers": kafka.servers, "log_level": 0}
        self.admin = self.librdkafka.admin.AdminClient(self.settings)

    def create(self, topic: str, partitions: int, configs: dict[str, str] | None = None) -> None:
        self.admin.create_topics([self.librdkafka.admin.NewTopic(topic, partitions, config=configs or {})])[topic].result(STEP_SECONDS)
        # If Kafka rejects the first batch of an idempotent producer and accepts the second, the first is lost.
        wait_until(f"{topic} has leaders", lambda: len(end_offsets(self.kafka.ports, topic, partitions)) == partitions)

    def fill(self, row: str, scale: int) -> Backlog:
        """Writes the topic of a row, which has the row's name."""
        if row == "isolated":
            return self._fill_isolated(row, 2 * scale)
        partitions = {"wide": 1000, "large": 64}.get(row, 4)
        records = {"lz4": 6 * scale, "single": scale // 2}.get(row, scale)
        self.create(row, partitions, {"max.message.bytes": str(8 << 20)})
        large = [f"batch.size={LARGE_BATCH_BYTES}", f"max.request.size={LARGE_BATCH_BYTES}", "linger.ms=5000"]
        single = ["batch.size=0", "enable.idempotence=false", "max.in.flight.requests.per.connection=100"]
        settings = {"lz4": ["compression.type=lz4"], "single": single}
        payloads = self.work / "payloads"
        payloads.write_text("".join(f"{value(100 if row in settings else 1024)}\n" for _ in range(10_000)))
        tool = ["java", "-Xmx512M", "-cp", self.kafka.classes, "org.apache.kafka.tools.ProducerPerformance"]
        tool += ["--bootstrap-server", self.kafka.servers, "--topic", row, "--payload-file", str(payloads), "--throughput", "-1"]
        properties = large if row == "large" else settings.get(row, [])
        printed = output_of(*tool, "--num-records", records, "--command-property", "client.id=fill", *properties)
        expect(re.search(rf"(?m)^{records} records sent", printed), f"not all records of {row} were written: {printed}")
        return Backlog(partitions, records, records)

    def _fill_isolated(self, topic: str, records: int) -> Backlog:
        """Writes each key twice in a row. The last record seals the segment, because the others are older than `segment.ms`."""
        self.create(topic, 1, {"cleanup.policy": "compact"})
        producer = self.librdkafka.Producer({**self.settings, "enable.idempotence": True, "batch.size": 16_384})
        old_ms = int(time.time() * 1000) - 30 * DAY_MS
        text = value(100)
        for offset in range(2 * records - 2):
            producer.produce(topic, text, str(offset // 2), timestamp=old_ms)
            if offset % 50_000 == 0:
                producer.flush()
        producer.flush()
        producer.produce(topic, text, "last")
        producer.flush()
        checkpoint = self.kafka.directory / "0/data/cleaner-offset-checkpoint"
        wait_until(f"Kafka compacts {topic}", lambda: f"{topic} 0 {2 * records - 2}\n" in checkpoint.read_text())
        return Backlog(1, records, 2 * records - 1)

    def lags(self, topic: str, target: str, partitions: int, rate: float, seconds: int) -> tuple[float, list[float]]:
        """Writes at `rate`. Returns the rate that it reached, and the seconds from each sample's acknowledgment until it is read."""
        acknowledged: dict[bytes, float] = {}
        received: dict[bytes, float] = {}
        ending = threading.Event()
        # Only samples have delivery reports. Each report waits for the interpreter's lock, and so would delay the next.
        load = self.librdkafka.Producer({**self.settings, "delivery.report.only.error": True, "queue.buffering.max.messages": 0})
        producer = self.librdkafka.Producer(self.settings)
        consumer = self.librdkafka.Consumer({**self.settings, "bootstrap.servers": target, "group.id": "lag", "enable.auto.commit": False})
        consumer.assign([self.librdkafka.TopicPartition(topic, partition, 0) for partition in range(partitions)])

        def acknowledge(error: Any, record: Any) -> None:
            expect(not error, f"Kafka has rejected a record: {error}")
            acknowledged[record.key()] = time.monotonic()

        def receive() -> None:
            records = [consumer.poll(0.1), *consumer.consume(10_000, 0)]
            now = time.monotonic()
            received.update((record.key(), now) for record in records if record is not None and record.key())

        def repeat(step: Callable[[], object]) -> None:
            while not ending.is_set():
                step()

        text = value(1024)
        per_sample = max(1, round(rate / SAMPLES_PER_SECOND))
        samples = range(SAMPLES_PER_SECOND * seconds * 3 // 2)
        with ThreadPoolExecutor() as pool:
            loops = [pool.submit(repeat, step) for step in (receive, lambda: producer.poll(0.1))]
            try:
                began = time.monotonic()
                for sample in samples:
                    time.sleep(max(0, began + sample / SAMPLES_PER_SECOND - time.monotonic()))
                    for _ in range(per_sample - 1):
                        load.produce(topic, text)
                    producer.produce(topic, text, b"%d" % sample, on_delivery=acknowledge)
                count = len(samples)
                reached = count * per_sample / (time.monotonic() - began)
                wait_until("all samples arrive", lambda: len(received) == len(acknowledged) == count or any(one.done() for one in loops))
            finally:
                ending.set()
        for loop in loops:
            loop.result()
        load.flush()
        consumer.close()
        # The first third is a warm-up.
        return reached, [received[b"%d" % sample] - acknowledged[b"%d" % sample] for sample in samples[len(samples) // 3 :]]


def end_offsets(ports: range, topic: str, partitions: int) -> dict[int, int]:
    """Returns the ends of the partitions that have a leader. It asks all servers, because a client would back off after an error."""
    request = struct.pack(">ii", -1, 1) + string(topic) + struct.pack(">i", partitions)
    request += b"".join(struct.pack(">iq", partition, -1) for partition in range(partitions))
    ends: dict[int, int] = {}
    for port in ports:
        wire = Wire(port)
        with wire.socket:
            response = wire.call(LIST_OFFSETS, 1, request)[12 + len(string(topic)) :]
        ends |= {partition: offset for partition, error, _, offset in struct.iter_unpack(">ihqq", response) if not error}
    return ends


def value(size: int) -> str:
    """Returns text that LZ4 compresses to about half."""
    words = (f'"field{number % 8}":"{random.getrandbits(16):04x}",' for number in range(size // 16 + 1))
    return "".join(words)[:size]
