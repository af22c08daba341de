"""Runs the commands of docs/guides/mirror.md as they are written."""

import itertools
import re
import shlex
from pathlib import Path

import judge
import topics
from commands import JAVA
from harness.ports import HOST, free_ports
from harness.processes import output_of
from harness.single_kafka import SingleKafka
from own import Own, eventually, need

from .pair import STEP_SECONDS, Source, background, committed, copier, done, numbered, promote, send, until_identical

GUIDE = Path(__file__).resolve().parents[4] / "docs/guides/mirror.md"
MECHANISMS = ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"]
# The password in the guide's file.
PASSWORD = "SECRET"


class Guide:
    """The sections of the guide, with the addresses of a test."""

    def __init__(self, target, addresses):
        self.target = target
        self.text = GUIDE.read_text()
        for written, actual in addresses.items():
            self.text = self.text.replace(written, actual)
        target.environment["PATH"] = f"{target.work}:{target.programs}:{target.environment['PATH']}"

    def section(self, title):
        return self.text.split(f"\n## {title}\n")[1].split("\n## ")[0]

    def commands(self, title):
        return re.findall(r"(?m)^\$ (.*)", self.section(title))

    def run(self, command):
        return output_of("bash", "-ec", command, name=command, seconds=STEP_SECONDS, cwd=self.target.work, env=self.target.environment)

    def start(self, command):
        return background(self.target, ["bash", "-c", f"exec {command}"])


class SecureKafka(SingleKafka):
    """Has ACLs, and a second listener with TLS and logins. The first listener is the administrator's."""

    def __init__(self, kept, target):
        need("openssl")
        super().__init__(kept, target.work)
        self.secure_server = f"{HOST}:{free_ports()}"
        certificate, key = target.certificate("kafka-ca")
        self.store = target.save("kafka-store.pem", Path(key).read_text() + Path(certificate).read_text())
        tool = shlex.join([*JAVA, "-cp", self.classes, "org.apache.kafka.tools.AclCommand"])
        Path(target.save("kafka-acls.sh", f'#!/bin/sh\nexec {tool} "$@"\n')).chmod(0o700)

    def properties(self, number, port, directory):
        plain = super().properties(number, port, directory)
        logins = {mechanism: f'{module(mechanism)} required user_mirror="{PASSWORD}";' for mechanism in MECHANISMS}
        return [
            *(f"{line},SASL_SSL://{self.secure_server}" if line.startswith("listeners=") else line for line in plain),
            *(f"listener.name.sasl_ssl.{mechanism.lower()}.sasl.jaas.config={login}" for mechanism, login in logins.items()),
            f"sasl.enabled.mechanisms={','.join(MECHANISMS)}",
            "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL_SSL:SASL_SSL",
            "ssl.keystore.type=PEM",
            f"ssl.keystore.location={self.store}",
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users=User:ANONYMOUS",
        ]


def module(mechanism):
    return "org.apache.kafka.common.security." + ("plain.PlainLoginModule" if mechanism == "PLAIN" else "scram.ScramLoginModule")


