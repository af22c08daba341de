"""Sends the same requests to Apache Kafka and to Quorate, and fails on any difference that the manual does not explain.

Each valid request (samples.py) is sent in every version that Quorate advertises. Each variant (variants.py) is sent in one version that
SEED chooses, or in all of them with SEED=all. ONLY is a regular expression that selects samples by their names.
"""

import os
import random
import re
import time
from collections import defaultdict
from pathlib import Path

import judge
from harness.single_kafka import SingleKafka
from own import Own

from . import samples
from .broker import Broker
from .compare import differences
from .messages import Message, specifications
from .variants import variants

HERE = Path(__file__).resolve().parent
MANUAL = HERE.parents[3] / "docs" / "guides" / "kafka.md"
# Kafka responds before its brokers have applied a change.
EFFECT_SECONDS = 2
SETTINGS = ("authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS")


def explained():
    """The patterns of explained.txt. Each is below the title of an entry of "Differences from Kafka"."""
    section = MANUAL.read_text().split("## Differences from Kafka")[1].split("\n## ")[0]
    for line in (HERE / "explained.txt").read_text().splitlines():
        if line.startswith("    "):
            yield re.compile(line.strip())
        elif line and not line.startswith("#"):
            judge.expect(f"* **{line}" in section, f'"Differences from Kafka" has no entry "{line}"')


class Comparison:
    def __init__(self, ports, classes):
        self.specifications, self.patterns = specifications(classes), list(explained())
        self.brokers = [Broker(port, self.specifications) for port in ports]
        self.seed, self.only = os.environ.get("SEED") or "1", re.compile(os.environ.get("ONLY", ""))
        self.count, self.found = 0, defaultdict(list)

    def is_explained(self, difference):
        return any(pattern.fullmatch(difference) for pattern in self.patterns)

    def run(self):
        names = {one["apiKey"]: name.removesuffix("Request") for name, one in self.specifications.items() if one["type"] == "request"}
        advertised = self.brokers[1].ok("ApiVersions", 0, {})["ApiKeys"]
        versions = {names[api["ApiKey"]]: range(api["MinVersion"], api["MaxVersion"] + 1) for api in advertised}
        judge.expect(set(versions) <= set(samples.VARIED), f"there are no samples of {set(versions) - set(samples.VARIED)}")
        for broker in self.brokers:
            samples.prepare(broker)
        for title, sample in (samples.VARIED | samples.FIXED).items():
            api, labels = title.split("/")[0], defaultdict(list)
            for version in versions[api] if self.only.search(title) else []:
                # Both advertise the first versions of Produce only because librdkafka looks for them.
                if api != "Produce" or version >= 3:
                    for label in self.compare(title, sample, version, "valid"):
                        labels[label].append(version)
            for label, possible in labels.items() if title in samples.VARIED else []:
                for version in possible if self.seed == "all" else [random.Random(f"{self.seed} {title} {label}").choice(possible)]:
                    self.compare(title, sample, version, label)

    def compare(self, title, sample, version, label):
        """Sends one request to both brokers, and returns the labels of the sample's variants."""
        api, responses = title.split("/")[0], []
        self.count += 1
        for broker in self.brokers:
            broker.begin(f"case-{self.count}")
            requests = variants(Message(self.specifications[f"{api}Request"], version), sample(broker), broker.name)
            responses.append(broker.call(api, version, requests[label]))
        found = [f"{title} {label}: {difference}" for difference in differences(*responses)]
        if self.brokers[0].effect and not any(": error " in difference for difference in found):
            found += self.effects(f"{title} {label}: then")
        for difference in found:
            self.found[difference].append(version)
        return list(requests)[1:]

    def effects(self, prefix):
        deadline = time.monotonic() + EFFECT_SECONDS
        while True:
            found = [f"{prefix} {difference}" for difference in differences(*(broker.call(*broker.effect) for broker in self.brokers))]
            if all(map(self.is_explained, found)) or time.monotonic() > deadline:
                return found
            time.sleep(0.02)


def test(folder, cluster, kept, work):
    with Own(cluster, work / folder.name) as quorate, SingleKafka(kept, quorate.work, SETTINGS) as kafka:
        quorate.environment["QUORATE_KAFKA__CREATE_TOPICS"] = "false"
        quorate.start("--nodes", 1)
        comparison = Comparison([kafka.ports[0], quorate.ports[0]], kafka.classes)
        comparison.run()
    others = [f"{line} (versions {versions})" for line, versions in comparison.found.items() if not comparison.is_explained(line)]
    judge.expect(not others, "\n".join([f"unexplained with SEED={comparison.seed}, Kafka's value first:", *others]))
    return f"{comparison.count} requests; the manual explains all {len(comparison.found)} differences"
