"""Runs the commands of Apache Kafka's own tools, except those for share groups and transactions, and checks their output."""

import json
import os
import re
import shlex
import time
from pathlib import Path
from typing import Any

import judge
from clusters import Quorate
from harness import packages, processes
from own import Own

TOOL_SECONDS = 120
# The time for a change that completes in the background.
CHANGE_SECONDS = 120
# The tools run briefly, so startup time matters most.
JAVA = ["java", "-XX:TieredStopAtLevel=1", "-Xshare:auto", "-XX:+UseSerialGC"]
GROUPS = "consumer.group.ConsumerGroupCommand"
REASSIGN = "reassign.ReassignPartitionsCommand"
RECORDS = 20


class Tools:
    """The tools of Apache Kafka, without the scripts that only find their classes."""

    def __init__(self, folder: Path, cluster: Any, kept: Path, work: Path) -> None:
        self.classes = packages.classes(folder.with_name("apache-kafka"), kept)
        self.servers, self.work, self.name = cluster.servers, work, folder.name
        self.is_quorate = isinstance(cluster, Quorate)
        self.count = 0

    def run(self, tool: str, *arguments: str, text: str = "", seconds: float = TOOL_SECONDS) -> tuple[int | None, str]:
        """Returns the exit code and the output of a tool that reads `text`."""
        servers = ["--broker-list" if tool == "ReplicaVerificationTool" else "--bootstrap-server", self.servers]
        # This tool takes the address after its subcommand.
        words = [*arguments, *servers] if tool == "ClusterTool" else [*servers, *arguments]
        printed, typed = self.work / f"{self.name}.out", self.work / f"{self.name}.typed"
        typed.write_text(text)
        with open(printed, "w") as out, open(typed) as lines:
            command = [*JAVA, "-cp", self.classes, f"org.apache.kafka.tools.{tool}", *words]
            code = processes.run(command, seconds, cwd=self.work, stdin=lines, stdout=out, stderr=out)
        output = printed.read_text(errors="replace")
        with open(self.work / f"{self.name}.log", "a") as log:
            log.write(f"$ {tool} {shlex.join(arguments)}\n{output}exit code {code}\n")
        self.count += 1
        return code, output

    def ok(self, tool: str, *arguments: str, text: str = "") -> str:
        code, printed = self.run(tool, *arguments, text=text)
        # Several tools print an exception and still exit with 0.
        is_clean = code == 0 and not re.search(r"\w+Exception\b|^Error", printed, re.MULTILINE)
        judge.expect(is_clean, f"{tool} {shlex.join(arguments)}: {printed.strip()[:500]}")
        return printed

    def shows(self, tool: str, arguments: str, *patterns: str, text: str = "", seconds: float = 0) -> str:
        """Runs a tool until its output matches all patterns, for at most `seconds`, and returns the output."""
        deadline = time.monotonic() + seconds
        while True:
            printed = self.ok(tool, *shlex.split(arguments), text=text)
            missing = [pattern for pattern in patterns if not re.search(pattern, printed, re.MULTILINE)]
            if not missing:
                return printed
            judge.expect(time.monotonic() < deadline, f"{tool} {arguments}: no {missing[0]} in: {printed.strip()[:500]}")

    def rejects(self, tool: str, arguments: str, reason: str) -> None:
        """Checks that Quorate gives the reason for rejecting something that Kafka can do."""
        if self.is_quorate:
            _, printed = self.run(tool, *shlex.split(arguments))
            judge.expect(reason in printed, f"{tool} {arguments}: no {reason} in: {printed.strip()[:500]}")

    def file(self, name: str, content: object) -> str:
        (self.work / name).write_text(json.dumps(content))
        return name


