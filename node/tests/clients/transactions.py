"""One scenario for the transactional producers of all client libraries, and Kafka's tool for transactions.

Each client's folder has a driver: a producer with the id TRANSACTIONAL_ID that reads commands, and prints `ok` or `error REASON` for each.

    begin, commit, abort
    send VALUE...       writes to TOPIC, with each value as its own key
    offset OFFSET       adds the offset of the group TOPIC in partition 0 of TOPIC to the transaction
"""

import contextlib
import json
import os
import queue
import re
import subprocess
import threading

import commands
import judge
import topics
from clusters import Quorate
from connect import down
from harness import packages, processes
from own import eventually

import scripts

COMMAND_SECONDS = 90
RECORDS_PER_SEND = 24
# kcat has no such call. franz-go commits only what it has consumed, which franz-go-suite covers.
WITHOUT_OFFSETS = {"kcat", "franz-go"}
# kafka-python drops a request if it cannot connect to the coordinator, and then waits forever for the response.
NEEDS_COORDINATOR = {"kafka-python"}
# librdkafka may wait forever to send offsets to a group coordinator whose connection it has discarded.
NEEDS_GROUP_COORDINATOR = {"confluent-kafka"}


class Driver:
    """A running driver. It is killed by `kill`, or with the scenario."""

    def __init__(self, scenario):
        self.log, self.responses = scenario.log, queue.Queue()
        running = scenario.running.enter_context(contextlib.ExitStack())
        self.kill = running.close
        self.errors = running.enter_context(open(self.log, "a", buffering=1))
        options = {"env": scenario.environment, "cwd": self.log.parent, "stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
        self.process = running.enter_context(processes.started(scenario.command, stderr=self.errors, **options))
        threading.Thread(target=self.listen, daemon=True).start()

    def listen(self):
        with open(self.log, "a", buffering=1) as log:
            for line in self.process.stdout:
                log.write(line)
                if re.match("ok$|error ", line):
                    self.responses.put(line.strip())
        self.responses.put("error the driver has exited")

    def ask(self, command):
        print(">", command, file=self.errors)
        with contextlib.suppress(BrokenPipeError):
            print(command, file=self.process.stdin, flush=True)
        try:
            return self.responses.get(timeout=COMMAND_SECONDS)
        except queue.Empty:
            raise judge.Failed(f"{command.split()[0]} has not returned after {COMMAND_SECONDS} s: {self.log}") from None

    def do(self, command):
        response = self.ask(command)
        judge.expect(response == "ok", f"{command.split()[0]}: {response}, see {self.log}")


class Scenario:
    """A topic, the drivers that write to it, and what readers must see."""

    def __init__(self, name, client, cluster, kept, work):
        self.cluster, self.topic, self.log = cluster, f"{name}-{os.getpid()}", work / f"{name}.log"
        self.command, found = packages.prepare(client, kept, "transactions")
        self.environment = {**os.environ, **found, "KAFKA": cluster.servers, "TOPIC": self.topic, "TRANSACTIONAL_ID": self.topic}
        self.environment |= {"PARTITIONS": "4", "REPLICAS": str(cluster.replicas), "RECORDS": "0", "VALUE": "", "CODECS": "none"}
        self.has_offsets = client.name not in WITHOUT_OFFSETS
        self.running = contextlib.ExitStack()
        self.sent, self.open, self.committed = [], [], []
        self.offset, self.committed_offset = 0, None
        topics.create(cluster, self.topic)

    def values(self, isolation):
        return sorted(topics.values(self.cluster, self.topic, isolation))

    def begin(self, driver, label):
        self.open = []
        driver.do("begin")
        self.send(driver, label)

    def send(self, driver, label):
        """Adds records to the open transaction, which only readers of uncommitted records may see."""
        values = [f"{label}-{len(self.sent) + number}" for number in range(RECORDS_PER_SEND)]
        self.sent += values
        self.open += values
        driver.do(f"send {' '.join(values)}")
        eventually(f"the records {label}-* arrive, see {self.log}", lambda: set(values) <= set(self.values("read_uncommitted")), 60)
        judge.compare("committed", sorted(self.committed), "read during a transaction", self.values("read_committed"))

    def add_offset(self, driver):
        if self.has_offsets:
            self.offset += 1
            driver.do(f"offset {self.offset}")

    def commit(self, driver, with_offset=True):
        if with_offset:
            self.add_offset(driver)
        driver.do("commit")
        self.committed += self.open
        self.committed_offset = self.offset
        self.check()

    def check(self):
        # Apache Kafka responds to a commit before it writes the markers.
        if not isinstance(self.cluster, Quorate):
            eventually("committed records are visible", lambda: len(self.values("read_committed")) >= len(self.committed))
        elif self.has_offsets:
            partitions = json.loads(self.cluster.run("group", "describe", self.topic, "--output", "json"))["partitions"]
            offsets = [partition["committed"] for partition in partitions if partition["partition"] == 0]
            judge.expect(offsets == [self.committed_offset], f"the group's offset is {offsets} instead of {self.committed_offset}")
        judge.compare("committed", sorted(self.committed), "read", self.values("read_committed"))
        judge.compare("sent", sorted(self.sent), "read with uncommitted records", self.values("read_uncommitted"))


def nodes(cluster):
    """Returns the nodes that a test can kill."""
    return "123" if isinstance(cluster, Quorate) else ""


def test(folder, cluster, kept, work):
    client = folder.with_name(folder.name.removesuffix("-transactions"))
    scenario = Scenario(folder.name, client, cluster, kept, work)
    with scenario.running:
        driver = Driver(scenario)
        scenario.begin(driver, "committed")
        scenario.send(driver, "committed")
        scenario.commit(driver)

        scenario.begin(driver, "aborted")
        scenario.add_offset(driver)
        driver.do("abort")
        scenario.check()
        scenario.begin(driver, "after-abort")
        scenario.commit(driver)

        scenario.begin(driver, "fenced")
        zombie, driver = driver, Driver(scenario)
        scenario.begin(driver, "fencing")
        response = zombie.ask("commit")
        judge.expect(re.search("fence|epoch", response, re.IGNORECASE), f"the commit of a fenced producer returns: {response}")
        zombie.kill()
        scenario.commit(driver)

        scenario.begin(driver, "killed")
        scenario.add_offset(driver)
        driver.kill()
        driver = Driver(scenario)
        scenario.begin(driver, "after-kill")
        scenario.check()
        scenario.commit(driver)

        for node in nodes(cluster):
            scenario.begin(driver, f"with-node-{node}")
            with down(cluster, node):
                if client.name not in NEEDS_COORDINATOR:
                    scenario.send(driver, f"without-node-{node}")
                    scenario.commit(driver, with_offset=client.name not in NEEDS_GROUP_COORDINATOR)
            if client.name in NEEDS_COORDINATOR:
                scenario.send(driver, f"after-node-{node}")
                scenario.commit(driver)

        if client.name in NEEDS_GROUP_COORDINATOR:
            driver.kill()
            driver = Driver(scenario)
            scenario.begin(driver, "after-failovers")
            scenario.commit(driver)

        # Readers must reach the end of partitions that end with aborted records.
        scenario.begin(driver, "last")
        driver.do("abort")
        scenario.check()
    if isinstance(cluster, Quorate):
        judge.compare("committed", sorted(scenario.committed), "read by quorate", last_words(cluster.records(scenario.topic)))
        read_with(client, scenario, kept, work)
    offsets = ", offsets" if scenario.has_offsets else ""
    return f"commit, abort{offsets}, fencing, a killed producer, {len(nodes(cluster))} killed nodes"


def read_with(client, scenario, kept, work):
    """Checks that the client's own consumer reads the topic to its end, at both isolation levels."""
    command, _ = packages.prepare(client, kept)
    for isolation, expected in {"read_committed": scenario.committed, "read_uncommitted": scenario.sent}.items():
        name = f"{client.name}-{isolation}"
        environment = {**scenario.environment, "READ_ONLY": "1", "ISOLATION": isolation, "TRANSACTIONAL_ID": ""}
        wrong = scripts.run_script(command, environment, work, name)
        judge.expect(not wrong, f"{isolation}: {wrong}")
        judge.compare("expected", sorted(expected), isolation, last_words(judge.Seen(work / f"{name}.out", environment).of("read")))


def last_words(lines):
    return sorted(line.split()[-1] for line in lines)


def test_tool(folder, cluster, kept, work):
    """kafka-transactions.sh shows the transaction of a killed producer, also after a node is killed, and terminates it."""
    scenario = Scenario(folder.name, folder.with_name("java"), cluster, kept, work)
    tools, name = commands.Tools(folder, cluster, kept, work), scenario.topic

    def shows(arguments, *patterns):
        return tools.shows("TransactionsCommand", arguments, *patterns, seconds=30)

    def shows_open():
        producer = re.search(rf"\n{name}\s+\d+\s+(\d+)", shows("list", rf"^{name}\s+\d+\s+\d+\s+Ongoing"))[1]
        shows(f"describe --transactional-id {name}", rf"^\d+\s+{name}\s+{producer}\s+\d+\s+Ongoing\s+600000\s+\d+\s+\d+\s.*{name}-0")
        shows(f"describe-producers --topic {name} --partition 0", rf"^{producer}(\s+-?\d+){{4}}\s+\d+\s*$")
        # With a timeout of 0, the tool compares every open transaction with its coordinator's state.
        shows(f"find-hanging --topic {name} --max-transaction-timeout 0", r"\ATopic\s.*\s*\Z")

    with scenario.running:
        driver = Driver(scenario)
        scenario.begin(driver, "committed")
        scenario.commit(driver)
        shows("list", rf"^{name}\s.*CompleteCommit")
        scenario.begin(driver, "killed")
        driver.kill()
        shows_open()
        if nodes(cluster):
            coordinator = re.search(rf"^(\d+)\s+{name}", shows(f"describe --transactional-id {name}"), re.MULTILINE)[1]
            with down(cluster, coordinator):
                scenario.check()
            shows_open()
        shows(f"forceTerminateTransaction --transactionalId {name}")
        shows("list", rf"^{name}\s.*(Empty|CompleteAbort)")
        shows(f"describe-producers --topic {name} --partition 0", r"\sNone\s*$")
        scenario.check()
    return "list, describe, describe-producers, find-hanging and forceTerminateTransaction"
