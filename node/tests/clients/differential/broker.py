"""A connection to a single broker, and the topics, groups and producers that requests refer to."""

import functools
import io
import struct
import time

import judge
from harness.wire import Wire

from .messages import Message, varint

SETUP_SECONDS = 60
# In the future, so that retention deletes nothing.
TIME_MS = (int(time.time()) + 600) * 1000
CLOSED = {"ErrorCode": "closed"}


def crc32c(data):
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x82F63B78 if crc & 1 else 0)
    return crc ^ 0xFFFFFFFF


def batch(producer=None, attributes=0, sequence=0, key=b"k", count=3, time_ms=TIME_MS):
    """Records that are one millisecond apart."""
    keyed = b"\x01" if key is None else varint(2 * len(key)) + key
    records = [b"\0" + varint(2 * number) * 2 + keyed + b"\x02v\0" for number in range(count)]
    identity = (producer["ProducerId"], producer["ProducerEpoch"], sequence) if producer else (-1, -1, -1)
    body = struct.pack(">hiqqqhii", attributes, count - 1, time_ms, time_ms + count - 1, *identity, count)
    body += b"".join(varint(2 * len(record)) + record for record in records)
    return struct.pack(">qiibI", 0, len(body) + 9, -1, 2, crc32c(body)) + body


def errors(value):
    """All error codes of a response other than NONE."""
    if isinstance(value, dict):
        return [code for name, inner in value.items() for code in ([inner] if name.endswith("ErrorCode") else errors(inner)) if code]
    return [code for inner in value for code in errors(inner)] if isinstance(value, list) else []


class Broker:
    def __init__(self, port, specifications):
        self.port, self.specifications, self.wire = port, specifications, Wire(port)
        # What the current case creates has this name, and `effect` is a request that shows what it has changed.
        self.name, self.effect, self.topics = "shared", None, []

    def begin(self, name):
        if self.topics:
            self.call("DeleteTopics", 1, {"TopicNames": self.topics, "TimeoutMs": 30_000})
        self.name, self.effect, self.topics = name, None, []
        self.reconnect()

    def reconnect(self):
        self.wire.responses.close()
        self.wire.socket.close()
        self.wire = Wire(self.port)

    def call(self, api, version, body):
        request, response = (Message(self.specifications[api + kind], version) for kind in ("Request", "Response"))
        key = self.specifications[f"{api}Request"]["apiKey"]
        try:
            self.wire.send(key, version, b"\0" * request.is_flexible + request.encode(request.root, body))
            if body.get("Acks") == 0:
                return {}
            data = self.wire.receive()
        except (ConnectionError, TimeoutError):
            data = b""
        if not data:
            self.reconnect()
            return CLOSED
        stream = io.BytesIO(data[4 + (response.is_flexible and api != "ApiVersions") :])
        decoded = response.decode(response.root, stream)
        judge.expect(not stream.read(), f"version {version} of {api} has bytes after its end")
        return decoded

    def ok(self, api, version, body, holds=lambda _: True):
        """Repeats a request until it succeeds: leaders, coordinators and Kafka's metadata take a moment."""
        deadline = time.monotonic() + SETUP_SECONDS
        while errors(response := self.call(api, version, body)) or not holds(response):
            judge.expect(time.monotonic() < deadline, f"{api} {body} on port {self.port}: {response}")
            time.sleep(0.01)
        return response

    @functools.cached_property
    def shared(self):
        """A topic that no case changes."""
        return self.create("shared", {})

    def topic(self, configs=None):
        self.topics.append(self.name)
        return self.create(self.name, configs or {})

    def create(self, name, configs):
        """Creates a topic with three records in one partition, and returns its name and ID."""
        listed = [{"Name": key, "Value": value} for key, value in configs.items()]
        wanted = {"Name": name, "NumPartitions": 1, "ReplicationFactor": 1, "Configs": listed}
        topic = {"Name": name, "TopicId": self.ok("CreateTopics", 7, {"Topics": [wanted]})["Topics"][0]["TopicId"]}
        self.ok("Produce", 9, produce(topic, batch()))
        return topic

    def joined(self, instance=None):
        """Joins a classic group, whose assignment is then pending."""
        found = self.ok("JoinGroup", 5 if instance else 3, {**join(self.name), "GroupInstanceId": instance})
        return {"GroupId": self.name, "GenerationId": found["GenerationId"], "MemberId": found["MemberId"], "GroupInstanceId": instance}

    def member(self, instance=None):
        member = self.joined(instance)
        self.ok("SyncGroup", 3, sync(member))
        return member

    def consumer(self):
        """Joins a group with `group.protocol=consumer`, and takes its partition."""
        member = {"GroupId": self.name, "MemberId": "member"}
        found = self.ok("ConsumerGroupHeartbeat", 1, subscribe(self.name))
        if not is_assigned(found):
            found = self.ok("ConsumerGroupHeartbeat", 1, {**member, "MemberEpoch": found["MemberEpoch"]}, is_assigned)
        member["MemberEpoch"] = found["MemberEpoch"]
        self.ok("ConsumerGroupHeartbeat", 1, {**member, **found["Assignment"]})
        return member

    def committed(self):
        self.ok("OffsetCommit", 8, {"GroupId": self.name, "Topics": offsets(self.shared)})
        return self.name

    def producer(self, is_transactional=True):
        name = self.name if is_transactional else None
        found = self.ok("InitProducerId", 2, {"TransactionalId": name, "TransactionTimeoutMs": 900_000})
        return {"TransactionalId": name, "ProducerId": found["ProducerId"], "ProducerEpoch": found["ProducerEpoch"]}

    def transaction(self, topic=None):
        """Begins a transaction with three records in a topic, or else with a group."""
        producer = self.producer()
        if topic:
            self.ok("AddPartitionsToTxn", 3, add_partition(producer, topic))
            self.ok("Produce", 9, produce(topic, batch(producer, 0x10), self.name))
        else:
            self.ok("AddOffsetsToTxn", 3, {**producer, "GroupId": self.name})
        return producer


def is_assigned(heartbeat):
    return heartbeat["Assignment"] and heartbeat["Assignment"]["TopicPartitions"]


def produce(topic, records, transactional_id=None):
    data = [{**topic, "PartitionData": [{"Index": 0, "Records": records}]}]
    return {"TransactionalId": transactional_id, "Acks": -1, "TimeoutMs": 30_000, "TopicData": data}


def join(group):
    protocols = [{"Name": "range", "Metadata": struct.pack(">hih6si", 0, 1, 6, b"shared", -1)}]
    return {"GroupId": group, "SessionTimeoutMs": 900_000, "RebalanceTimeoutMs": 60_000, "ProtocolType": "consumer", "Protocols": protocols}


def sync(member):
    assignment = {"MemberId": member["MemberId"], "Assignment": struct.pack(">hih6siii", 0, 1, 6, b"shared", 1, 0, -1)}
    return {**member, "ProtocolType": "consumer", "ProtocolName": "range", "Assignments": [assignment]}


def subscribe(group):
    return {"GroupId": group, "MemberId": "member", "RebalanceTimeoutMs": 60_000, "SubscribedTopicNames": ["shared"], "TopicPartitions": []}


def offsets(topic):
    return [{**topic, "Partitions": [{"PartitionIndex": 0, "CommittedOffset": 2, "CommittedMetadata": "note"}]}]


def add_partition(producer, topic):
    return {f"V3AndBelow{name}": value for name, value in {**producer, "Topics": [{"Name": topic["Name"], "Partitions": [0]}]}.items()}
