"""Ships logs with the rsyslog configuration of the audit guide, while the cluster is killed and rsyslog is restarted."""

import contextlib
import json
import re
import shutil
import socket
import subprocess
from pathlib import Path

import judge
from harness import packages, processes
from harness.ports import HOST
from own import Own, eventually

GUIDE = Path(__file__).resolve().parents[3] / "docs/guides/audit.md"
TOPIC = "audit/web-2"
# More than the default size of rsyslog's queue.
MESSAGES = 3000


def configuration(own, secret):
    """Returns the guide's configuration for this cluster, with an input and a local copy of all messages."""
    text = re.search(r"```rsyslog\n(.*?)```", GUIDE.read_text(), re.DOTALL)[1]
    changes = {f"10.0.0.{node}:7101": f"{HOST}:{port}" for node, port in enumerate(own.ports, 1)}
    changes |= {"/etc/rsyslog.d": str(own.work), "/var/spool/rsyslog": str(own.work), "SECRET": secret}
    for placeholder, value in changes.items():
        judge.expect(placeholder in text, f"the guide's configuration has no {placeholder}")
        text = text.replace(placeholder, value)
    return f"""
        module(load="imptcp")
        input(type="imptcp" path="{own.work}/input" unlink="on")
        action(type="omfile" file="{own.work}/copy")
        {text}"""


class Shipper:
    def __init__(self, own, secret):
        self.work, self.sent = own.work, 0
        self.configuration = own.save("rsyslog.conf", configuration(own, secret))

    @contextlib.contextmanager
    def running(self):
        """Runs rsyslog, and stops it as its service would."""
        (self.work / "input").unlink(missing_ok=True)
        command = ["rsyslogd", "-n", "-f", self.configuration, "-i", str(self.work / "rsyslog.pid")]
        with open(self.work / "rsyslog.log", "a") as log, processes.started(command, stdout=log, stderr=log) as process:
            eventually("rsyslog listens", (self.work / "input").exists)
            yield
            process.terminate()
            eventually("rsyslog stops", lambda: process.poll() is not None, 90)

    def log(self):
        numbers = range(self.sent, self.sent + MESSAGES)
        self.sent = numbers.stop
        with socket.socket(socket.AF_UNIX) as connection:
            connection.connect(str(self.work / "input"))
            connection.sendall("".join(f'<38>Jan 31 12:00:00 web-2 sshd: "login" {number}\n' for number in numbers).encode())
        copy = self.work / "copy"
        eventually("rsyslog receives the messages", lambda: copy.exists() and copy.read_text().count('"login"') == self.sent)


def stored(own):
    records = map(json.loads, own.run("consume", TOPIC, "--timeout", "60s").replace("\n\n", "\n").splitlines())
    return [int(record["message"].split()[-1]) for record in records if record["program"] == "sshd"]


def need_kafka_module(work):
    probe = work / "omkafka.conf"
    probe.write_text('module(load="omkafka")\naction(type="omfile" file="/dev/null")\n')
    if not shutil.which("rsyslogd") or subprocess.run(["rsyslogd", "-N1", "-f", probe], capture_output=True, timeout=60).returncode:
        raise packages.Missing("rsyslog or its Kafka module is not installed: apt-get install rsyslog-kafka")


def test(folder, cluster, kept, work):
    need_kafka_module(work)
    with Own(cluster, work / folder.name) as own:
        own.start_closed()
        own.run("topic", "create", TOPIC, "--protected")
        own.run("user", "create", "web", "--grant", "append audit/*")
        shipper = Shipper(own, own.json("token", "create", "web/web-2", "--only", f"append {TOPIC}")["secret"])

        def until_all_are_stored():
            eventually(f"all {shipper.sent} messages arrive", lambda: set(stored(own)) == set(range(shipper.sent)), 120)

        def outage():
            for node in "123":
                own.local("kill", node)
            shipper.log()

        def recover():
            own.local("stop")
            own.local("start", "--detach")
            until_all_are_stored()

        with shipper.running():
            shipper.log()
            until_all_are_stored()
            outage()
            recover()
            # Without a majority, the node that is left accepts connections but no records.
            for node in "12":
                own.local("kill", node)
            shipper.log()
            own.local("kill", "3")
            shipper.log()
        with shipper.running():
            shipper.log()
            recover()
        return f"{shipper.sent} messages, none lost, {len(stored(own)) - shipper.sent} duplicates"
