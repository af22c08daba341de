import os
import sys
from concurrent.futures import ThreadPoolExecutor

import kafka
from kafka import KafkaAdminClient, KafkaConsumer, KafkaProducer, TopicPartition
from kafka.admin import NewTopic
from kafka.errors import KafkaError

SERVERS, TOPIC, VALUE = os.environ["KAFKA"], os.environ["TOPIC"], os.environ["VALUE"]
PARTITIONS, REPLICAS, RECORDS = (int(os.environ[name]) for name in ("PARTITIONS", "REPLICAS", "RECORDS"))


def show(kind, partition, offset, key, headers, value):
    headers = ",".join(f"{name}={text.decode()}" for name, text in headers)
    print(kind, partition, offset, key.decode(), headers, value.decode())


def produce(kind, codec, idempotent):
    compression = None if codec == "none" else codec
    producer = KafkaProducer(bootstrap_servers=SERVERS, compression_type=compression, enable_idempotence=idempotent)
    headers = [("codec", codec.encode()), ("idempotent", str(idempotent).lower().encode())]
    records = [(b"%d" % number, f"{VALUE}{number}".encode()) for number in range(RECORDS)]
    sent = [producer.send(TOPIC, key=key, value=value, headers=headers) for key, value in records]
    for future, (key, value) in zip(sent, records):
        place = future.get(timeout=30)
        show(kind, place.partition, place.offset, key, headers, value)
    producer.close()


def consume():
    consumer = KafkaConsumer(bootstrap_servers=SERVERS, isolation_level=os.environ.get("ISOLATION", "read_uncommitted"))
    partitions = [TopicPartition(TOPIC, number) for number in range(PARTITIONS)]
    first, last = consumer.beginning_offsets(partitions), consumer.end_offsets(partitions)
    for partition in partitions:
        print("first", partition.partition, first[partition])
        print("last", partition.partition, last[partition])
    consumer.assign(partitions)
    consumer.seek_to_beginning()
    while any(consumer.position(partition) < last[partition] for partition in partitions):
        poll("read", consumer)
    consumer.close()


def poll(kind, consumer):
    """Shows the records that have come, and counts them."""
    records = [record for records in consumer.poll(timeout_ms=100).values() for record in records]
    for record in records:
        show(kind, record.partition, record.offset, record.key, record.headers, record.value)
    return len(records)


def join():
    return KafkaConsumer(TOPIC, bootstrap_servers=SERVERS, group_id=f"{TOPIC}-group", auto_offset_reset="earliest",
                         session_timeout_ms=6000, heartbeat_interval_ms=500)


def share(*members):
    """Polls the members until each has its share of the partitions.

    Each has its own thread, because kafka-python discards a join that completes between two polls. A leader then joins again, which
    starts another rebalance, so members that take turns in one thread can rebalance indefinitely.
    """
    def poll_until_shared(member):
        while any(len(each.assignment()) != PARTITIONS // len(members) for each in members):
            poll("grouped", member)

    with ThreadPoolExecutor(len(members)) as threads:
        list(threads.map(poll_until_shared, members))


def read_as_group(count):
    one = join()
    while count > 0:
        count -= poll("grouped", one)
    one.commit()
    two = join()
    share(one, two)
    print("shared", *(",".join(str(place.partition) for place in member.assignment()) for member in (one, two)))
    one.close()
    two.close()

    produce("later", "none", True)
    next_one, count = join(), RECORDS
    while count > 0:
        count -= poll("resumed", next_one)
    next_one.close()


if "READ_ONLY" in os.environ:
    consume()
    sys.exit()
print("version", kafka.__version__)
admin = KafkaAdminClient(bootstrap_servers=SERVERS)
admin.create_topics([NewTopic(name, PARTITIONS, REPLICAS) for name in (TOPIC, f"{TOPIC}-deleted")])
codecs = os.environ["CODECS"].split()
for codec in codecs:
    produce("sent", codec, False)
    produce("sent", codec, True)
consume()

admin.delete_topics([f"{TOPIC}-deleted"])
try:
    admin.delete_topics([f"{TOPIC}-deleted"])
except KafkaError as error:
    print("unknown", type(error).__name__)
admin.close()

read_as_group(len(codecs) * 2 * RECORDS)
