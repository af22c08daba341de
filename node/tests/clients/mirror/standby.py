"""A standby follows another Quorate cluster, and is promoted with the guide's commands after that cluster is killed."""

import itertools
import json
import re
import signal
import threading
from concurrent.futures import ThreadPoolExecutor

import judge
import topics
from own import Own, eventually

from .guide import Guide
from .pair import STEP_SECONDS, Source, committed, numbered, send, transact, until_identical, until_rejected


def write_history(source):
    source.create("orders", 2)
    source.create("prices", 1, {"cleanup.policy": "compact"})
    producer = source.producer({"transactional.id": "history", "compression.type": "zstd"})
    for number in range(6):
        transact(producer, "orders", numbered(0, 20), number % 2 == 0, headers={"round": str(number)})
        transact(producer, "prices", numbered(number, 20 - number) + [("key9", None)], number != 3)
    source.cluster.run("topic", "compact", "prices", "--wait")
    source.commit("billing", "orders", 5)


def kill_under_load(source, standby, copier):
    """Kills all nodes of the source while its copier is behind. Returns the number of acknowledged records."""
    ending = threading.Event()
    acknowledged = []

    def feed():
        producer = source.producer({"linger.ms": 5})
        for number in itertools.takewhile(lambda _: not ending.wait(0.005), itertools.count()):
            producer.produce("load", str(number), on_delivery=lambda error, record: error or acknowledged.append(record))
            producer.poll(0)
        producer.purge()

    def acknowledge(count):
        count += len(acknowledged)
        eventually("records are acknowledged", lambda: len(acknowledged) > count, STEP_SECONDS)

    with ThreadPoolExecutor() as pool:
        feeder = pool.submit(feed)
        try:
            eventually("the load is copied", lambda: topics.count(standby, "load") > 200, STEP_SECONDS)
            copier.send_signal(signal.SIGSTOP)
            acknowledge(200)
            for node in (1, 2, 3):
                source.cluster.kill(node)
            copier.send_signal(signal.SIGCONT)
        finally:
            ending.set()
            feeder.result()
    return len(acknowledged)


def test(folder, cluster, kept, work):
    with Own(cluster, work / f"{folder.name}-primary") as primary, Own(cluster, work / folder.name) as standby:
        standby.environment["QUORATE_KAFKA__CREATE_TOPICS"] = "false"
        primary.start()
        standby.start()
        source = Source(primary, kept)
        write_history(source)
        source.create("load")
        password = primary.json("user", "create", "mirror", "--grant", "read */*", "--grant", "read group:*")["password"]
        login = f"sasl.mechanism=SCRAM-SHA-256\nsasl.username=mirror\nsasl.password={password}\n"
        ca = primary.save("ca.pem", primary.run("tls", "ca"))
        standby.save("primary.conf", f"security.protocol=SASL_SSL\nssl.ca.location={ca}\n{login}")
        guide = Guide(standby, {"primary:7101": primary.servers})
        run, force, list_stranded = guide.commands("Keep a standby")

        with guide.start(run) as copier:
            until_identical(primary, standby, "orders", 2)
            prices = until_identical(primary, standby, "prices")
            judge.expect(len({record["key"] for record in prices}) == len(prices), "the source has not compacted")
            eventually("the group is copied", lambda: 5 in committed(standby, "billing"), STEP_SECONDS)
            acknowledged = kill_under_load(source, standby, copier)
            until_rejected(standby, "stale", "status", "load")
            guide.run(force)
            eventually("the copier exits with 0", lambda: copier.poll() == 0, STEP_SECONDS)
        copied = topics.values(standby, "load")
        judge.compare("sent", map(str, range(len(copied))), "in the standby", copied)
        judge.expect(len(copied) < acknowledged, f"the standby has {len(copied)} of {acknowledged} records, although it was behind")
        send(Source(standby, kept).producer(), "load", [(None, "promoted")])
        judge.compare("expected", [*copied, "promoted"], "after a write", topics.values(standby, "load"))

        for node in (1, 2, 3):
            primary.restart(node)
        primary.until_healthy()
        last = topics.count(primary, "load") - 1
        printed = guide.run(f"! {list_stranded} 2>&1")
        for stranded in (rf"load +0 +{len(copied)} +{last} +no", f"were not copied: {len(copied)} to {last} in partition 0 of load;"):
            judge.expect(bool(re.search(stranded, printed)), f'instead of "{stranded}", the command says: {printed}')
        listed = json.loads(guide.run(f"! {list_stranded} --output json"))["not_copied"]
        expected = {"topic": "load", "partition": 0, "first_offset": len(copied), "last_offset": last, "has_diverged": False}
        judge.expect(listed == [expected], f"instead of {expected}, the JSON output has {listed}")
    return f"the standby has the first {len(copied)} of {acknowledged} acknowledged records, and the others are listed"
