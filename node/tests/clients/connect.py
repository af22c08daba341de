"""Kafka Connect in distributed mode, which keeps its configs, offsets and statuses in compacted topics."""

import contextlib
import http.client
import itertools
import json
import os

import judge
import postgres
import topics
from clusters import Quorate
from harness import packages, processes
from harness.ports import HOST, free_ports
from own import eventually

STEP_SECONDS = 180
STORES = ("config", "offset", "status")
JAVA = ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]


class Worker:
    """A worker of the group `group`. It can be started again, and is killed at the end of `with`."""

    def __init__(self, classes, cluster, work, group, port):
        self.port, self.address, self.log = port, f"{HOST}:{port}", work / f"{group}-{port}.log"
        settings = {
            "bootstrap.servers": cluster.servers,
            "group.id": group,
            "listeners": f"http://{self.address}",
            "plugin.discovery": "service_load",
            "key.converter": "org.apache.kafka.connect.storage.StringConverter",
            "value.converter": "org.apache.kafka.connect.storage.StringConverter",
            "offset.flush.interval.ms": 500,
            # By default, the tasks of a lost worker wait five minutes for it.
            "scheduled.rebalance.max.delay.ms": 0,
            "consumer.session.timeout.ms": 10_000,
            **{f"{store}.storage.topic": f"{group}-{store}" for store in STORES},
            **{f"{store}.storage.replication.factor": cluster.replicas for store in STORES},
        }
        properties = self.log.with_suffix(".properties")
        properties.write_text("".join(f"{name}={value}\n" for name, value in settings.items()))
        self.command = [*JAVA, "-Dlog4j2.level=INFO", "-cp", classes, "org.apache.kafka.connect.cli.ConnectDistributed", properties]
        self.running = contextlib.ExitStack()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.kill()

    def start(self):
        log = self.running.enter_context(open(self.log, "a"))
        self.process = self.running.enter_context(processes.started(self.command, stdout=log, stderr=log))
        self.call("GET", "/health")

    def kill(self):
        self.running.close()

    def wait(self, what, holds):
        def check():
            judge.expect(self.process.poll() is None, f"a worker has exited: {self.log}")
            return holds()

        eventually(f"{what}, see {self.log}", check, STEP_SECONDS)

    def call(self, method, path, body=None):
        """Returns the JSON of the response. A worker rejects requests while it starts or rebalances, so they are repeated."""
        answers = []

        def succeeds():
            with contextlib.closing(http.client.HTTPConnection(self.address, timeout=30)) as connection, contextlib.suppress(OSError):
                connection.request(method, path, body and json.dumps(body), {"Content-Type": "application/json"})
                response = connection.getresponse()
                text = response.read().decode()
                judge.expect(response.status != 400, f"{method} {path}: {text}")
                if response.status < 300:
                    answers.append(json.loads(text or "null"))
            return answers

        self.wait(f"{method} {path} succeeds", succeeds)
        return answers[0]

    def runs_on(self, connector):
        """The addresses of the workers that run the connector's tasks."""
        tasks = self.call("GET", f"/connectors/{connector}/status")["tasks"]
        for task in tasks:
            judge.expect(task["state"] != "FAILED", f"a task of {connector} has failed: {task.get('trace', '')[:300]}")
        return [task["worker_id"] for task in tasks if task["state"] == "RUNNING"]

    def offsets(self, connector):
        return [entry["offset"] for entry in self.call("GET", f"/connectors/{connector}/offsets")["offsets"]]


