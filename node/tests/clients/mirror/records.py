"""Both clusters have identical dumps of all that Kafka can store, although copiers are killed and run in pairs."""

import hashlib
import itertools
import struct
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import judge
from gaps import CODECS
from own import eventually

from .pair import STEP_SECONDS, Source, clusters, copier, done, dump, numbered, offsets, send, transact, until_identical, until_rejected

# Older than `segment.ms`, so that a current record seals the segment.
OLD_MS = int(time.time() - 30 * 86_400) * 1000
DELETE_HORIZON = 0x40
KILLS = 6
# The number of partitions and the configs.
TOPICS = {
    "codecs": (len(CODECS), {"retention.ms": "-1", "max.message.bytes": "5000000"}),
    "compacted": (len(CODECS), {"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0.01", "delete.retention.ms": "7200000"}),
    "stamped": (1, {"message.timestamp.type": "LogAppendTime", "retention.bytes": "123456789"}),
    "trimmed": (1, {}),
    "live": (3, {}),
}


def write_history(source):
    transactional = source.producer({"transactional.id": "history"})
    odd = [(None, None), ("", ""), (None, ""), ("", None), ("ключ", "大小")]
    headers = [("twice", "1"), ("twice", "2"), ("empty", ""), ("null", None)]
    for partition, codec in enumerate(CODECS):
        producer = source.producer({"compression.type": codec, "message.max.bytes": 5_000_000})
        send(producer, "codecs", numbered(0, 50) + odd, partition=partition, headers=headers, timestamp=OLD_MS)
        send(producer, "codecs", [("large", "x" * (3 << 20))], partition=partition)
        for is_committed in (False, True, False):
            transact(transactional, "codecs", [("committed", str(is_committed))] * 3, is_committed, partition=partition)
        old = {"partition": partition, "timestamp": OLD_MS}
        # The cleaner keeps the last batch of each producer, even if it has no record left.
        send(source.producer(), "compacted", numbered(0, 3), **old)
        send(producer, "compacted", numbered(0, 30), **old)
        send(producer, "compacted", [(key, None if key.endswith("9") else value) for key, value in numbered(0, 30)[1::2]], **old)
        send(producer, "compacted", [("last", "record")], partition=partition)
        send(producer, "stamped", numbered(0, 5), timestamp=OLD_MS)
        send(producer, "trimmed", numbered(0, 20))
    source.trim("trimmed", 27)


def logs(kafka, pattern="*"):
    files = sorted((kafka.directory / "0/data").glob(f"{pattern}/*.log"))
    return {file: file.read_bytes() for file in files if "__cluster_metadata" not in str(file)}


def is_cleaned(kafka, partition):
    """Returns true if the partition has an empty batch, a batch with gaps, and one with a delete horizon."""
    found = set()
    try:
        batches = b"".join(logs(kafka, f"compacted-{partition}").values())
    except FileNotFoundError:
        return False
    while batches:
        size, attributes, last_delta, count = struct.unpack_from(">8xi9xhi30xi", batches)
        found |= {"empty" if count == 0 else "sparse" if count <= last_delta else "dense", attributes & DELETE_HORIZON}
        batches = batches[12 + size :]
    return found >= {"empty", "sparse", DELETE_HORIZON}


def configs(source, topic):
    [described] = done(source.admin.describe_configs([source.librdkafka.admin.ConfigResource("topic", topic)]))
    return {name: entry.value for name, entry in described.items()}


def state(source):
    """Returns the configs, and the digests of all logs, including those of groups and transactions."""
    digests = {file: hashlib.sha256(data).digest() for file, data in logs(source.cluster).items()}
    return [configs(source, topic) for topic in TOPICS], digests


def copy_under_load(source, target, arguments):
    """Kills one of two copiers whenever the mirror has advanced."""
    ending = threading.Event()

    def feed():
        producer = source.producer({"transactional.id": "live", "compression.type": "lz4"})
        for number in itertools.takewhile(lambda _: not ending.is_set(), itertools.count()):
            transact(producer, "live", numbered(number * 30, number * 30 + 30), number % 3 != 0)

    def advance():
        before = []

        def has_advanced():
            nonlocal before
            now = offsets(target, "live", 3)
            before = before or now
            return now > before

        eventually("the mirror advances", has_advanced, STEP_SECONDS)

    with ThreadPoolExecutor() as pool:
        feeder = pool.submit(feed)
        try:
            for _ in range(KILLS // 2):
                with copier(target, *arguments):
                    advance()
                    with copier(target, *arguments):
                        for _ in range(5):
                            advance()
                    advance()
        finally:
            ending.set()
            feeder.result()


def test(folder, cluster, kept, work):
    with clusters(folder, cluster, kept, work, ["log.cleaner.backoff.ms=100", "log.retention.hours=1000"]) as (kafka, target):
        target.start()
        source = Source(kafka, kept)
        arguments = ["--from", kafka.servers, "*"]
        for topic, (partitions, chosen) in TOPICS.items():
            source.create(topic, partitions, chosen)
        write_history(source)
        send(source.producer(), "live", numbered(0, 30))
        eventually("Kafka compacts", lambda: all(is_cleaned(kafka, partition) for partition in range(len(CODECS))), STEP_SECONDS)

        before = state(source)
        with copier(target, *arguments), copier(target, *arguments):
            dumps = {topic: until_identical(kafka, target, topic, partitions) for topic, (partitions, _) in TOPICS.items()}
        judge.expect(state(source) == before, "the source has changed")
        pairs = {(record["key"], record["payload"]) for record in dumps["codecs"]}
        judge.expect(pairs >= {(None, ""), ("", None), ("committed", "True")} and ("committed", "False") not in pairs, "kcat hides cases")
        judge.expect(dumps["stamped"][0]["tstype"] == "logappend" and dumps["trimmed"][0]["offset"] == 27, "Kafka lacks cases")
        for topic, (_, chosen) in TOPICS.items():
            expected = {"retention.ms": str(1000 * 3_600_000), **chosen}
            copied = configs(Source(target, kept), topic)
            judge.expect(expected.items() <= copied.items(), f"{topic} has the configs {copied} instead of {expected}")

        copy_under_load(source, target, arguments)
        with copier(target, *arguments):
            live = until_identical(kafka, target, "live", 3)
            source.trim("trimmed", 55)
            trimmed = until_identical(kafka, target, "trimmed")
            done(source.admin.delete_topics(["trimmed"]))
            source.create("trimmed")
            send(source.producer(), "trimmed", numbered(0, 200))
            until_rejected(target, "deleted and created again", "status")
        with copier(target, *arguments):
            send(source.producer(), "stamped", numbered(0, 5))
            until_identical(kafka, target, "stamped")
            until_rejected(target, "deleted and created again", "promote", *arguments)
            judge.expect(dump(target, "trimmed") == trimmed, "the mirror of a deleted topic has changed")
            target.run("topic", "delete", "trimmed", "--yes")
            until_identical(kafka, target, "trimmed")
    return f"{sum(map(len, dumps.values()))} records of history, and {len(live)} while {KILLS} copiers were killed"
