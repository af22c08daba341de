"""Programs that process records exactly once, while each node and the program itself are killed.

Each program reads TOPIC, whose values are a key and the number of records with that key so far. It writes the same values to TOPIC-out.
"""

import contextlib
import os
import signal
import threading
from concurrent.futures import ThreadPoolExecutor

import judge
import topics
from commands import JAVA
from connect import down
from harness import packages, processes
from own import eventually
from transactions import nodes

STEP_SECONDS = 180
KEYS = 20


def test_streams(folder, cluster, kept, work):
    return run(folder, cluster, work, compiled(folder.with_name("kafka-streams"), kept, work))


def test_spring(folder, cluster, kept, work):
    return run(folder, cluster, work, compiled(folder.with_name("spring-kafka"), kept, work))


def test_flink(folder, cluster, kept, work):
    return run(folder, cluster, work, compiled(folder, kept, work), outputs=("out", "pooled"))


def test_copier(folder, cluster, kept, work):
    topic = topic_of(folder)
    command = [*JAVA, "-cp", packages.classes(folder.with_name("apache-kafka"), kept), "org.apache.kafka.tools.TransactionalMessageCopier"]
    command += ["--broker-list", cluster.servers, "--input-topic", topic, "--input-partition", "0", "--output-topic", f"{topic}-out"]
    command += ["--consumer-group", topic, "--transactional-id", topic, "--transaction-size", "50", "--enable-random-aborts"]
    return run(folder, cluster, work, [*command, "--group-mode", "--use-group-metadata"], exits_at_end=True)


def topic_of(folder):
    return f"{folder.name}-{os.getpid()}"


def compiled(folder, kept, work):
    """Compiles the folder's ExactlyOnce.java, and returns the command that runs it."""
    classes, directory = packages.classes(folder, kept), work / f"{folder.name}-classes"
    packages.run(["javac", "-proc:none", "-cp", classes, "-d", str(directory), "ExactlyOnce.java"], folder, {})
    return [*JAVA, "-Dlog4j2.level=INFO", "-cp", f"{directory}:{classes}", "ExactlyOnce"]


class Program:
    """A program that can be killed and started again."""

    def __init__(self, command, environment, log, exits_at_end):
        self.command, self.environment, self.log, self.exits_at_end = command, environment, log, exits_at_end
        self.running, self.process = contextlib.ExitStack(), None

    def restart(self):
        self.running.close()
        log = self.running.enter_context(open(self.log, "a"))
        started = processes.started(self.command, env=self.environment, cwd=self.log.parent, stdout=log, stderr=log)
        self.process = self.running.enter_context(started)

    def wait(self, what, holds):
        def check():
            if self.exits_at_end and self.process.poll() == 0:
                self.restart()
            judge.expect(not self.process.poll(), f"the program has failed: {self.log}")
            return holds()

        eventually(f"{what}, see {self.log}", check, STEP_SECONDS)


@contextlib.contextmanager
def feeding(cluster, topic):
    """Writes about 100 records/s until the end of `with`, and yields the growing list of their values."""
    sent, ending = [], threading.Event()

    def feed():
        while not ending.wait(0.2):
            records = [(f"key{key}", f"key{key} {len(sent) // KEYS + 1}") for key in range(KEYS)]
            topics.write(cluster, topic, records)
            sent.extend(value for _, value in records)

    with ThreadPoolExecutor() as pool:
        feeder = pool.submit(feed)
        try:
            yield sent
        finally:
            ending.set()
            feeder.result()


def run(folder, cluster, work, command, outputs=("out",), exits_at_end=False):
    topic = topic_of(folder)
    outputs = [f"{topic}-{output}" for output in outputs]
    for name in (topic, *outputs):
        topics.create(cluster, name)
    script = {"KAFKA": cluster.servers, "TOPIC": topic, "REPLICAS": str(cluster.replicas), "STATE": str(work / f"{folder.name}-state")}
    program = Program(command, {**os.environ, **script}, work / f"{folder.name}.log", exits_at_end)

    def catch_up(what):
        count = len(sent)
        program.wait(what, lambda: all(len(topics.values(cluster, output)) >= max(count, 1) for output in outputs))

    def hidden():
        """Returns the number of records that are aborted, or in or behind an open transaction."""
        return len(topics.values(cluster, outputs[0], "read_uncommitted")) - len(topics.values(cluster, outputs[0]))

    def stops_in_transaction():
        program.process.send_signal(signal.SIGSTOP)
        if set(topics.values(cluster, outputs[0], "read_uncommitted")) - set(topics.values(cluster, outputs[0])):
            return True
        program.process.send_signal(signal.SIGCONT)
        return False

    with program.running:
        with feeding(cluster, topic) as sent:
            program.restart()
            catch_up("the first results are committed")
            for node in nodes(cluster) or [None]:
                with down(cluster, node) if node else contextlib.nullcontext():
                    catch_up(f"results are committed without node {node}")
                    program.wait("the program has an open transaction", stops_in_transaction)
                    program.restart()
                catch_up("results are committed after the program was killed")
        program.wait("all results are committed", lambda: all(set(topics.values(cluster, output)) >= set(sent) for output in outputs))
    for output in outputs:
        judge.compare("sent", by_key(sent), f"in {output}", by_key(topics.values(cluster, output)))
    aborted = hidden()
    judge.expect(aborted > 0, "no transaction was aborted, although the program was killed")
    return f"{len(sent)} records once and in order, {aborted} aborted; the program and {len(nodes(cluster))} nodes were killed"


def by_key(values):
    """Sorts by key only, because the order within a key is compared."""
    return sorted(values, key=lambda value: value.split()[0])
