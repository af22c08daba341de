import asyncio
import os

import aiokafka
from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, TopicPartition
from aiokafka.admin import AIOKafkaAdminClient, NewTopic
from aiokafka.errors import for_code

SERVERS, TOPIC, VALUE = os.environ["KAFKA"], os.environ["TOPIC"], os.environ["VALUE"]
PARTITIONS, REPLICAS, RECORDS = (int(os.environ[name]) for name in ("PARTITIONS", "REPLICAS", "RECORDS"))


def show(kind, partition, offset, key, headers, value):
    headers = ",".join(f"{name}={text.decode()}" for name, text in headers)
    print(kind, partition, offset, key.decode(), headers, value.decode())


async def produce(kind, codec, idempotent):
    compression = None if codec == "none" else codec
    producer = AIOKafkaProducer(bootstrap_servers=SERVERS, compression_type=compression, enable_idempotence=idempotent)
    await producer.start()
    headers = [("codec", codec.encode()), ("idempotent", str(idempotent).lower().encode())]
    records = [(b"%d" % number, f"{VALUE}{number}".encode()) for number in range(RECORDS)]
    sent = [await producer.send(TOPIC, key=key, value=value, headers=headers) for key, value in records]
    for future, (key, value) in zip(sent, records):
        place = await future
        show(kind, place.partition, place.offset, key, headers, value)
    await producer.stop()


async def consume():
    consumer = AIOKafkaConsumer(bootstrap_servers=SERVERS, isolation_level=os.environ.get("ISOLATION", "read_uncommitted"))
    await consumer.start()
    partitions = [TopicPartition(TOPIC, number) for number in range(PARTITIONS)]
    first, last = await consumer.beginning_offsets(partitions), await consumer.end_offsets(partitions)
    for partition in partitions:
        print("first", partition.partition, first[partition])
        print("last", partition.partition, last[partition])
    consumer.assign(partitions)
    await consumer.seek_to_beginning()
    while any([await consumer.position(partition) < last[partition] for partition in partitions]):
        await poll("read", consumer)
    await consumer.stop()


async def poll(kind, consumer):
    """Shows the records that have come, and counts them."""
    records = [record for records in (await consumer.getmany(timeout_ms=100)).values() for record in records]
    for record in records:
        show(kind, record.partition, record.offset, record.key, record.headers, record.value)
    return len(records)


async def join():
    consumer = AIOKafkaConsumer(TOPIC, bootstrap_servers=SERVERS, group_id=f"{TOPIC}-group", auto_offset_reset="earliest",
                                session_timeout_ms=6000, heartbeat_interval_ms=500)
    await consumer.start()
    return consumer


async def read_as_group(count):
    one = await join()
    while count > 0:
        count -= await poll("grouped", one)
    await one.commit()
    two = await join()
    while not len(one.assignment()) == len(two.assignment()) == PARTITIONS // 2:
        await poll("grouped", one)
        await poll("grouped", two)
    print("shared", *(",".join(str(place.partition) for place in member.assignment()) for member in (one, two)))
    await one.stop()
    await two.stop()

    await produce("later", "none", True)
    next_one, count = await join(), RECORDS
    while count > 0:
        count -= await poll("resumed", next_one)
    await next_one.stop()


async def main():
    print("version", aiokafka.__version__)
    admin = AIOKafkaAdminClient(bootstrap_servers=SERVERS)
    await admin.start()
    await admin.create_topics([NewTopic(name, PARTITIONS, REPLICAS) for name in (TOPIC, f"{TOPIC}-deleted")])
    codecs = os.environ["CODECS"].split()
    for codec in codecs:
        await produce("sent", codec, False)
        await produce("sent", codec, True)
    await consume()

    await admin.delete_topics([f"{TOPIC}-deleted"])
    # This client returns errors of topics.
    for _, error in (await admin.delete_topics([f"{TOPIC}-deleted"])).topic_error_codes:
        print("unknown", for_code(error).__name__)
    await admin.close()

    await read_as_group(len(codecs) * 2 * RECORDS)


asyncio.run(consume() if "READ_ONLY" in os.environ else main())