def test_workers(folder, cluster, kept, work):
    """Two workers copy a file through a topic. One is killed, and later takes over with nothing but the compacted topics."""
    classes = packages.classes(folder.with_name("kafka-connect"), kept)
    name, port = f"{folder.name}-{os.getpid()}", free_ports()
    source, sink, sent = work / f"{name}.source", work / f"{name}.sink", []
    source.touch()
    sink.touch()
    files = "org.apache.kafka.connect.file"
    writer = {"connector.class": f"{files}.FileStreamSinkConnector", "file": str(sink), "topics": name}
    reader = {"connector.class": f"{files}.FileStreamSourceConnector", "file": str(source), "topic": name}

    def copy(worker):
        """Appends lines, and waits until they have arrived and the source's offset is stored."""
        # Only ASCII: the file source stores its position in characters, but skips that many bytes.
        lines = [f"line {len(sent) + number}" for number in range(500)]
        sent.extend(lines)
        with open(source, "a") as file:
            file.writelines(f"{line}\n" for line in lines)
        # A sink may get a record twice.
        worker.wait("all lines arrive", lambda: set(sink.read_text().splitlines()) == set(sent))
        worker.wait("the offset is stored", lambda: worker.offsets("source") == [{"position": source.stat().st_size}])

    with Worker(classes, cluster, work, name, port) as one, Worker(classes, cluster, work, name, port + 1) as two:
        one.start()
        two.start()
        one.call("PUT", "/connectors/source/config", reader)
        two.call("PUT", "/connectors/sink/config", writer)
        two.call("PUT", "/connectors/deleted/config", {**writer, "file": os.devnull})
        copy(one)
        copy(two)

        killed, other = (one, two) if one.runs_on("source") == [one.address] else (two, one)
        killed.kill()
        copy(other)
        # Its tombstones are the last records of the config topic, and a worker waits for the last one.
        other.call("DELETE", "/connectors/deleted")
        other.wait("the connector is deleted", lambda: "deleted" not in other.call("GET", "/connectors"))
        for store in STORES:
            topics.compact(cluster, f"{name}-{store}", keeps_last=True)

        killed.start()
        other.kill()
        killed.wait("the restarted worker runs all tasks", lambda: killed.runs_on("source") == killed.runs_on("sink") == [killed.address])
        judge.compare("created", ["sink", "source"], "known after the restart", sorted(killed.call("GET", "/connectors")))
        copy(killed)
    # With a lost or an old offset, the source would have sent lines again.
    judge.compare("in the file", sorted(sent), "in the topic", sorted(value for _, value in topics.read(cluster, name)))
    return "two workers; one is killed, and takes over after its internal topics are compacted"


def test_debezium(folder, cluster, kept, work):
    """A compacted topic follows a PostgreSQL table while each node is killed in turn, and across a restart of the worker."""
    classes = packages.classes(folder, kept)
    name, numbers = f"{folder.name}-{os.getpid()}", itertools.count(10)
    topic = f"{name}.public.stock"
    with postgres.started() as database, Worker(classes, cluster, work, name, free_ports()) as worker:

        def change():
            for number in itertools.islice(numbers, 30):
                database.sql(f"""INSERT INTO stock VALUES ({number}, 0); UPDATE stock SET amount = {number} WHERE id = {number % 10};
                    DELETE FROM stock WHERE id = {number - 1} AND id > 10 AND id % 3 = 0""")

        def events():
            return {key: json.loads(value) for key, value in dict(topics.read(cluster, topic)).items() if value}

        def has_caught_up():
            worker.runs_on("stock")
            rows = [event["after"] and f"{event['after']['id']}|{event['after']['amount']}" for event in events().values()]
            return set(rows) == set(database.sql("SELECT id, amount FROM stock"))

        database.sql("CREATE TABLE stock (id INT PRIMARY KEY, amount INT); INSERT INTO stock SELECT generate_series(0, 9), 0")
        worker.start()
        worker.call("PUT", "/connectors/stock/config", debezium_config(name, database.port, cluster.replicas))
        worker.wait("the snapshot arrives", has_caught_up)
        is_quorate = isinstance(cluster, Quorate)
        for node in "123":
            change()
            with down(cluster, node) if is_quorate else contextlib.nullcontext():
                change()
                worker.wait(f"changes arrive without node {node}", has_caught_up)
        topics.compact(cluster, f"{name}-offset")
        worker.kill()
        change()
        worker.start()
        worker.wait("changes arrive after the restart", has_caught_up)
        topics.compact(cluster, topic)
        judge.expect(has_caught_up(), "the compacted topic differs from the table")
        # All rows of the first snapshot have been updated since.
        judge.expect(all(event["op"] != "r" for event in events().values()), "the worker has lost its offset, and took another snapshot")
    return f"a snapshot, changes{' while each node is killed' if is_quorate else ''}, and a restart from the stored offset"


def debezium_config(name, port, replicas):
    return {
        "connector.class": "io.debezium.connector.postgresql.PostgresConnector",
        "plugin.name": "pgoutput",
        "database.hostname": HOST,
        "database.port": port,
        "database.user": "postgres",
        "database.dbname": "postgres",
        "topic.prefix": name,
        "topic.creation.default.replication.factor": replicas,
        "topic.creation.default.partitions": 3,
        "topic.creation.default.cleanup.policy": "compact",
        "value.converter": "org.apache.kafka.connect.json.JsonConverter",
        "value.converter.schemas.enable": False,
    }


@contextlib.contextmanager
def down(cluster, node):
    cluster.kill(node)
    try:
        yield
    finally:
        cluster.restart(node)
    cluster.until_healthy()
