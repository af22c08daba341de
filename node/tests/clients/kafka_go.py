"""Lets kafka-go read across gaps, and runs the tests of its main package, which expect one broker on localhost.

suites.py describes cannot-pass.txt.
"""

import os
import re
import shutil
from concurrent.futures import ThreadPoolExecutor

import gaps
import judge
import suites
import transactions
from clusters import Quorate
from harness import packages, processes
from harness.ports import HOST
from own import Own

import scripts

MODULE = "github.com/segmentio/kafka-go@v0.4.51"
TEST_SECONDS = 240
TESTS_AT_ONCE = 4


def build(kept, sources, ports):
    """Compiles a copy in which the fixed ports are replaced, and returns the names of the tests."""
    packages.go(["mod", "download", MODULE], sources.parent, kept)
    shutil.copytree(kept / "go" / "modules" / MODULE, sources, copy_function=shutil.copyfile)
    replaced, names = dict(zip(("9092", "9093", "9999"), map(str, ports), strict=True)), []
    for file in sources.glob("*.go"):
        text = re.sub(rf"\b({'|'.join(replaced)})\b", lambda port: replaced[port[0]], file.read_text())
        file.write_text(text)
        names += re.findall(r"^func (Test\w+)\(t \*testing\.T\)", text, re.MULTILINE)
    packages.go(["test", "-c", "-mod=mod", "-trimpath", "-vet=off", "-o", "suite", "."], sources, kept)
    return sorted(names)


def run(sources, name):
    """Returns the state of a test. Each has its own process, because some panic when they fail."""
    log = sources.parent / f"{name}.out"
    with open(log, "w") as output:
        environment = {**os.environ, "KAFKA_VERSION": suites.KAFKA_VERSION, "KAFKA_SKIP_NETTEST": "1"}
        command = ["./suite", "-test.v", "-test.run", f"^{name}$"]
        code = processes.run(command, TEST_SECONDS, cwd=sources, env=environment, stdout=output, stderr=output)
    return "failed" if code != 0 else "skipped" if f"--- SKIP: {name} " in log.read_text(errors="replace") else "passed"


def test(folder, cluster, kept, work):
    with Own(cluster, work / folder.name) as own, open(own.work / "node.log", "w") as log:
        sources, (plain, sasl, _unused) = own.work / "sources", own.ports
        names = build(kept, sources, own.ports)
        settings = {
            "DATA_DIR": str(own.work / "data"),
            "LISTEN": f"{HOST}:{plain}",
            "ADVERTISE": f"localhost:{plain}",
            "LISTENERS": f"sasl={HOST}:{sasl} advertise=localhost:{sasl}",
            "PEER_LISTEN": f"{HOST}:{plain + 100}",
            "HTTP_LISTEN": own.http_address,
            "KAFKA__CREATE_TOPICS": "true",
        }
        node, environment = [own.environment["QUORATE_NODE_BIN"]], {f"QUORATE_{name}": value for name, value in settings.items()}
        with processes.started(node, env=environment, stdout=log, stderr=log), ThreadPoolExecutor(TESTS_AT_ONCE) as pool:
            own.until_healthy()
            states = dict(zip(names, pool.map(lambda name: run(sources, name), names), strict=True))
        return suites.verdict(folder, own, states)


def test_gaps(folder, cluster, kept, work):
    """Reads the gaps of compaction and of transactions. The client has no transactional producer, so kcat writes those."""
    if not isinstance(cluster, Quorate):
        raise judge.OnlyQuorate("compaction on request")
    command, _ = packages.prepare(folder, kept)
    scripts.read_gaps(command, {**os.environ, "KAFKA": cluster.servers, "CODECS": " ".join(gaps.CODECS)}, cluster, work, folder.name)
    scenario = transactions.Scenario(folder.name, folder.with_name("kcat"), cluster, kept, work)
    with scenario.running:
        driver = transactions.Driver(scenario)
        for _ in range(2):
            scenario.begin(driver, "committed")
            scenario.commit(driver)
            transactions.read_with(folder, scenario, kept, work)
            scenario.begin(driver, "aborted")
            driver.do("abort")
            transactions.read_with(folder, scenario, kept, work)
    return "compaction, markers, aborted records"