def cluster_commands(tools: Tools, _topic: str, brokers: list[int]) -> None:
    cluster_id = tools.shows("ClusterTool", "cluster-id", r"^Cluster ID: \S+").split()[-1]
    tools.shows("ClusterTool", "list-endpoints --include-fenced-brokers", *(rf"^{id} .* unfenced" for id in brokers))
    tools.shows("FeatureCommand", "describe", r"Feature: group\.version\s.*FinalizedVersionLevel: 1\s")
    voters = (rf'CurrentVoters: .*"id": {id},' for id in brokers)
    tools.shows("MetadataQuorumCommand", "describe --status", rf"ClusterId: +{cluster_id}", r"HighWatermark: +[1-9]", *voters)
    replicas = (rf"^{id}\s.*\d+ ms ago\s+(Leader|Follower)" for id in brokers)
    tools.shows("MetadataQuorumCommand", "describe --replication --human-readable", "Leader", *replicas)
    tools.shows("ClientMetricsCommand", "--list", r"\A\s*\Z")
    tools.shows("ClientMetricsCommand", "--describe", r"\A\s*\Z")
    if tools.is_quorate:
        tools.shows("AclCommand", "--list")


def topic_commands(tools: Tools, topic: str, _brokers: list[int]) -> None:
    name = f"{topic}-other"
    tools.shows("TopicCommand", f"--create --topic {name} --partitions 1 --config retention.ms=3600000", "Created topic")
    tools.shows("TopicCommand", f"--create --topic {name} --if-not-exists")
    tools.shows("TopicCommand", f"--alter --topic {name} --partitions 3")
    tools.shows("TopicCommand", "--list", f"^{name}$")
    described = ("PartitionCount: 3", "retention.ms=3600000", r"Partition: 2\s+Leader: \d")
    tools.shows("TopicCommand", f"--describe --topic {name}", *described, seconds=CHANGE_SECONDS)
    for kind in ("under-replicated", "unavailable", "under-min-isr", "at-min-isr"):
        tools.shows("TopicCommand", f"--describe --topic {name} --{kind}-partitions", r"\A\s*\Z", seconds=CHANGE_SECONDS)
    tools.shows("TopicCommand", "--describe --topics-with-overrides", f"Topic: {name}")
    tools.shows("TopicCommand", f"--delete --topic {name}")
    tools.shows("TopicCommand", "--list", rf"\A(?![\s\S]*{name})", seconds=CHANGE_SECONDS)


def config_commands(tools: Tools, topic: str, brokers: list[int]) -> None:
    entity = f"--entity-type topics --entity-name {topic}"
    tools.shows("ConfigCommand", f"--alter {entity} --add-config retention.ms=7200000", "Completed")
    tools.shows("ConfigCommand", f"--describe {entity}", "retention.ms=7200000", seconds=CHANGE_SECONDS)
    tools.shows("ConfigCommand", f"--alter {entity} --delete-config retention.ms", "Completed")
    tools.shows("ConfigCommand", f"--describe {entity} --all", "retention.ms=604800000", seconds=CHANGE_SECONDS)
    tools.shows("ConfigCommand", "--describe --entity-type topics", f"topic {topic}")
    tools.shows("ConfigCommand", "--describe --entity-type brokers", *(f"broker {id}" for id in brokers))
    tools.shows("ConfigCommand", "--describe --entity-type brokers --entity-default", "Default configs")
    tools.shows("ConfigCommand", "--describe --entity-type brokers --all", *(f"node.id={id} " for id in brokers), "num.partitions=4")
    tools.shows("ConfigCommand", f"--describe --entity-type broker-loggers --entity-name {brokers[0]}", "root=[A-Z]+")
    for kind in ("users", "clients", "ips", "client-metrics"):
        tools.shows("ConfigCommand", f"--describe --entity-type {kind}")
    broker = f"--entity-type brokers --entity-name {brokers[0]}"
    tools.rejects("ConfigCommand", f"--alter {broker} --add-config log.retention.ms=1", "change the node's configuration")


