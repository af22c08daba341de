#!/usr/bin/env python3
"""Unmodified Kafka clients of many languages run against a cluster of Quorate.

    run.py BIN_DIR [CLIENT...]          BIN_DIR has quorate and quorate-node, see `make kafka-clients`

Each client has a folder here. It names the package at one version, and its script does what programs do with the client: create a
topic, produce, consume alone and in a group, ask for offsets, delete a topic. The script prints what it sent and what it saw;
judge.py compares that, also with what `quorate consume` reads. So no script judges itself, and all are judged alike. Each client
also reads a compacted topic with gaps, which kcat writes (gaps.py). kafka-go only reads gaps (kafka_go.py).

tls runs kcat and other programs over encrypted connections (tls.py), and kcat-logins is about passwords and tokens (logins.py).
kafka-tools runs the commands of Kafka's own tools and checks their output (commands.py).
kafka-acls has Kafka's own tools create a user and give him rights (rights.py).
kafka-connect, debezium-mariadb and spring-kafka run whole programs (pipelines.py).
connect-distributed and debezium-postgres run distributed workers while workers or nodes are killed (connect.py).
kafka-streams and faust restore their tables from compacted changelogs (stateful.py).
CLIENT-transactions runs each client's transactional producer, and kafka-transactions Kafka's tool for them (transactions.py).
streams-exactly-once, flink, spring-exactly-once and message-copier process records while they and the nodes are killed (exactly_once.py).
The suites are tests that clients bring along (suites.py);
librdkafka's takes half an hour with its build.

These start clusters of their own: closed, passwords and new-certificate (closed.py), revoked-key and waiting-fetch (revoked.py),
rsyslog, which follows the audit guide (rsyslog.py),
capture, which listens in with tshark (capture.py), and upgrade, which closes a cluster of a released build under load (upgrade.py).

These also start Apache Kafka: differential, which compares the responses of both (differential/), and the tests whose names begin
with mirror, which copy from it with `quorate mirror` (mirror/).

http-api is about the other interface: schemathesis sends requests that its description allows, and others (http_api.py).

    KAFKA=apache        use Apache Kafka instead of Quorate: you see whether a script that fails or Quorate is wrong. The end tells
                        what differed, and why: suites.py says where the reasons are kept
    KAFKA=HOST:PORT     use this broker instead. Topics that it creates by itself must have 4 partitions
    RELEASED=DIRECTORY  has quorate and quorate-node of a released build, for upgrade
    PORTS=FIRST-LAST    the ports that clusters may use [20000-32200]
    RECORD=DIRECTORY    write the clients' requests there, one of each API and version. The tests of quorate-kafka-protocol read
                        them: make kafka-clients RECORD=node/kafka-protocol/src/tests/captured
"""

import os
import shutil
import sys
import tempfile
from collections import Counter
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[3] / "scripts"))

import capture
import closed
import commands
import connect
import differential
import exactly_once
import http_api
import judge
import kafka_go
import logins
import mirror
import pipelines
import revoked
import rights
import rsyslog
import scripts
import stateful
import suites
import tls
import transactions
import upgrade
from clusters import Kafka, Quorate, Running
from harness import packages
from harness.processes import exit_on_signals
from recorder import Recorder

HERE = Path(__file__).resolve().parent
TESTS = {
    **{name: scripts.test for name in scripts.CLIENTS},
    **{f"{name}-transactions": transactions.test for name in scripts.CLIENTS},
    "kafka-go": kafka_go.test_gaps,
    "rsyslog": rsyslog.test,
    "kafka-transactions": transactions.test_tool,
    "kafka-tools": commands.test,
    "kcat-logins": logins.test,
    "kafka-acls": rights.test,
    "tls": tls.test,
    "closed": closed.test,
    "passwords": closed.test_passwords,
    "new-certificate": closed.test_new_certificate,
    "revoked-key": revoked.test_certificate,
    "waiting-fetch": revoked.test_fetch,
    "capture": capture.test,
    "upgrade": upgrade.test,
    "kafka-connect": pipelines.test_connect,
    "connect-distributed": connect.test_workers,
    "debezium-postgres": connect.test_debezium,
    "kafka-streams": stateful.test_streams,
    "faust": stateful.test_faust,
    "debezium-mariadb": pipelines.test_debezium,
    "spring-kafka": pipelines.test_spring,
    "streams-exactly-once": exactly_once.test_streams,
    "flink": exactly_once.test_flink,
    "spring-exactly-once": exactly_once.test_spring,
    "message-copier": exactly_once.test_copier,
    "franz-go-suite": suites.test_franz_go,
    "kafka-go-suite": kafka_go.test,
    "kafka-python-suite": suites.test_kafka_python,
    "librdkafka-suite": suites.test_librdkafka,
    **mirror.TESTS,
    "differential": differential.test,
    "http-api": http_api.test,
}


def test_all(names, cluster, kept, work):
    """Prints a line for each client, and counts the verdicts."""
    recorder = None
    if "RECORD" in os.environ:
        recorder = Recorder(cluster.ports)
        cluster.servers = recorder.start()
    counts = Counter()
    for name in names:
        try:
            verdict, detail = "passed", TESTS[name](HERE / name, cluster, kept, work)
            if recorder:
                Path(os.environ["RECORD"], name).write_bytes(recorder.take())
        except judge.OnlyQuorate as only:
            verdict, detail = "skipped", f"only Quorate has {only}"
            cluster.differences.append(f"{name}: {detail}")
        except judge.NotRun as why:
            verdict, detail = "skipped", why
        except packages.Missing as missing:
            verdict, detail = "skipped" if packages.IN_CI else "failed", missing
        except judge.Failed as failed:
            verdict, detail = "failed", failed
        counts[verdict] += 1
        print(f"{name:28} {verdict:8} {detail}", flush=True)
    return counts


def choose(programs, kept, work):
    match os.environ.get("KAFKA"):
        case "apache":
            return Kafka(kept, work)
        case None | "":
            return Quorate(programs, work)
        case servers:
            return Running(servers)


def main():
    if len(sys.argv) < 2 or not set(sys.argv[2:]) <= set(TESTS):
        sys.exit(f"usage: run.py BIN_DIR [CLIENT...]\nclients: {' '.join(TESTS)}")
    programs = Path(sys.argv[1]).resolve()
    kept = programs.parent / "kafka-clients"
    exit_on_signals()
    work = Path(tempfile.mkdtemp(prefix="kafka-clients-"))
    cluster = choose(programs, kept, work)
    wrong = None
    try:
        cluster.start()
        counts = test_all(sys.argv[2:] or TESTS, cluster, kept, work)
        print(", ".join(f"{counts[verdict]} {verdict}" for verdict in ("passed", "failed", "skipped")))
        if cluster.differences:
            print("What differed from Quorate:", *cluster.differences, sep="\n  ")
        if counts["failed"]:
            wrong = "not all clients passed"
        elif not counts["passed"]:
            wrong = "no client was tested"
    except judge.Failed as failed:
        wrong = f"the cluster does not start: {failed}"
    finally:
        cluster.stop()
        if not wrong:
            shutil.rmtree(work)
    if wrong:
        sys.exit(f"kafka-clients: {wrong}; what the clients printed and the logs of the nodes are in {work}")


if __name__ == "__main__":
    main()