def test(folder, cluster, kept, work):
    with Own(cluster, work / folder.name) as target, SecureKafka(kept, target) as kafka:
        target.start()
        guide = Guide(target, {"kafka:9092": kafka.servers})
        dry_run, run, status, *revocations, promotion = guide.commands("Move from Kafka")
        source = Source(kafka, kept)
        for topic in ("orders", "prices", "other"):
            source.create(topic)
            send(source.producer(), topic, numbered(0, 100))
        source.commit("billing", "orders", 60)

        listed = guide.run(dry_run).split()
        judge.expect({"orders", "prices", "billing"} <= set(listed) and "other" not in listed, f"the dry run lists {listed}")
        judge.expect("orders" not in target.topics(), "the dry run has created a topic")
        with guide.start(run) as running:
            eventually("both topics are following", lambda: guide.run(f"{status} || :").count("following") == 2, STEP_SECONDS)
            rejected = topics.kcat(target, "-P", "-t", "orders", text="early\n").stderr
            judge.expect("Policy violation" in rejected, f"a write to a mirror has this result: {rejected}")
            send(source.producer(), "orders", numbered(100, 200))
            source.commit("billing", "orders", 160)
            for revocation in revocations:
                guide.run(revocation)
            guide.run(promotion)
            eventually("the copier exits with 0", lambda: running.poll() == 0, STEP_SECONDS)
        guide.run(promotion)
        for topic in ("orders", "prices"):
            until_identical(kafka, target, topic)
        topics.write(target, "orders", [("key", "moved")])
        resumed = topics.kcat(target, "-G", "billing", "-e", "-q", "-f", r"%o\n", "orders").stdout.split()
        judge.compare("unread", map(str, range(160, 201)), "read after the move", resumed)
    return "two topics and a group have moved"


def as_java(text, mechanism):
    """Turns the guide's file into that of a Java client."""
    login = rf'sasl.jaas.config={module(mechanism)} required \\\n username="\1" password="\2";'
    text = re.sub(r"sasl.username=(.*)\nsasl.password=(.*)", login, text)
    return text.replace("ssl.ca.location", "ssl.truststore.type=PEM\nssl.truststore.location")


def test_logins(folder, cluster, kept, work):
    need("jq")
    with Own(cluster, work / folder.name) as target, SecureKafka(kept, target) as kafka:
        target.start_closed()
        guide = Guide(target, {"kafka:9092": kafka.servers, "kafka:9093": kafka.secure_server})
        source = Source(kafka, kept)
        admin = source.librdkafka.admin
        for mechanism in (admin.ScramMechanism.SCRAM_SHA_256, admin.ScramMechanism.SCRAM_SHA_512):
            credential = admin.UserScramCredentialUpsertion("mirror", admin.ScramCredentialInfo(mechanism, 4096), PASSWORD.encode())
            done(source.admin.alter_user_scram_credentials([credential]))
        source.create("orders")
        source.commit("billing", "orders", 0)
        file = re.search(r"(?s)```properties\n(.*?)```", guide.section("TLS and logins"))[1]
        [dry_run] = guide.commands("TLS and logins")
        # The last file is correct, but its user has no permission yet.
        failures = {"cannot log in": file.replace(PASSWORD, "wrong"), "no TLS": file.replace("kafka-ca", "ca"), "blocked": file}
        for reason, text in failures.items():
            target.save("kafka.conf", text)
            printed = guide.run(f"! {dry_run} 2>&1")
            judge.expect(reason in printed, f'instead of "{reason}", the dry run says: {printed}')

        *acls, user = guide.commands("Permissions")
        for acl in acls:
            guide.run(acl)
        target.environment["QUORATE_TOKEN"] = "mirror:" + guide.run(f"{user} --output json | jq -j .password")
        judge.expect("billing" in guide.run(dry_run), "the dry run omits the group")
        for mechanism, is_java in itertools.product(MECHANISMS, (False, True)):
            topic = f"prices-{mechanism}-{is_java}"
            source.create(topic)
            send(source.producer(), topic, numbered(0, 10))
            source.commit(topic, topic, 7)
            text = file.replace("SCRAM-SHA-512", mechanism).replace("kafka-ca.pem", str(target.work / "kafka-ca.pem"))
            arguments = ["--source-config", target.save("kafka.conf", as_java(text, mechanism) if is_java else text), topic]
            with copier(target, *arguments):
                promote(target, *arguments)
            copied = target.run("consume", topic, "--from", "first").splitlines()
            judge.compare("in Kafka", topics.values(kafka, topic), "copied", copied)
            judge.expect(committed(target, topic) == [7], f"the group of {topic} is at {committed(target, topic)}")
    return f"{', '.join(MECHANISMS)}, each with the files of kcat and Java"
