"""Kafka's own tools, kafka-configs and kafka-acls, create a user and give him rights. kcat then does what he may do."""

import json
import os

import judge
from clusters import Quorate
from commands import Tools
from harness import packages
from logins import Kcat

PASSWORD = "correct-horse"


def test(folder, cluster, kept, work):
    packages.prepare(folder.with_name("kcat"), kept)
    if not isinstance(cluster, Quorate):
        raise packages.Missing("this needs a cluster of Quorate")
    tools = Tools(folder, cluster, kept, work)
    user, topic = f"acls-{os.getpid()}", f"acls-{os.getpid()}-topic"
    cluster.run("topic", "create", topic)
    settings = f"SCRAM-SHA-256=[iterations=8192,password={PASSWORD}]"
    tools.ok("ConfigCommand", "--alter", "--add-config", settings, "--entity-type", "users", "--entity-name", user)
    kcat = Kcat(cluster, work, "SCRAM-SHA-256", user, PASSWORD)
    records = work / "kafka-acls.in"
    records.write_text("hello\n")

    def expect_writing(is_allowed):
        code, printed = kcat.run("-P", "-t", topic, "-l", str(records), "-X", "message.timeout.ms=8000")
        judge.expect((code == 0) == is_allowed, f"{user} writes with the exit code {code}: {printed.strip()}")

    words = ["--allow-principal", f"User:{user}", "--operation", "Write", "--topic", topic]
    expect_writing(False)
    for _ in range(2):
        tools.ok("AclCommand", "--add", *words)
    listed = tools.ok("AclCommand", "--list", "--topic", topic)
    judge.expect(listed.count(f"principal=User:{user}, host=*, operation=WRITE") == 1, f"one ACL should be listed: {listed.strip()}")
    rights = [row["right"] for row in json.loads(cluster.run("grant", "list", user, "--output", "json"))]
    judge.compare("given by kafka-acls", [f"append {topic}"], "listed by quorate", rights)
    expect_writing(True)
    code, printed = tools.run("AclCommand", "--add", "--deny-principal", f"User:{user}", "--operation", "Read", "--topic", topic)
    judge.expect("DENY ACLs are not supported" in printed, f"a denial is answered with {code}: {printed.strip()}")
    tools.ok("AclCommand", "--remove", "--force", *words)
    expect_writing(False)
    return "kafka-configs and kafka-acls of Apache Kafka"
