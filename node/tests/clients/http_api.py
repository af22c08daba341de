"""Runs tools that know a description of an HTTP interface and nothing else."""

import os
import re

import judge
from clusters import Quorate
from harness import packages, processes

SECONDS = 900


def test(folder, cluster, kept, work):
    if not isinstance(cluster, Quorate):
        raise judge.OnlyQuorate("this interface")
    command, found = packages.prepare(folder, kept)
    output = work / f"{folder.name}.out"
    with open(output, "w") as file:
        environment = {**os.environ, **found, "HTTP": cluster.http_address}
        code = processes.run(command, SECONDS, cwd=work, env=environment, stdout=file, stderr=file)
    judge.expect(code is not None, f"has not ended after {SECONDS} s: {output}")
    text = output.read_text(errors="replace")
    judge.expect(code == 0, f"{text.strip().splitlines()[-1:]}: {output}")
    cases = re.search(r"(\d+) generated.*", text)
    judge.expect(cases, f"says nothing of its cases: {output}")
    return cases[0]
