"""The driver for ../transactions.py."""

import os
import sys

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

SERVERS, TOPIC = os.environ["KAFKA"], os.environ["TOPIC"]

group = Consumer({"bootstrap.servers": SERVERS, "group.id": TOPIC})
producer = Producer({"bootstrap.servers": SERVERS, "transactional.id": os.environ["TRANSACTIONAL_ID"], "debug": "eos,broker,protocol"})
producer.init_transactions()
for line in sys.stdin:
    try:
        match line.split():
            case ["begin"]:
                producer.begin_transaction()
            case ["send", *values]:
                for value in values:
                    producer.produce(TOPIC, key=value, value=value, headers={"of": "test"})
                producer.flush()
            case ["offset", offset]:
                producer.send_offsets_to_transaction([TopicPartition(TOPIC, 0, int(offset))], group.consumer_group_metadata())
            case ["commit"]:
                producer.commit_transaction()
            case ["abort"]:
                producer.abort_transaction()
        print("ok", flush=True)
    except (KafkaException, SystemError) as error:
        print("error", repr(error.__cause__ or error), flush=True)
