"""The programs of exactly_once.py move while records arrive. Each result must appear once and in order."""

import os
import shutil

import judge
import topics
from exactly_once import KEYS, Program, by_key, compiled, feeding
from own import eventually

from .pair import STEP_SECONDS, Source, clusters, copier, promote

TOPIC = "events"


def test_streams(folder, cluster, kept, work):
    def kill(program, state):
        program.running.close()
        # The counts must then come from the changelog.
        shutil.rmtree(state)

    return move(folder, cluster, kept, work, compiled(folder.with_name("kafka-streams"), kept, work), ["out"], kill)


def test_flink(folder, cluster, kept, work):
    def stop_with_savepoint(program, state):
        state.with_name("savepoint").mkdir()
        eventually(f"Flink stops with a savepoint, see {program.log}", lambda: program.process.poll() == 0, STEP_SECONDS)
        shutil.rmtree(state)

    return move(folder, cluster, kept, work, compiled(folder.with_name("flink"), kept, work), ["out", "pooled"], stop_with_savepoint)


def move(folder, cluster, kept, work, command, outputs, stop):
    outputs = [f"{TOPIC}-{output}" for output in outputs]
    settings = ["transaction.max.timeout.ms=3600000", "transaction.abort.timed.out.transaction.cleanup.interval.ms=1000"]
    with clusters(folder, cluster, kept, work, settings) as (kafka, target):
        target.start()
        state = target.work / "state"
        arguments = ["--from", kafka.servers, f"{TOPIC}*"]
        for topic in (TOPIC, *outputs):
            Source(kafka, kept).create(topic, 2)

        def program_of(where):
            script = {"KAFKA": where.servers, "TOPIC": TOPIC, "REPLICAS": str(where.replicas), "STATE": str(state)}
            script["SAVEPOINT"] = str(state.with_name("savepoint"))
            return Program(command, {**os.environ, **script}, target.work / f"{type(where).__name__}.log", exits_at_end=False)

        before, after = program_of(kafka), program_of(target)
        with before.running, copier(target, *arguments):
            before.restart()
            with feeding(kafka, TOPIC) as sent:
                before.wait("results are committed", lambda: all(len(topics.values(kafka, output)) > 10 * KEYS for output in outputs))
                stop(before, state)
                count = len(sent)
                eventually("unprocessed records arrive", lambda: len(sent) > count, STEP_SECONDS)
            promote(target, *arguments)
        processed = len(topics.values(kafka, outputs[0]))
        last = [(f"key{key}", f"key{key} {len(sent) // KEYS + 1}") for key in range(KEYS)]
        topics.write(target, TOPIC, last)
        sent += [value for _, value in last]
        with after.running:
            after.restart()
            after.wait("all results are committed", lambda: all(len(topics.values(target, output)) >= len(sent) for output in outputs))
        for output in outputs:
            judge.compare("sent", by_key(sent), f"in {output}", by_key(topics.values(target, output)))
    return f"{len(sent)} records once and in order, {processed} of them in Kafka"
