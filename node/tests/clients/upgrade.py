"""A cluster of a released build is upgraded and closed under load, by the steps of docs/operations/security.md."""

import os
import subprocess
from contextlib import ExitStack
from pathlib import Path

import judge
from own import Load, Own

# Records that arrive show that their partition has a leader.
PAUSE_SECONDS_MAX = 3


def test(folder, other, kept, work):
    if "RELEASED" not in os.environ:
        raise judge.NotRun("set RELEASED to a directory with quorate and quorate-node of a released build")
    released = Path(os.environ["RELEASED"]).resolve()
    with Own(other, work / folder.name) as cluster:
        new = cluster.environment
        old = cluster.environment = new | {"QUORATE_NODE_BIN": str(released / "quorate-node")}
        cluster.start()
        cluster.environment = new
        for topic in ("before", "after"):
            cluster.run("topic", "create", topic, "--partitions", "1")
        with ExitStack() as moved:
            with Load(cluster, "before", released / "quorate") as before:
                before.goes_on()
                for node in "123":
                    cluster.local("restart", node)
                    cluster.until_healthy()
                    before.goes_on()
                cluster.log_in()
                after = moved.enter_context(Load(cluster, "after"))
                after.goes_on()
                cluster.run("security", "peers")
                before.goes_on()
            cluster.run("security", "require")
            after.goes_on()
        status = cluster.json("security", "status")
        judge.expect(not status["open"] and status["between_nodes"] == "sealed", f"the cluster is not closed: {status}")
        # Released builds cannot read contexts that hold a login.
        refused = subprocess.run([released / "quorate", "topic", "list"], env=old | {"XDG_CONFIG_HOME": str(cluster.work / "nobody")},
                                 capture_output=True, text=True, timeout=60)
        judge.expect(refused.returncode != 0 and "upgrade" in refused.stderr, f"the released client is told: {refused.stderr}")
        for load in (before, after):
            judge.expect(cluster.run("consume", load.topic) == "".join(load.sent), f"{load.topic} has other records than were acknowledged")
        pause = max(before.longest_pause, after.longest_pause)
        judge.expect(pause <= PAUSE_SECONDS_MAX, f"no record has arrived for {pause:.1f} s")
        return f"{len(before.sent) + len(after.sent)} records, each once and in order; the longest pause took {pause:.1f} s"
