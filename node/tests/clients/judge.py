"""Compares what a client sent with what it saw, and with what `quorate consume` reads.

A script prints lines of these kinds. A RECORD is `PARTITION OFFSET KEY HEADERS VALUE`, as RECORD_FORMAT prints it.

    version VERSION             of the client
    sent RECORD                 the partition and offset are those that the producer was told
    first PARTITION OFFSET      where the partition begins
    last PARTITION OFFSET       where it ends: the offset of the next record
    read RECORD                 read from the start by one consumer, without a group if the client can do that
    unknown ERROR               what the client says of a topic that was deleted, or never was there
    grouped RECORD              read by the first member of a group, or by the second one
    shared PARTITIONS PARTITIONS    those of each member, such as `0,1 2,3`
    later RECORD                sent when both members had committed their offsets and left
    resumed RECORD              read by the member that came after that

With READ_ONLY in its environment, a script only reads an existing topic, until its position is the end offset in every partition. It
prints `first`, `last` and `read`. ISOLATION, if set, is the isolation level.
"""

import re
from collections import Counter
from itertools import product, zip_longest

from harness.checks import Failed, expect

RECORD_FORMAT = r"%p %o %k %h %v\n"


class NotRun(Exception):
    """The test needs something that not everybody has."""


class OnlyQuorate(Exception):
    """What a test is about, if other brokers do not have it."""


class Seen:
    """What a script has printed."""

    def __init__(self, output, script):
        self.script = script
        self.partitions = int(script["PARTITIONS"])
        self.lines = {}
        for line in output.read_text(errors="replace").splitlines():
            kind, _, rest = line.partition(" ")
            self.lines.setdefault(kind, []).append(rest)
        self.version = self.of("version")[0] if self.of("version") else "version unknown"

    def of(self, kind):
        return self.lines.get(kind, [])

    def check(self):
        sent = self.of("sent")
        self.check_sent()
        compare("sent", by_offset(sent), "read", by_partition(self.of("read")))
        ends = Counter(partition_of(record) for record in sent)
        for kind, offsets in {"first": Counter(), "last": ends}.items():
            expected = [f"{partition} {offsets[partition]}" for partition in range(self.partitions)]
            compare("in truth", expected, f"{kind} offsets", sorted(self.of(kind)))
        expect("unknowntopicorpart" in re.sub("[^a-z]", "", " ".join(self.of("unknown")).lower()),
               f"a topic that does not exist is reported as {self.of('unknown')}")
        self.check_groups()

    def check_sent(self):
        """All was sent, each partition got some, and offsets are dense from 0."""
        records = range(int(self.script["RECORDS"]))
        expected = Counter(
            f"{number} codec={codec},idempotent={idempotent} {self.script['VALUE']}{number}"
            for codec, idempotent, number in product(self.script["CODECS"].split(), ("false", "true"), records)
        )
        sent = Counter(record.split(" ", 2)[2] for record in self.of("sent"))
        for record in (expected - sent) + (sent - expected):
            raise Failed(f"sent {sent[record]} times instead of {expected[record]}: {shortened(record)}")
        places = sorted(tuple(map(int, record.split(" ")[:2])) for record in self.of("sent"))
        for partition in range(self.partitions):
            offsets = [offset for place, offset in places if place == partition]
            expect(offsets, f"partition {partition} got no record")
            for due, offset in enumerate(offsets):
                expect(offset == due, f"partition {partition} gave offset {offset} where {due} was due")

    def check_groups(self):
        compare("sent", by_offset(self.of("sent")), "read by the group", by_offset(self.of("grouped")))
        shares = [sorted(share.split(",")) for share in " ".join(self.of("shared")).split(" ")]
        everything = sorted(str(partition) for partition in range(self.partitions))
        expect(len(shares) == 2 and sorted(sum(shares, [])) == everything, f"the members share the partitions as {shares}")
        expect(len(self.of("later")) == int(self.script["RECORDS"]), f"{len(self.of('later'))} records were sent later")
        compare("sent later", by_offset(self.of("later")), "read by the next member", by_partition(self.of("resumed")))

    def check_quorate(self, records, stored_bytes, topics):
        """Quorate's own client reads the same, batches are compressed, and the deleted topic is gone."""
        sent = self.of("sent") + self.of("later")
        compare("sent", by_offset(sent), "read by quorate", by_partition(records))
        # A client leaves out a codec without a word if it takes the servers for old ones. That adds at least a tenth.
        uncompressed = bytes_of(record for record in sent if "codec=none" in record)
        bytes_max = uncompressed + bytes_of(sent) * 0.09
        expect(stored_bytes < bytes_max, f"some codec does not compress: {stored_bytes} bytes are stored")
        deleted = f"{self.script['TOPIC']}-deleted"
        expect(deleted not in topics, f"the topic {deleted} is still there")


def bytes_of(records):
    return sum(len(record.encode()) for record in records)


def partition_of(record):
    return int(record.split(" ", 1)[0])


def by_partition(records):
    """Keeps the order within each partition: it is part of what is compared."""
    return sorted(records, key=partition_of)


def by_offset(records):
    return sorted(records, key=lambda record: tuple(map(int, record.split(" ")[:2])))


def compare(left_name, left, right_name, right):
    for one, other in zip_longest(left, right, fillvalue="nothing"):
        expect(one == other, f"{left_name}: {shortened(one)}, {right_name}: {shortened(other)}")


def shortened(text):
    return text if len(text) < 70 else f"{text[:50]}…{text[-15:]}"
