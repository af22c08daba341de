"""kcat logs in with each mechanism, writes and reads, and is refused with a wrong password."""

import json
import os

import judge
from clusters import Quorate
from harness import packages, processes

MECHANISMS = ["SCRAM-SHA-256", "SCRAM-SHA-512", "PLAIN"]
SECONDS = 30


class Kcat:
    """kcat with the login of a user. The password is in a file, since everybody sees arguments."""

    def __init__(self, cluster, work, mechanism, user, password):
        self.servers = cluster.servers
        self.work = work
        self.settings = work / f"kcat-{mechanism}.conf"
        lines = {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanisms": mechanism, "sasl.username": user, "sasl.password": password}
        with open(os.open(self.settings, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "w") as settings:
            settings.writelines(f"{name}={value}\n" for name, value in lines.items())

    def run(self, *arguments):
        """The exit code and what kcat printed."""
        printed = self.work / "kcat-logins.out"
        with open(printed, "w") as out:
            command = ["kcat", "-F", str(self.settings), "-b", self.servers, *arguments]
            code = processes.run(command, SECONDS, stdout=out, stderr=out)
        return code, printed.read_text(errors="replace")


def test(folder, cluster, kept, work):
    packages.prepare(folder.with_name("kcat"), kept)
    if not isinstance(cluster, Quorate):
        raise judge.OnlyQuorate("users and tokens that `quorate` gives out")
    user = f"kcat-{os.getpid()}"
    topic = f"{user}-logins"
    cluster.run("topic", "create", topic)
    password = json.loads(cluster.run("user", "create", user, "--grant", f"write {topic}", "--output", "json"))["password"]
    token = json.loads(cluster.run("token", "create", f"{user}/ci", "--output", "json"))["secret"]
    records = work / "kcat-logins.in"
    for mechanism in MECHANISMS:
        for name, secret in {user: password, f"{user}/ci": token}.items():
            client = Kcat(cluster, work, mechanism, name, secret)
            records.write_text(f"{mechanism} {name}\n")
            code, printed = client.run("-P", "-t", topic, "-l", str(records))
            judge.expect(code == 0, f"{name} cannot write with {mechanism}: {printed.strip()}")
            code, printed = client.run("-C", "-t", topic, "-o", "beginning", "-e", "-q")
            judge.expect(f"{mechanism} {name}" in printed.splitlines(), f"{name} cannot read with {mechanism}: {printed.strip()}")
        # Another name each time: after some wrong secrets, a name has to wait.
        _, printed = Kcat(cluster, work, mechanism, f"{user}/{mechanism}", "wrong").run("-L", "-m", "5")
        judge.expect("invalid user name or secret" in printed, f"a wrong password with {mechanism} is reported as: {printed.strip()}")
    return ", ".join(MECHANISMS)
