"""Stream processors that restore their tables from compacted changelogs: Kafka Streams and Faust.

Each application counts the records of each key in TOPIC, and writes every new count to TOPIC-counts. A record's value is a time in
milliseconds and `add` or `delete`. `delete` removes the key from the table.
"""

import json
import os
import shutil
import subprocess
import time
from collections import Counter

import judge
import topics
from clusters import Quorate
from harness import packages, processes
from own import eventually

RUN_SECONDS = 180
WINDOW_MS = 60_000
KEYS = [f"key{number}" for number in range(30)]


def test_streams(folder, cluster, kept, work):
    restore(folder, cluster, kept, work, ["counts", "windows"])
    return "a table and a window are restored from compacted changelogs"


def test_faust(folder, cluster, kept, work):
    restore(folder, cluster, kept, work, ["counts"], "worker", "--without-web", "--loglevel", "info", keeps_last=True, ready=": Ready")
    return "a table is restored from its compacted changelog"


def restore(folder, cluster, kept, work, stores, *arguments, keeps_last=False, ready=""):
    """Runs the application twice. The second run has no local state, and must continue every count of the first."""
    command, found = packages.prepare(folder, kept)
    topic, state = f"{folder.name}-{os.getpid()}", work / f"{folder.name}-state"
    script = {"KAFKA": cluster.servers, "TOPIC": topic, "REPLICAS": str(cluster.replicas), "STATE": str(state), "WINDOW_MS": str(WINDOW_MS)}
    start_ms = int(time.time() * 1000) - 5 * WINDOW_MS
    adds = [(key, start_ms + step * WINDOW_MS // 4, "add") for step in range(12) for key in KEYS]
    # The changelogs end with tombstones, and so with gaps if those are removed. Faust would wait for them.
    events = adds + [(key, start_ms, "delete") for key in KEYS[::2]]
    sent = []

    def write():
        topics.write(cluster, topic, [(key, f"{time_ms} {action}") for key, time_ms, action in events])

    def run(is_restart):
        sent.extend(events)
        expected = {store: updates(sent, store == "windows") for store in stores}
        log = work / f"{folder.name}-{len(sent)}.log"
        environment = {**os.environ, **found, **script}
        with open(log, "a") as out, processes.started([*command, *arguments], env=environment, cwd=work, stdout=out, stderr=out) as app:

            def has_written_all():
                judge.expect(app.poll() is None, f"the application has exited: {log}")
                return all(topics.count(cluster, f"{topic}-{store}") >= len(expected[store]) for store in stores)

            if is_restart:
                # Faust can skip records that it fetches between restoring its tables and seeking to its committed offsets.
                eventually(f"the application starts, see {log}", lambda: ready in log.read_text(), RUN_SECONDS)
                write()
            eventually(f"the application writes all counts, see {log}", has_written_all, RUN_SECONDS)
            # Faust does not commit all offsets when it stops, and would count those records again.
            eventually("the application commits", lambda: has_committed(cluster, topic, len(sent)), RUN_SECONDS)
            app.terminate()
            try:
                app.wait(RUN_SECONDS)
            except subprocess.TimeoutExpired:
                raise judge.Failed(f"the application does not stop: {log}") from None
        for store in stores:
            written = [f"{key} {value}" for key, value in topics.read(cluster, f"{topic}-{store}")]
            judge.compare(f"expected in {store}", sorted(expected[store]), "written", sorted(written))

    write()
    run(is_restart=False)
    for store in stores:
        topics.compact(cluster, f"{topic}-{store}-changelog", keeps_last)
    shutil.rmtree(state)
    run(is_restart=True)


def has_committed(cluster, group, count):
    """Returns true if the group has committed `count` records of its input topic. Only Quorate is asked."""
    if not isinstance(cluster, Quorate):
        return True
    partitions = json.loads(cluster.run("group", "describe", group, "--output", "json"))["partitions"]
    return sum(partition["committed"] or 0 for partition in partitions if partition["topic"] == group) == count


def updates(events, has_windows):
    """Returns the key and the new count for each event. Windows ignore deletes."""
    counts, found = Counter(), []
    for key, time_ms, action in events:
        name = f"{key}@{time_ms - time_ms % WINDOW_MS}" if has_windows else key
        if action == "add":
            counts[name] += 1
            found.append(f"{name} {counts[name]}")
        elif not has_windows:
            del counts[name]
            found.append(f"{name} None")
    return found
