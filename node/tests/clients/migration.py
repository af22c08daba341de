"""Runs "Migrating a topic from Kafka" of the manual as it is written, on topics with everything that makes a migration hard."""

import itertools
import re
import shlex
from pathlib import Path

import judge
import topics
from commands import GROUPS, JAVA
from connect import down
from differential import MANUAL
from differential.broker import TIME_MS, Broker, add_partition, batch, produce
from differential.messages import specifications
from harness import packages, processes
from harness.ports import HOST, free_ports
from own import Own, eventually, need
from single_kafka import SingleKafka

STEP_SECONDS = 240
DAY_MS = 86_400_000
ORDERS = {"Name": "orders"}


class Recipe:
    """The files and the commands of the manual, with the addresses of this test."""

    def __init__(self, own, kafka, classes):
        text = MANUAL.read_text().split("## Migrating a topic from Kafka")[1].split("\n## ")[0]
        for written, actual in {"kafka.example:9092": kafka.servers, f"{HOST}:7101": own.servers, ":8083": f":{free_ports()}"}.items():
            text = text.replace(written, actual)
        for content, name in re.findall(r"```(?:properties|bash)\n(# (\S+).*?)```", text, re.DOTALL):
            (own.work / name).write_text(content)
        self.create, self.mirror, self.check, self.move = (one.replace("$ ", "") for one in re.findall(r"(?s)```console\n(.*?)```", text))
        for name, path, main in (
            ("kafka-topics.sh", kafka.classes, "tools.TopicCommand"),
            ("kafka-consumer-groups.sh", kafka.classes, f"tools.{GROUPS}"),
            ("connect-standalone.sh", classes, "connect.cli.ConnectStandalone"),
        ):
            (own.work / name).write_text(f'#!/bin/sh\nexec {shlex.join([*JAVA, "-cp", path])} org.apache.kafka.{main} "$@"\n')
            (own.work / name).chmod(0o755)
        path = f"{own.work}:{Path(own.quorate).parent}:{own.environment['PATH']}"
        self.log, self.options = own.work / "step.out", {"cwd": own.work, "env": {**own.environment, "PATH": path}}

    def ends(self, commands, code=0, printed=""):
        with open(self.log, "w") as log:
            ended = processes.run(["bash", "-ec", commands], STEP_SECONDS, stdout=log, stderr=log, **self.options)
        return ended == code and printed in self.log.read_text()

    def run(self, commands):
        judge.expect(self.ends(commands), f"{commands.strip()} has failed: {self.log}")

    def check_until(self, code, printed):
        eventually(f'the check prints "{printed}", see {self.log}', lambda: self.ends(self.check, code, printed), STEP_SECONDS)

    def connector(self, log):
        return processes.started(["bash", "-c", self.mirror], stdout=log, stderr=log, **self.options)


class Source:
    """The applications that use Kafka. Each record of `orders` has its own key."""

    def __init__(self, kafka):
        self.kafka, self.broker, self.numbers = kafka, Broker(kafka.ports[0], specifications(kafka.classes)), itertools.count()
        for kind in (0, 1):
            self.broker.ok("FindCoordinator", 1, {"Key": "any", "KeyType": kind})
        for name, option, value in (("orders", "retention.ms", "-1"), ("prices", "cleanup.policy", "compact")):
            topic = {"Name": name, "NumPartitions": 4, "ReplicationFactor": 1, "Configs": [{"Name": option, "Value": value}]}
            self.broker.ok("CreateTopics", 7, {"Topics": [topic]})

    def write(self, days_ago, producer=None):
        """Appends a record to the first partition, and returns its offset."""
        records = batch(producer, 0x10 * bool(producer), key=b"%d" % next(self.numbers), count=1, time_ms=TIME_MS - days_ago * DAY_MS)
        response = self.broker.ok("Produce", 9, produce(ORDERS, records, producer and producer["TransactionalId"]))
        return response["Responses"][0]["PartitionResponses"][0]["BaseOffset"]

    def begin(self, days_ago):
        producer = self.broker.producer()
        self.broker.ok("AddPartitionsToTxn", 3, add_partition(producer, ORDERS))
        self.write(days_ago, producer)
        return producer

    def end(self, producer, is_committed):
        self.broker.ok("EndTxn", 3, {**producer, "Committed": is_committed})

    def load(self, count=500):
        topics.write(self.kafka, "orders", [(next(self.numbers), "order") for _ in range(count)], "-p", "1", "-H", "trace=1")
        topics.write(self.kafka, "prices", [(key, next(self.numbers) % 5 or "") for key in range(23)])

    def history(self):
        """Writes a year of records, and commits the offsets of a group. Returns those offsets by partition."""
        for days_ago in range(365, 355, -1):
            self.write(days_ago)
        self.broker.ok("DeleteRecords", 1, {"Topics": [{**ORDERS, "Partitions": [{"Offset": 5}]}], "TimeoutMs": 30_000})
        self.end(self.begin(300), False)
        self.end(self.begin(299), True)
        # Months behind, up to date, and a little behind. The last partition is empty.
        offsets = {0: self.write(200), 2: 1, 1: 400, 3: 0}
        self.write(250)
        self.end(self.begin(100), False)
        topics.write(self.kafka, "orders", [("large", "x" * (3 << 20))], "-p", "2", "-X", "message.max.bytes=8000000")
        self.load()
        partitions = [{"PartitionIndex": index, "CommittedOffset": offset} for index, offset in offsets.items()]
        self.broker.ok("OffsetCommit", 8, {"GroupId": "billing", "Topics": [{**ORDERS, "Partitions": partitions}]})
        return offsets


