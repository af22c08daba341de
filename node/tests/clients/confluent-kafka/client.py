import os
import sys

import confluent_kafka
from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

SERVERS, TOPIC, VALUE = os.environ["KAFKA"], os.environ["TOPIC"], os.environ["VALUE"]
PARTITIONS, REPLICAS, RECORDS = (int(os.environ[name]) for name in ("PARTITIONS", "REPLICAS", "RECORDS"))


def show(kind, message):
    headers = ",".join(f"{name}={text.decode()}" for name, text in message.headers())
    print(kind, message.partition(), message.offset(), message.key().decode(), headers, message.value().decode())


def produce(kind, codec, idempotent):
    producer = Producer({"bootstrap.servers": SERVERS, "compression.type": codec, "enable.idempotence": idempotent})
    headers = [("codec", codec), ("idempotent", str(idempotent).lower())]

    def delivered(error, message):
        if error:
            raise KafkaException(error)
        # A delivered message no longer has its headers.
        message.set_headers([(name, text.encode()) for name, text in headers])
        show(kind, message)

    for number in range(RECORDS):
        producer.produce(TOPIC, key=str(number), value=f"{VALUE}{number}", headers=headers, on_delivery=delivered)
    producer.flush()


def consume():
    consumer = Consumer({"bootstrap.servers": SERVERS, "group.id": "none", "enable.auto.commit": False, "enable.partition.eof": True,
                         "isolation.level": os.environ.get("ISOLATION", "read_committed")})
    ends = {}
    for partition in range(PARTITIONS):
        first, last = consumer.get_watermark_offsets(TopicPartition(TOPIC, partition), cached=False)
        print("first", partition, first)
        print("last", partition, last)
        ends[partition] = last
    consumer.assign([TopicPartition(TOPIC, partition, OFFSET_BEGINNING) for partition in range(PARTITIONS)])
    reached = {}
    while reached != ends:
        message = consumer.poll()
        if not message.error():
            show("read", message)
        elif message.error().code() == KafkaError._PARTITION_EOF:
            reached[message.partition()] = message.offset()
        else:
            raise KafkaException(message.error())
    consumer.close()


def poll(kind, consumer):
    """Shows the messages that have come, and counts them."""
    messages = consumer.consume(num_messages=500, timeout=0.1)
    for message in messages:
        if message.error():
            raise KafkaException(message.error())
        show(kind, message)
    return len(messages)


CLASSIC = {"session.timeout.ms": 6000, "heartbeat.interval.ms": 500}
NEWER = {"group.protocol": "consumer"}


def join(protocol):
    consumer = Consumer({"bootstrap.servers": SERVERS, "group.id": f"{TOPIC}-group", "auto.offset.reset": "earliest",
                         **protocol})
    consumer.subscribe([TOPIC])
    return consumer


def share(kind, one, two):
    while not len(one.assignment()) == len(two.assignment()) == PARTITIONS // 2:
        poll(kind, one)
        poll(kind, two)


def read_as_group(count):
    one = join(CLASSIC)
    while count > 0:
        count -= poll("grouped", one)
    one.commit(asynchronous=False)
    two = join(CLASSIC)
    share("grouped", one, two)
    print("shared", *(",".join(str(place.partition) for place in member.assignment()) for member in (one, two)))
    one.close()
    two.close()

    # The group goes on in the newer protocol.
    one, two, count = join(NEWER), join(NEWER), RECORDS
    share("resumed", one, two)
    produce("later", "none", True)
    while count > 0:
        count -= poll("resumed", one) + poll("resumed", two)
    one.close()
    two.close()


if "READ_ONLY" in os.environ:
    consume()
    sys.exit()
print("version", confluent_kafka.__version__)
admin = AdminClient({"bootstrap.servers": SERVERS})
for created in admin.create_topics([NewTopic(name, PARTITIONS, REPLICAS) for name in (TOPIC, f"{TOPIC}-deleted")]).values():
    created.result()
codecs = os.environ["CODECS"].split()
for codec in codecs:
    produce("sent", codec, False)
    produce("sent", codec, True)
consume()

admin.delete_topics([f"{TOPIC}-deleted"])[f"{TOPIC}-deleted"].result()
try:
    admin.delete_topics([f"{TOPIC}-deleted"])[f"{TOPIC}-deleted"].result()
except KafkaException as error:
    print("unknown", error.args[0].name())

read_as_group(len(codecs) * 2 * RECORDS)
