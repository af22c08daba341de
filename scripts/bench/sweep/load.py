"""Load from librdkafka with its default settings.

    load.py SERVERS TOPIC PRODUCERS keyed|unkeyed RATE:SECONDS...

Each phase sends RATE records per second, or as many as possible for 0, and prints a JSON object. The variable CA enables TLS.
"""

import json
import os
import sys
import time
from functools import partial

from confluent_kafka import Producer

RECORD_BYTES, UNACKNOWLEDGED_MAX = 1024, 30_000


def run(producers: list[Producer], topic: str, is_keyed: bool, rate: int, seconds: int) -> None:
    latencies: list[float] = []
    began, sent, value = time.monotonic(), 0, bytes(RECORD_BYTES)

    def delivered(due: float, error: object, _: object) -> None:
        if error:
            sys.exit(str(error))
        latencies.append(time.monotonic() - due)

    def poll() -> None:
        if not sum(producer.poll(0) for producer in producers):
            time.sleep(0.001)

    while (now := time.monotonic()) < began + seconds:
        due = began + sent / rate if rate else now
        if due > now or sent - len(latencies) >= UNACKNOWLEDGED_MAX:
            poll()
            continue
        producers[sent % len(producers)].produce(topic, value, key=b"%d" % sent if is_keyed else None, on_delivery=partial(delivered, due))
        sent += 1
    # The client's delivery timeout ends this wait.
    while len(latencies) < sent:
        poll()
    mb_per_s = sent * RECORD_BYTES / 1e6 / (time.monotonic() - began)
    latencies.sort()
    ack_ms = {f"p{percent}": latencies[sent * percent // 100] * 1e3 for percent in (50, 99)}
    print(json.dumps({"messages": sent, "mb_per_s": mb_per_s, "ack_ms": ack_ms}))


def main(servers: str, topic: str, count: str, keys: str, *phases: str) -> None:
    tls = {"security.protocol": "ssl", "ssl.ca.location": os.environ["CA"]} if "CA" in os.environ else {}
    producers = [Producer({"bootstrap.servers": servers, **tls}) for _ in range(int(count))]
    for phase in phases:
        run(producers, topic, keys == "keyed", *map(int, phase.split(":")))


if __name__ == "__main__":
    main(*sys.argv[1:])
