"""Groups of three clients move and resume exactly, whichever leader epoch they have committed in Kafka.

A client's member script reads TOPICS in the group GROUP until its input ends. It prints `TOPIC OFFSET` for each record, and commits.
"""

import contextlib
import os
import subprocess

import judge
from differential.broker import Broker
from differential.messages import specifications
from harness import packages, processes
from harness.apache_kafka import CLUSTER
from harness.ports import HOST, PEER_OFFSET, free_ports
from own import eventually

from .pair import STEP_SECONDS, Source, clusters, committed, copier, numbered, promote, send, until_rejected

CLIENTS = ["java", "confluent-kafka", "franz-go"]
# The leader epochs of the topics: below and above any that the target has.
EPOCHS = {"young": 0, "old": 250}


def raise_epoch(kafka, broker, topic):
    """Kafka begins an epoch when a partition loses a replica. So this assigns one to a broker that never starts, and cancels that."""
    controller = Broker(kafka.ports[0] + PEER_OFFSET, broker.specifications)
    supported = controller.ok("ApiVersions", 4, {"ClientSoftwareName": "test", "ClientSoftwareVersion": "1"})["SupportedFeatures"]
    features = [{name.replace("Version", "SupportedVersion"): value for name, value in one.items()} for one in supported]
    listeners = [{"Name": "PLAINTEXT", "Host": HOST, "Port": free_ports()}]
    absent = {"BrokerId": 2, "ClusterId": CLUSTER, "IncarnationId": b"2" * 16, "LogDirs": [b"d" * 16]}
    controller.ok("BrokerRegistration", 4, {**absent, "Features": features, "Listeners": listeners})
    for replicas in [[1, 2], None] * EPOCHS[topic]:
        controller.ok("AlterPartitionReassignments", 0, {"Topics": [{"Name": topic, "Partitions": [{"Replicas": replicas}]}]})
    request = {"Topics": [{"Name": topic}]}
    broker.ok("Metadata", 9, request, lambda found: found["Topics"][0]["Partitions"][0]["LeaderEpoch"] == EPOCHS[topic])


def commits(broker):
    """Yields the group, topic, offset and leader epoch of each commit."""
    for group in CLIENTS:
        for topic in broker.ok("OffsetFetch", 7, {"GroupId": group, "Topics": None})["Topics"]:
            yield from ((group, topic["Name"], one["CommittedOffset"], one["CommittedLeaderEpoch"]) for one in topic["Partitions"])


@contextlib.contextmanager
def members(scripts, cluster, work, expected):
    """Runs a member of each client until the end of `with`. Each must then have read exactly the `expected` offsets of each topic."""
    outputs = {client: work / f"{client}-{expected[0]}.out" for client in scripts}
    with contextlib.ExitStack() as stack:
        running = []
        for client, (command, variables) in scripts.items():
            environment = {**os.environ, **variables, "KAFKA": cluster.servers, "GROUP": client, "TOPICS": " ".join(EPOCHS)}
            # The Go program parses these for all of its scripts.
            environment |= dict.fromkeys(("PARTITIONS", "REPLICAS", "RECORDS"), "0")
            out, err = (stack.enter_context(open(outputs[client].with_suffix(suffix), "w")) for suffix in (".out", ".err"))
            running.append(stack.enter_context(processes.started(command, env=environment, stdin=subprocess.PIPE, stdout=out, stderr=err)))
        yield
        for member in running:
            member.stdin.close()
        eventually(f"the members leave, see {work}", lambda: all(member.poll() == 0 for member in running), STEP_SECONDS)
    for client, output in outputs.items():
        read = sorted(output.read_text().splitlines(), key=lambda line: line.split()[0])
        judge.compare("expected", [f"{topic} {offset}" for topic in sorted(EPOCHS) for offset in expected], f"read by {client}", read)


def test(folder, cluster, kept, work):
    with clusters(folder, cluster, kept, work) as (kafka, target):
        scripts = {client: packages.prepare(folder.with_name(client), kept, "member") for client in CLIENTS}
        target.start()
        source = Source(kafka, kept)
        broker = Broker(kafka.ports[0], specifications(kafka.classes))
        arguments = ["--from", kafka.servers, *EPOCHS]

        def write(where, first, end):
            for topic in EPOCHS:
                send(where.producer(), topic, numbered(first, end))

        for topic in EPOCHS:
            source.create(topic)
        raise_epoch(kafka, broker, "old")
        broker.ok("FindCoordinator", 1, {"Key": "any"})
        write(source, 0, 60)
        with copier(target, *arguments):
            with members(scripts, kafka, target.work, range(60)):
                expected = {(client, topic, 60, epoch) for client in CLIENTS for topic, epoch in EPOCHS.items()}
                eventually(lambda: f"the commits are {set(commits(broker))}", lambda: set(commits(broker)) == expected, STEP_SECONDS)
                until_rejected(target, f"have members in the source: {', '.join(sorted(CLIENTS))}", "promote", *arguments)
            write(source, 60, 98)
            producer = source.producer({"transactional.id": "open", "transaction.timeout.ms": 600_000})
            producer.begin_transaction()
            for topic in EPOCHS:
                send(producer, topic, numbered(98, 100))
            until_rejected(target, "open transactions", "promote", *arguments)
            producer.commit_transaction(STEP_SECONDS)
            promote(target, *arguments)
        write(Source(target, kept), 101, 110)
        # Offset 100 is the transaction's marker.
        with members(scripts, target, target.work, [*range(60, 100), *range(101, 110)]):
            eventually("the groups commit", lambda: all(committed(target, client) == [110, 110] for client in CLIENTS), STEP_SECONDS)
    return f"{', '.join(CLIENTS)} have resumed from leader epochs 0 and {EPOCHS['old']}"
