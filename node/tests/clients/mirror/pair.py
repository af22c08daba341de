"""A source and a target, and the comparison of their topics."""

import contextlib
import json

import judge
import topics
from harness import packages, processes
from harness.single_kafka import SingleKafka
from own import Own, eventually

STEP_SECONDS = 180


class Source:
    """The applications and the administrator of a source, which use librdkafka."""

    def __init__(self, cluster, kept, login=None):
        self.cluster = cluster
        self.librdkafka = packages.librdkafka(kept)
        self.settings = {"bootstrap.servers": cluster.servers, "log_level": 0, **(login or {})}
        self.admin = self.librdkafka.admin.AdminClient(self.settings)

    def create(self, topic, partitions=1, configs=None):
        done(self.admin.create_topics([self.librdkafka.admin.NewTopic(topic, partitions, config=configs or {})]))
        eventually(f"{topic} has leaders", lambda: offsets(self.cluster, topic, partitions), STEP_SECONDS)

    def producer(self, settings=None):
        producer = self.librdkafka.Producer({**self.settings, "enable.idempotence": True, "linger.ms": 1000, **(settings or {})})
        if "transactional.id" in (settings or {}):
            producer.init_transactions(STEP_SECONDS)
        return producer

    def commit(self, group, topic, offset):
        partitions = [self.librdkafka.TopicPartition(topic, 0, offset)]
        consumer = self.librdkafka.Consumer({**self.settings, "group.id": group})
        consumer.commit(offsets=partitions, asynchronous=False)
        consumer.close()

    def trim(self, topic, offset):
        done(self.admin.delete_records([self.librdkafka.TopicPartition(topic, 0, offset)]))


def done(futures):
    """Returns the results of a request of the admin client."""
    return [future.result(STEP_SECONDS) for future in futures.values()]


def send(producer, topic, records, **fields):
    """Writes pairs of a key and a value, in one batch for each partition."""
    errors = []
    # Without the metadata, librdkafka may send the first record alone.
    producer.list_topics(topic, STEP_SECONDS)
    for key, value in records:
        producer.produce(topic, value, key, on_delivery=lambda error, _: errors.append(error), **fields)
    judge.expect(producer.flush(STEP_SECONDS) == 0 and not any(errors), f"cannot write to {topic}: {set(map(str, errors))}")


def transact(producer, topic, records, is_committed, **fields):
    producer.begin_transaction()
    send(producer, topic, records, **fields)
    (producer.commit_transaction if is_committed else producer.abort_transaction)(STEP_SECONDS)


def numbered(first, end):
    return [(f"key{number}", f"value {number} " * 20) for number in range(first, end)]


def offsets(cluster, topic, partitions):
    """Returns the first offsets and the end offsets, or nothing while a partition is unavailable."""
    queries = [[f"-t{topic}:{partition}:{time}" for partition in range(partitions)] for time in (-2, -1)]
    found = [topics.kcat(cluster, "-Q", *query) for query in queries]
    # Each line reads `TOPIC [PARTITION] offset OFFSET`. If only some partitions fail, kcat appends their errors, and exits with 0.
    endings = [line.split()[-1] for one in found for line in sorted(one.stdout.splitlines())]
    if any(one.returncode for one in found) or not all(map(str.isdigit, endings)):
        return []
    return list(map(int, endings))


def dump(cluster, topic):
    """Returns all that kcat shows of the committed records, except the broker."""
    records = map(json.loads, topics.lines(cluster, topic, "-J", "-X", "isolation.level=read_committed", "-X", "check.crcs=true"))
    return sorted(({**record, "broker": None} for record in records), key=lambda record: (record["partition"], record["offset"]))


def until_identical(source, target, topic, partitions=1):
    """Waits until both clusters have the same offsets, and then requires the same records. Returns those."""
    eventually(
        lambda: f"the offsets are {offsets(source, topic, partitions)} in the source, but {offsets(target, topic, partitions)}",
        lambda: (found := offsets(target, topic, partitions)) and found == offsets(source, topic, partitions),
        STEP_SECONDS,
    )
    originals = dump(source, topic)
    judge.expect(originals, f"{topic} has no records")
    judge.compare("in the source", map(str, originals), "in the mirror", map(str, dump(target, topic)))
    return originals


def committed(target, group):
    described = target.attempt("group", "describe", group, "--output", "json")
    return [partition["committed"] for partition in json.loads(described.stdout)["partitions"]] if described.returncode == 0 else []


@contextlib.contextmanager
def clusters(folder, cluster, kept, work, settings=()):
    """Yields a running Kafka, and a target that is not started."""
    with Own(cluster, work / folder.name) as target, SingleKafka(kept, target.work, settings) as kafka:
        # Otherwise a mistyped name, or a look at a mirror that does not exist yet, would create an ordinary topic.
        target.environment["QUORATE_KAFKA__CREATE_TOPICS"] = "false"
        yield kafka, target


@contextlib.contextmanager
def background(target, command):
    """Runs a command with the target's login until the end of `with`, and then kills it with SIGKILL."""
    with open(target.work / "copier.log", "a") as log:
        with processes.started(command, env=target.environment, cwd=target.work, stdout=log, stderr=log) as process:
            yield process


def copier(target, *arguments):
    return background(target, target.command("mirror", "run", *arguments))


def until_rejected(target, reason, *arguments):
    """Repeats a subcommand of `quorate mirror` until it fails with this reason. Returns what it printed."""
    printed = [""]

    def is_rejected():
        result = target.attempt("mirror", *arguments)
        printed[0] = result.stdout + result.stderr
        judge.expect(result.returncode != 0 or arguments[0] == "status", f"{arguments[0]} has succeeded although {reason}")
        return result.returncode != 0 and reason in printed[0]

    eventually(lambda: f'{arguments[0]} says "{reason}" instead of {printed[0]}', is_rejected, STEP_SECONDS)
    return printed[0]


def promote(target, *arguments):
    """Repeats the promotion until the source's members and transactions have timed out, and the copy is complete."""
    command = ["mirror", "promote", "--quiet-time", "1s", *arguments]
    eventually(lambda: f"promotion: {target.attempt(*command).stderr}", lambda: target.attempt(*command).returncode == 0, STEP_SECONDS)
