"""The group member for ../mirror/groups.py."""

import os
import select
import sys

from confluent_kafka import Consumer, KafkaException

member = Consumer({"bootstrap.servers": os.environ["KAFKA"], "group.id": os.environ["GROUP"], "auto.offset.reset": "earliest",
                   "auto.commit.interval.ms": 100})
member.subscribe(os.environ["TOPICS"].split())
while not select.select([sys.stdin], [], [], 0)[0]:
    for record in member.consume(500, 0.1):
        if record.error():
            raise KafkaException(record.error())
        print(record.topic(), record.offset())
member.close()
