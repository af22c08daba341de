"""The driver for ../transactions.py."""

import asyncio
import os

from aiokafka import AIOKafkaProducer, TopicPartition
from aiokafka.errors import KafkaError

TOPIC = os.environ["TOPIC"]


async def main():
    producer = AIOKafkaProducer(bootstrap_servers=os.environ["KAFKA"].split(","), transactional_id=os.environ["TRANSACTIONAL_ID"])
    await producer.start()
    while line := await asyncio.to_thread(input):
        try:
            match line.encode().split():
                case [b"begin"]:
                    await producer.begin_transaction()
                case [b"send", *values]:
                    await asyncio.gather(*[await producer.send(TOPIC, key=value, value=value) for value in values])
                case [b"offset", offset]:
                    await producer.send_offsets_to_transaction({TopicPartition(TOPIC, 0): int(offset)}, TOPIC)
                case [b"commit"]:
                    await producer.commit_transaction()
                case [b"abort"]:
                    await producer.abort_transaction()
            print("ok", flush=True)
        except KafkaError as error:
            print("error", repr(error), flush=True)


asyncio.run(main())
