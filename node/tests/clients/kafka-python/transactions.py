"""The driver for ../transactions.py."""

import logging
import os
import sys

from kafka import KafkaProducer, OffsetAndMetadata, TopicPartition
from kafka.errors import KafkaError

TOPIC = os.environ["TOPIC"]

logging.basicConfig(level=logging.WARNING)
producer = KafkaProducer(bootstrap_servers=os.environ["KAFKA"], transactional_id=os.environ["TRANSACTIONAL_ID"])
producer.init_transactions()
for line in sys.stdin:
    try:
        match line.encode().split():
            case [b"begin"]:
                producer.begin_transaction()
            case [b"send", *values]:
                for sent in [producer.send(TOPIC, key=value, value=value) for value in values]:
                    sent.get()
            case [b"offset", offset]:
                producer.send_offsets_to_transaction({TopicPartition(TOPIC, 0): OffsetAndMetadata(int(offset), "", -1)}, TOPIC)
            case [b"commit"]:
                producer.commit_transaction()
            case [b"abort"]:
                producer.abort_transaction()
        print("ok", flush=True)
    except KafkaError as error:
        print("error", repr(error), flush=True)
