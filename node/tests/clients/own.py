"""A cluster for one test alone, with a home directory of its own for the saved logins, and a load for it."""

import os
import shutil
import subprocess
import threading
import time

import judge
from clusters import Quorate
from harness import packages
from harness.checks import wait_until


def need(*programs):
    for program in programs:
        if not shutil.which(program):
            raise packages.Missing(f"{program} is not installed: apt-get install {program}")


def eventually(what, holds, seconds=30):
    wait_until(what, holds, seconds, poll_seconds=0.2)


class Own(Quorate):
    """Of the same build as the cluster of the other tests. It is stopped at the end of `with`."""

    def __init__(self, other, work):
        if not isinstance(other, Quorate):
            raise judge.OnlyQuorate("clusters that `quorate` closes")
        work.mkdir()
        super().__init__(other.programs, work)
        self.environment["USER"] = "anna"

    def start_closed(self):
        self.start(is_secure=True)
        self.save("ca.pem", self.run("tls", "ca"))

    def log_in(self):
        """Gives an open cluster its first administrator, as whom all further commands run."""
        socket = f"unix:{self.directory}/node-1/data/admin.sock"
        secret = self.save("anna.secret", self.json("--server", socket, "user", "create", "anna", "--admin")["password"])
        ca = self.save("ca.pem", self.run("tls", "ca"))
        del self.environment["QUORATE_SERVER"]
        self.run("context", "add", "own", self.servers, "--login", "anna", "--ca", ca, "--secret-command", f"cat {secret}")

    def save(self, name, text):
        """The path of a file that only its owner can read. Secrets go there, since everybody sees arguments."""
        with open(os.open(self.work / name, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "w") as file:
            file.write(text)
        return str(self.work / name)

    def certificate(self, name):
        """The paths of a new certificate for 127.0.0.1 that has signed itself, and of its key."""
        paths = str(self.work / f"{name}.pem"), str(self.work / f"{name}.key")
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", f"/CN={name}",
                        "-addext", "subjectAltName=IP:127.0.0.1", "-addext", "basicConstraints=CA:FALSE",
                        "-out", paths[0], "-keyout", paths[1]], check=True, capture_output=True)
        return paths

    def produce(self, topic, text):
        self.run("produce", topic, input=text, seconds=60)


class Load:
    """Appends about 1,000 numbered records a second to a topic of one partition, and follows them. At the end of `with`, each must have
    come once and in order."""

    def __init__(self, cluster, topic, program=None):
        def start(*arguments, **pipes):
            return subprocess.Popen([program or cluster.quorate, *arguments], env=cluster.environment, text=True, **pipes)

        self.topic, self.sent, self.read, self.longest_pause = topic, [], [], 0.0
        self.said = cluster.work / f"load-{topic}.log"
        with open(self.said, "a") as said:
            self.producer = start("produce", topic, stdin=subprocess.PIPE, stdout=said, stderr=said)
            self.consumer = start("consume", topic, "--from", "first", "--follow", stdout=subprocess.PIPE, stderr=said)
        self.ending = threading.Event()
        for task in (self.write, self.follow):
            threading.Thread(target=task, daemon=True).start()

    def write(self):
        try:
            while not self.ending.wait(0.05):
                lines = [f"{len(self.sent) + number}\n" for number in range(50)]
                self.sent += lines
                self.producer.stdin.writelines(lines)
                self.producer.stdin.flush()
            self.producer.stdin.close()
        except BrokenPipeError:
            pass  # The exit code tells.

    def follow(self):
        last = None
        for line in self.consumer.stdout:
            now = time.monotonic()
            self.longest_pause, last = max(self.longest_pause, now - (last or now)), now
            self.read.append(line)

    def goes_on(self):
        sent = len(self.sent)
        eventually(f"records of {self.topic} arrive, see {self.said}", lambda: len(self.read) > sent + 1000)

    def __enter__(self):
        return self

    def __exit__(self, failure, *_):
        self.ending.set()
        try:
            if not failure:
                eventually("the producer ends", lambda: self.producer.poll() is not None, 60)
                judge.expect(self.producer.returncode == 0, f"an append has failed: {self.said.read_text().strip()}")
                eventually(f"all records of {self.topic} arrive", lambda: len(self.read) >= len(self.sent))
                judge.expect(self.read == self.sent, f"the records of {self.topic} have not come once and in order")
        finally:
            for process in (self.producer, self.consumer):
                process.kill()
                process.wait()