def record_commands(tools: Tools, topic: str, brokers: list[int]) -> None:
    lines = [f"key{number}\tvalue {number}" for number in range(RECORDS)]
    tools.shows("ConsoleProducer", f"--topic {topic} --reader-property parse.key=true", text="\n".join([*lines, ""]))
    consume = f"--topic {topic} --from-beginning --max-messages {RECORDS} --formatter-property print.key=true"
    for protocol in ("classic", "consumer"):
        member = f"--group {topic}-{protocol} --command-property group.protocol={protocol}"
        tools.shows("consumer.ConsoleConsumer", f"{consume} {member}", *(f"^{line}$" for line in lines))
    ends = [int(line.split(":")[2]) for line in tools.shows("GetOffsetShell", f"--topic {topic}").split()]
    judge.expect(len(ends) == 2 and sum(ends) == RECORDS, f"the partitions end at {ends} after {RECORDS} records")
    tools.shows("GetOffsetShell", f"--topic {topic} --time max-timestamp", rf"^{topic}:0:\d+")
    sized = rf'"partition":"{topic}-0","size":[1-9]'
    printed = tools.shows("LogDirsCommand", f"--describe --topic-list {topic}", sized, seconds=CHANGE_SECONDS)
    directories = {broker["broker"]: broker["logDirs"] for broker in json.loads(printed.splitlines()[-1])["brokers"]}
    counts = [sum(len(directory["partitions"]) for directory in directories[id]) for id in brokers]
    judge.expect(counts == [2] * len(brokers), f"kafka-log-dirs lists {counts} replicas of two partitions")
    offsets = tools.file("delete.json", {"version": 1, "partitions": [{"topic": topic, "partition": 0, "offset": 2}]})
    tools.shows("DeleteRecordsCommand", f"--offset-json-file {offsets}", r"low_watermark: 2")
    tools.shows("GetOffsetShell", f"--topic {topic} --time earliest", f"^{topic}:0:2$", f"^{topic}:1:0$")


def group_commands(tools: Tools, topic: str, _brokers: list[int]) -> None:
    group = f"{topic}-classic"
    tools.shows("GroupsCommand", "--list", rf"^{group}\s+Classic\s+consumer", rf"^{topic}-consumer\s")
    tools.shows(GROUPS, "--list --state", rf"^{group}\s+Empty")
    tools.shows(GROUPS, f"--describe --group {group} --group {topic}-consumer", rf"^{group}\s+{topic}\s+1\s+(\d+)\s+\1\s+0\s")
    tools.shows(GROUPS, f"--describe --group {group} --state", "Empty")
    tools.shows(GROUPS, f"--describe --group {group} --members --verbose", "no active members")
    tools.shows("ConfigCommand", "--describe --entity-type groups")
    tools.shows("ConfigCommand", f"--describe --entity-type groups --entity-name {group} --all", "consumer.session.timeout.ms=45000")
    tools.shows(GROUPS, f"--reset-offsets --group {group} --topic {topic} --to-earliest --execute", rf"{topic}\s+0\s+2\s")
    tools.shows(GROUPS, f"--describe --group {group}", rf"{topic}\s+0\s+2\s")
    tools.shows(GROUPS, f"--delete-offsets --group {group} --topic {topic}:0", "Successful")
    tools.shows(GROUPS, f"--delete --group {group} --group {topic}-consumer", "was successful")
    tools.shows("StreamsResetter", f"--application-id {topic}-streams --input-topics {topic}", rf"Topic: {topic} Partition: 0 Offset: 2")


