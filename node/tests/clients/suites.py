"""Runs the tests that clients bring along against the cluster.

Some cannot pass. Each suite has a list of those in `cannot-pass.txt`, with the reason beside the name. All are run all the same: one
that passes no longer belongs there. A name after a `~` is that of a test that passes by chance. One after a `+` passes with Quorate and
not with Apache Kafka.

With other brokers, the listed tests that end in another way than with Quorate are what differs, and the list says why.
"""

import json
import os
import re
import xml.etree.ElementTree as ElementTree

import judge
from clusters import Quorate
from harness import packages, processes

# What the suites take the cluster for.
KAFKA_VERSION = "4.1.0"
SUITE_SECONDS = 1800
# Tests of librdkafka that break connections. They close sockets that a test beside them has opened meanwhile, so each runs alone.
BREAKING = ("0049", "0068", "0075", "0076", "0088", "0094")


def test_librdkafka(folder, cluster, kept, work):
    built = packages.fetch(folder / "build.sh", kept, ["bash", "build.sh"]) / "tests"
    settings = work / f"{folder.name}.conf"
    settings.write_text(f"metadata.broker.list={cluster.servers}\ntest.topic.random=true\n")
    states = {}

    def some(name, arguments, chosen):
        report = work / f"{folder.name}-{name}.json"
        environment = {
            "RDKAFKA_TEST_CONF": str(settings),
            "TEST_REPORT": str(report),
            "TEST_KAFKA_VERSION": KAFKA_VERSION,
            "LD_LIBRARY_PATH": f"{built.parent / 'src'}:{built.parent / 'src-cpp'}",
            **chosen,
        }
        # Without the tests that need no broker. Never with -Q: many tests then do nothing and pass.
        run(["./test-runner", "-L", *arguments], built, environment, work / f"{folder.name}-{name}.out", report)
        tests = json.loads(report.read_text())["tests"]
        states.update({test: found["state"].lower() for test, found in tests.items() if "TESTS" not in chosen or test[:4] in chosen["TESTS"]})

    # 0139 and 0150 take minutes, and bring their own broker.
    some("most", ["-E", "-p4"], {"TESTS_SKIP": "0055,0077,0098,0139,0150"})
    # It measures latency, which the load of other tests would increase.
    some("alone", ["-p1"], {"TESTS": "0055"})
    some("breaking", ["-p1"], {"TESTS": ",".join(BREAKING)})
    # Only these tests get KAFKA_PATH: with it, others expect a whole distribution of Kafka.
    tools = {"KAFKA_PATH": str(folder), "BROKERS": cluster.servers, "CLASSES": packages.classes(folder.with_name("apache-kafka"), kept)}
    # 0098 compiles its Java producer within the timeout of its first case.
    settings.write_text(f"{settings.read_text()}test.timeout.multiplier=3\n")
    some("java", ["-p1"], {"TESTS": "0077,0098", "KAFKA_JARS": os.path.dirname(tools["CLASSES"]), **tools})
    return verdict(folder, cluster, states)


def test_kafka_python(folder, cluster, kept, work):
    sources = packages.fetch(folder / "build.sh", kept, ["bash", "build.sh"])
    report = work / f"{folder.name}.xml"
    environment = {
        "KAFKA_URI": f"kafka://{cluster.servers.split(',')[0]}",
        "KAFKA_VERSION": KAFKA_VERSION,
        # Its own brokers would be there.
        "KAFKA_ROOT": str(sources),
        "PYTHONPATH": str(sources / "packages"),
    }
    files = [f"test/integration/test_{name}_integration.py" for name in ("admin", "consumer", "producer")]
    run(["python3", "-m", "pytest", f"--junitxml={report}", *files], sources, environment, work / f"{folder.name}.out", report)
    states = {}
    for test in ElementTree.parse(report).iter("testcase"):
        outcomes = {child.tag for child in test}
        states[test.get("name")] = "failed" if outcomes & {"failure", "error"} else "skipped" if outcomes else "passed"
    return verdict(folder, cluster, states)


def test_franz_go(folder, cluster, kept, work):
    """Chains of transactional consumers and producers whose members join and leave, with each group protocol."""
    program, output = kept / folder.name, work / f"{folder.name}.out"
    packages.go(["test", "-c", "-o", str(program), "github.com/twmb/franz-go/pkg/kgo"], folder.with_name("franz-go"), kept)
    environment = {"KGO_SEEDS": cluster.servers, "KGO_TEST_RF": str(cluster.replicas), "KGO_TEST_RECORDS": "30000", "KGO_TEST_MAX_TOPIC_PARTS": "7"}
    run([program, "-test.v", "-test.run", "^TestTxnEtl$"], work, environment, output, output)
    results = re.findall(r"^ *--- (\w+): (\S+)", output.read_text(errors="replace"), re.MULTILINE)
    judge.expect(("PASS", "TestTxnEtl") in results, f"TestTxnEtl has failed: {output}")
    return f"TestTxnEtl: {sum(state == 'PASS' for state, _ in results) - 1} of {len(results) - 1} variants passed"


def run(command, directory, environment, output, report):
    """Runs the tests, which write a report. It tells which of them have failed, so the exit code does not matter."""
    with open(output, "w") as file:
        environment = {**os.environ, **environment}
        if processes.run(command, SUITE_SECONDS, cwd=directory, env=environment, stdout=file, stderr=file) is None:
            raise judge.Failed(f"has not ended after {SUITE_SECONDS} s")
    judge.expect(report.exists(), f"wrote no report: {output}")


def verdict(folder, cluster, states):
    """Compares the states of the tests with the list of those that do not pass everywhere."""
    listed = {"": {}, "~": {}, "+": {}}
    for line in (folder / "cannot-pass.txt").read_text().splitlines():
        if line and not line.startswith("#"):
            name, reason = line.split(maxsplit=1)
            mark = name[0] if name[0] in listed else ""
            listed[mark][name.removeprefix(mark)] = reason
    failed = {name for name, state in states.items() if state in ("failed", "running")}
    passed = {name for name, state in states.items() if state == "passed"}
    cannot, by_chance, only_here = (set(names) for names in listed.values())
    if isinstance(cluster, Quorate):
        wrong = {
            "failed": failed - cannot - by_chance,
            "passed, but is in cannot-pass.txt": cannot & passed,
        }
    else:
        # Some of those that fail with Quorate want something that these brokers do not have either.
        wrong = {"failed, which cannot-pass.txt does not explain": failed - cannot - by_chance - only_here}
        reasons = {**listed[""], **listed["+"]}
        for name in sorted(cannot & passed | only_here & failed):
            cluster.differences.append(f"{folder.name}: {name} {'passed' if name in passed else 'failed'}: {reasons[name]}")
    wrong["is in cannot-pass.txt, but did not run"] = (cannot | by_chance | only_here) - set(states)
    if any(wrong.values()):
        raise judge.Failed("; ".join(f"{what}: {' '.join(sorted(names))}" for what, names in wrong.items() if names))
    judge.expect(passed, "no test ran")
    return f"{len(passed)} tests passed, {len(failed)} cannot pass, {len(states) - len(passed) - len(failed)} skipped themselves"
