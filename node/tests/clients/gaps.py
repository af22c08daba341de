"""A compacted topic that all clients read.

It has a partition for each codec, which begins and ends with a gap, and has gaps inside and between its batches. One more partition has
no record left at all.
"""

import functools
import json
import struct

import judge
import topics
from harness.wire import FETCH, Wire, string

# In the order of their numbers in a batch's attributes.
CODECS = ["none", "gzip", "snappy", "lz4", "zstd"]
BATCH_RECORDS = 10
END = 100
# The batches from 0, 40 and 90 lose all records, that from 60 none, and the others their first, last or inner ones.
SURVIVORS = [13, 14, 17, 19, 20, 22, 25, 31, 38, 55, *range(60, 70), 70, 79, 81, 82, 86]
HEADER = "fixture=gaps"


def record(offset):
    """All records but the survivors have one key, whose last record is a tombstone."""
    # Long enough for the producer to compress it.
    value = "" if offset == END - 1 else f"{'Größe → 大小, ' * 20}{offset}"
    return (f"key{offset}" if offset in SURVIVORS else "removed"), value


class Fixture:
    def __init__(self, cluster, codecs):
        self.topic, self.codecs, self.partitions = f"gaps-{'-'.join(codecs)}", codecs, len(codecs) + 1
        cluster.run("topic", "create", self.topic, "--partitions", str(self.partitions), "--compact")
        batches = ["-H", HEADER, "-X", f"batch.num.messages={BATCH_RECORDS}", "-X", "linger.ms=1000"]
        for partition, codec in enumerate(codecs):
            topics.write(cluster, self.topic, map(record, range(END)), "-p", str(partition), "-z", codec, *batches)
        topics.write(cluster, self.topic, [record(END - 1)] * END, "-p", str(len(codecs)), *batches)
        topics.compact(cluster, self.topic)
        judge.compare("left by compaction", self.records(), "read by quorate", judge.by_partition(cluster.records(self.topic)))
        for partition, codec in enumerate(codecs):
            found = sparse_codecs(cluster, self.topic, partition)
            judge.expect(found == {codec}, f"the batches with gaps in partition {partition} of {self.topic} have the codecs {found}")

    def records(self):
        survivors = [(offset, *record(offset)) for offset in SURVIVORS]
        return [f"{partition} {offset} {key} {HEADER} {value}" for partition in range(len(self.codecs)) for offset, key, value in survivors]

    def check(self, seen):
        judge.compare("left by compaction", self.records(), "read", judge.by_partition(seen.of("read")))
        for kind, offset in {"first": 0, "last": END}.items():
            expected = [f"{partition} {offset}" for partition in range(self.partitions)]
            judge.compare("after compaction", expected, f"{kind} offsets", sorted(seen.of(kind)))


@functools.cache
def fixture(cluster, codecs):
    return Fixture(cluster, codecs)


def sparse_codecs(cluster, topic, partition):
    """Returns the codecs of the batches that have fewer records than offsets. No client shows batches."""
    leader = json.loads(cluster.run("topic", "describe", topic, "--output", "json"))["partitions"][partition]["leader"]
    request = struct.pack(">iiiibi", -1, 0, 0, 1 << 20, 0, 1) + string(topic) + struct.pack(">iiqi", 1, partition, 0, 1 << 20)
    wire = Wire(cluster.ports[leader - 1])
    with wire.socket:
        # The fields before the batches in a response of version 4, without aborted transactions.
        batches = wire.call(FETCH, 4, request)[12 + len(string(topic)) + 34 :]
    found = set()
    while batches:
        size, attributes, last_delta, count = struct.unpack_from(">8xi9xhi30xi", batches)
        if count <= last_delta:
            found.add(CODECS[attributes & 7])
        batches = batches[12 + size :]
    return found
