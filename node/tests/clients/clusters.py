"""What the clients talk to: three nodes of Quorate, or other brokers to compare them with."""

import judge
from harness.apache_kafka import ApacheKafka
from harness.cluster import LocalCluster


class Quorate(LocalCluster):
    """Three nodes on this machine, with a data directory of their own."""

    replicas = 3
    differences = ()

    def records(self, topic):
        return self.run("consume", topic, "--from", "first", "--format", judge.RECORD_FORMAT).splitlines()

    def stored_bytes(self, topic):
        partitions = self.json("topic", "describe", topic)["partitions"]
        return sum(max(replica["log_bytes"] or 0 for replica in partition["replicas"]) for partition in partitions)

    def topics(self):
        return self.run("topic", "list")


class Kafka(ApacheKafka):
    replicas = 3

    def __init__(self, kept, work):
        super().__init__(kept, work)
        # From Quorate, with the reasons.
        self.differences = []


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