def orders(cluster, partition, offset="beginning"):
    return topics.lines(cluster, "orders", "-p", str(partition), "-o", str(offset), "-f", r"%k %T %h %S\n")


def copy(recipe, source, own, log):
    """Steps 2 and 3, while nodes and the connector are killed."""
    with recipe.connector(log):
        recipe.check_until(0, "the copy is complete")
        for node in "123":
            source.load()
            with down(own, node):
                source.load()
        recipe.check_until(0, "the copy is complete")
        judge.compare("in Kafka", orders(source.kafka, 1), "copied while nodes failed", orders(own, 1))
        source.load()
        eventually("the last records arrive", lambda: orders(source.kafka, 1) == orders(own, 1))
    abandoned = source.begin(1)
    source.write(1)
    with recipe.connector(log):
        recipe.check_until(1, "orders/0 has an open transaction")
        source.end(abandoned, False)
        eventually("the check notices new records", lambda: source.write(0) and recipe.ends(recipe.check, 1, "orders/0 is not copied"))
        recipe.check_until(0, "the copy is complete")


def verify(kafka, own, offsets):
    """Returns the number of records that were copied twice."""
    moved = {one["partition"]: one["committed"] for one in own.json("group", "describe", "billing")["partitions"]}
    repeated = 0
    for partition, offset in offsets.items():
        written, copied = orders(kafka, partition), orders(own, partition)
        judge.compare("committed in Kafka", written, "copied", list(dict.fromkeys(copied)))
        repeated += len(copied) - len(written)
        unread, resumed = orders(kafka, partition, offset), list(dict.fromkeys(orders(own, partition, moved[partition])))
        # Only there do records share a timestamp.
        judge.compare("unread in Kafka", unread, "read after the move", resumed[-len(unread) :] if partition == 1 else resumed)
    config = own.run("topic", "describe", "orders")
    judge.expect(len(re.findall(r"(?m)^Retention (time|size) +unlimited", config)) == 2, f"the history will be deleted: {config}")
    topics.compact(own, "prices")
    before, after = (sorted(pair for pair in dict(topics.read(cluster, "prices")).items() if pair[1]) for cluster in (kafka, own))
    judge.compare("in Kafka's table", before, "in the compacted copy", after)
    return repeated


def test(folder, cluster, kept, work):
    for program in ("curl", "jq", "kcat"):
        need(program)
    with Own(cluster, work / folder.name) as own, SingleKafka(kept, own.work, ["message.max.bytes=20000000"]) as kafka:
        own.start()
        recipe, source = Recipe(own, kafka, packages.classes(folder, kept)), Source(kafka)
        offsets = source.history()
        recipe.run(recipe.create)
        judge.expect(recipe.ends(recipe.move, 1, "lacks the unread records"), f"a group was moved before its records: {recipe.log}")
        with open(own.work / "connector.log", "w") as log:
            copy(recipe, source, own, log)
            recipe.run(recipe.move)
            repeated = verify(kafka, own, offsets)
            topics.write(kafka, "orders", [("too large", "x" * (9 << 20))], "-X", "message.max.bytes=20000000")
            with recipe.connector(log):
                recipe.check_until(5, "RecordTooLargeException")
    return f"nothing lost, reordered or skipped; {repeated} records were copied twice after the connector was killed"