def placement_commands(tools: Tools, topic: str, brokers: list[int]) -> None:
    def plan(*replicas: list[int]) -> str:
        partitions = [{"topic": topic, "partition": index, "replicas": nodes} for index, nodes in enumerate(replicas)]
        return f"--reassignment-json-file {tools.file('plan.json', {'version': 1, 'partitions': partitions})}"

    def reassign(file: str) -> str:
        printed = tools.shows(REASSIGN, f"--execute {file}", "Successfully started")
        completed = (f"{topic}-{index} is completed" for index in range(2))
        tools.shows(REASSIGN, f"--verify {file}", *completed, "Clearing topic-level throttles", seconds=CHANGE_SECONDS)
        return printed

    first, second, third = brokers
    topics = tools.file("topics.json", {"version": 1, "topics": [{"topic": topic}]})
    tools.shows(REASSIGN, f"--generate --topics-to-move-json-file {topics} --broker-list {first},{second},{third}", "Proposed")
    tools.rejects(REASSIGN, f"--execute {plan([first])}", "all 2 partitions in one request")
    tools.rejects(REASSIGN, f"--execute {plan(brokers, brokers)} --throttle 1000000", "raft.catch_up_bytes_per_second")
    printed = reassign(plan([first, second], [second, third]))
    tools.shows("TopicCommand", f"--describe --topic {topic}", "ReplicationFactor: 2", rf"Partition: 1\s.*Replicas: {second},{third}\s")
    # The tool prints the former assignment as a plan for rolling back.
    rollback = next(json.loads(line) for line in printed.splitlines() if line.startswith("{"))
    reassign(f"--reassignment-json-file {tools.file('rollback.json', rollback)}")
    tools.shows(REASSIGN, "--list", "No partition reassignments found")
    tools.shows(REASSIGN, f"--cancel {plan(brokers, brokers)}", "None of the specified partition reassignments are active")
    reassign(plan([third, first, second], [third, second, first]))
    tools.shows("LeaderElectionCommand", f"--election-type preferred --topic {topic} --partition 0", "Successfully|already elected")
    tools.shows("LeaderElectionCommand", "--election-type preferred --all-topic-partitions")
    tools.shows("TopicCommand", f"--describe --topic {topic}", *(rf"Partition: {index}\s+Leader: {third}\s" for index in range(2)))
    tools.shows("LeaderElectionCommand", f"--election-type unclean --topic {topic} --partition 0", "already elected")


def load_commands(tools: Tools, topic: str, _brokers: list[int]) -> None:
    name = f"{topic}-load"
    tools.shows("TopicCommand", f"--create --topic {name} --partitions 1", "Created topic")
    tools.shows("VerifiableProducer", f"--topic {name} --max-messages 100", '"sent":100,"acked":100')
    tools.shows("VerifiableConsumer", f"--topic {name} --group-id {name} --max-messages 100", '"offsets_committed".*"success":true')
    tools.shows("ProducerPerformance", f"--topic {name} --num-records 900 --record-size 100 --throughput -1", "^900 records sent")
    tools.shows("ConsumerPerformance", f"--topic {name} --num-records 1000 --timeout 60000", r", 1000, ")
    # This tool never exits. Its offset advances only once it has compared the records of all replicas.
    _, printed = tools.run("ReplicaVerificationTool", "--topics-include", name, "--time", "-2", "--report-interval-ms", "1000", seconds=20)
    judge.expect(f"max lag is 0 for partition {name}-0 at offset 1000" in printed, f"ReplicaVerificationTool: {printed[-500:]}")
    tools.shows("EndToEndLatency", f"--topic {name} --num-records 20 --producer-acks all --record-size 100", "Avg latency")
    tools.shows("TopicCommand", f"--delete --topic {name}")


def test(folder: Path, cluster: Any, kept: Path, work: Path) -> str:
    if not isinstance(cluster, Quorate):
        return run_tools(folder, cluster, kept, work)
    # Other tests may have created topics such as _quorate/audit, and kafka-configs rejects a name with a slash.
    with Own(cluster, work / "tools") as own:
        own.start()
        return run_tools(folder, own, kept, work)


def run_tools(folder: Path, cluster: Any, kept: Path, work: Path) -> str:
    if cluster.replicas != 3:
        raise judge.NotRun("this needs three brokers")
    tools, topic = Tools(folder, cluster, kept, work), f"tools-{os.getpid()}"
    versions = tools.shows("BrokerApiVersionsCommand", "", r"DescribeLogDirs\(35\): 1 to", r"ElectLeaders\(43\): 0 to")
    brokers = sorted(map(int, re.findall(r"\(id: (\d+)", versions)))
    tools.shows("TopicCommand", f"--create --topic {topic} --partitions 2 --replication-factor 3", "Created topic")
    failures = []
    for commands in (cluster_commands, topic_commands, config_commands, record_commands, group_commands, placement_commands, load_commands):
        try:
            commands(tools, topic, brokers)
        except judge.Failed as failed:
            failures.append(str(failed))
    judge.expect(not failures, "\n".join(failures))
    tools.shows("TopicCommand", f"--delete --topic {topic}")
    return f"{tools.count} runs of the tools of Apache Kafka"
