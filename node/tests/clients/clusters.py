"""What the clients talk to: three nodes of Quorate, or other brokers to compare them with."""

import json
import os
import random
import socket
import subprocess
import sys

import judge

HOST = "127.0.0.1"


class Quorate:
    """Three nodes on this machine, with a data directory of their own."""

    replicas = 3
    differences = ()

    def __init__(self, programs, work):
        if not (programs / "quorate-node").exists():
            sys.exit(f"kafka-clients: there is no quorate-node in {programs}: run make programs")
        self.quorate = str(programs / "quorate")
        self.directory = str(work / "cluster")
        base = free_ports()
        self.ports = range(base, base + 3)
        self.servers = ",".join(f"{HOST}:{port}" for port in self.ports)
        self.http_address = f"{HOST}:{base + 200}"
        self.environment = {**os.environ, "QUORATE_SERVER": self.servers, "QUORATE_NODE_BIN": str(programs / "quorate-node")}

    def run(self, *arguments, seconds=90):
        try:
            done = subprocess.run([self.quorate, *arguments], env=self.environment, capture_output=True, text=True, timeout=seconds)
        except subprocess.TimeoutExpired:
            raise judge.Failed(f"quorate {arguments[0]} has not ended after {seconds} s") from None
        if done.returncode != 0:
            raise judge.Failed(done.stderr.strip())
        return done.stdout

    def start(self):
        self.run("local", "start", "--detach", "--dir", self.directory, "--base-port", str(self.ports[0]))

    def records(self, topic):
        return self.run("consume", topic, "--from", "first", "--format", judge.RECORD_FORMAT).splitlines()

    def stored_bytes(self, topic):
        partitions = json.loads(self.run("topic", "describe", topic, "--output", "json"))["partitions"]
        return sum(max(replica["log_bytes"] or 0 for replica in partition["replicas"]) for partition in partitions)

    def topics(self):
        return self.run("topic", "list")

    def stop(self):
        try:
            self.run("local", "stop", "--dir", self.directory)
        except judge.Failed as failed:
            # A cluster that did not start has stopped its nodes by itself.
            if "no local cluster" not in str(failed):
                print(f"kafka-clients: nodes may still run: {failed}", file=sys.stderr)


class Running:
    """A broker that runs already. Only the client itself reads what it wrote."""

    replicas = 1

    def __init__(self, servers):
        self.servers = servers
        # From Quorate, with the reasons.
        self.differences = []

    def start(self):
        pass

    def stop(self):
        pass


def free_ports():
    """The first of four ports for clients. The servers reach each other 100 ports above, and answer HTTP 200 above."""
    # Below the ports that systems give to outgoing connections.
    first, last = map(int, os.environ.get("PORTS", "20000-32200").split("-"))
    for _ in range(100):
        base = random.randrange(first, last - 202)
        try:
            for port in [*range(base, base + 4), *range(base + 100, base + 104), *range(base + 200, base + 204)]:
                with socket.socket() as listener:
                    listener.bind((HOST, port))
            return base
        except OSError:
            continue
    sys.exit("kafka-clients: found no free ports on 127.0.0.1")
