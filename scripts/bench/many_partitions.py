"""Small keyed records over many partitions at a fixed rate, from a Kafka producer with default settings.

    python3 -m bench.many_partitions SERVERS PID,PID,PID PARTITIONS RATE WARM_UP_SECONDS SECONDS

It prints the latency and the servers' CPU time as JSON. `measure` installs confluent-kafka, and runs this module with it.
"""

import json
import os
import sys
import time
from functools import partial
from pathlib import Path

from harness import packages
from harness.checks import expect
from harness.processes import output_of
from harness.usage import cpu_seconds

SCRIPTS = Path(__file__).resolve().parents[1]
PARTITIONS, RATE, RECORD_BYTES, TIMEOUT_SECONDS = 100, 1000, 200, 180


def measure(servers: str, pids: list[int], kept: Path, warm_up_seconds: float, seconds: float) -> dict[str, float]:
    variables = packages.prepare(packages.CLIENTS / "confluent-kafka", kept).variables
    arguments = [servers, ",".join(map(str, pids)), PARTITIONS, RATE, warm_up_seconds, seconds]
    output = output_of(sys.executable, "-m", __name__, *arguments, cwd=SCRIPTS, env=os.environ | variables, seconds=4 * TIMEOUT_SECONDS)
    return dict(json.loads(output))


def main(servers: str, pids: list[int], partitions: int, rate: int, warm_up_seconds: float, seconds: float) -> None:
    from confluent_kafka import Producer
    from confluent_kafka.admin import AdminClient, NewTopic

    topic, settings = f"many-{partitions}", {"bootstrap.servers": servers, "log_level": 0}
    admin = AdminClient(settings)
    admin.create_topics([NewTopic(topic, partitions, 3)], request_timeout=TIMEOUT_SECONDS)[topic].result()
    producer = Producer(settings | {"enable.idempotence": True})
    for partition in range(partitions):
        producer.produce(topic, b"first", partition=partition)
    expect(producer.flush(TIMEOUT_SECONDS) == 0, "the first records were not acknowledged")

    def run(duration: float) -> list[float]:
        latencies: list[float] = []
        start, count = time.monotonic(), int(rate * duration)

        def delivered(due: float, error: object, _: object) -> None:
            if error is None:
                latencies.append(time.monotonic() - due)

        for number in range(count):
            due = start + number / rate
            while (wait := due - time.monotonic()) > 0:
                producer.poll(max(wait, 0.001))
            producer.produce(topic, bytes(RECORD_BYTES), key=b"%d" % number, on_delivery=partial(delivered, due))
        producer.flush(TIMEOUT_SECONDS)
        expect(len(latencies) == count, f"only {len(latencies)} of {count} records were acknowledged")
        return sorted(latencies)

    run(warm_up_seconds)
    before, latencies = cpu_seconds(pids), run(seconds)
    p50_ms, p99_ms = (latencies[len(latencies) * percent // 100] * 1e3 for percent in (50, 99))
    print(json.dumps({"p50_ms": p50_ms, "p99_ms": p99_ms, "cpu_us": (cpu_seconds(pids) - before) / len(latencies) * 1e6}))


if __name__ == "__main__":
    if len(sys.argv) != 7:
        sys.exit(__doc__)
    main(sys.argv[1], [int(pid) for pid in sys.argv[2].split(",")], int(sys.argv[3]), int(sys.argv[4]), *map(float, sys.argv[5:]))
