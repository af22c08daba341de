"""A local cluster with an archive, and SeaweedFS as its S3 server. The S3 test and the benchmark share them."""

import json
import os
import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import Any

sys.path.append(str(Path(__file__).resolve().parents[1] / "node/tests/clients"))

import judge  # noqa: E402
from clusters import HOST, Quorate, free_ports  # noqa: E402

STEP_SECONDS = 900
KEY_ID, SECRET = "quorate", "only/for+tests"
Failed = judge.Failed
__all__ = ["HOST", "SECRET", "Cluster", "Failed", "Seaweed", "expect", "free_ports", "run", "until"]


def expect(is_so: bool, otherwise: str) -> None:
    judge.expect(is_so, otherwise)


def until(what: str, is_done: Callable[[], Any], seconds: float = STEP_SECONDS) -> None:
    deadline = time.monotonic() + seconds
    while not is_done():
        expect(time.monotonic() < deadline, f"timed out waiting until {what}")
        time.sleep(0.1)


def run(*command: object, **options: Any) -> str:
    done = subprocess.run([str(word) for word in command], capture_output=True, text=True, timeout=STEP_SECONDS, **options)
    expect(done.returncode == 0, f"{Path(str(command[0])).name} has failed: {done.stderr.strip()}")
    return str(done.stdout)


class Cluster:
    """Three nodes, which stop when the stack is closed. `settings` are keys of [archive]."""

    def __init__(self, programs: Path, work: Path, stack: ExitStack, flags: str = "", **settings: object) -> None:
        work.mkdir()
        self.nodes = Quorate(programs, work)
        self.configure(**settings)
        self.nodes.environment["QUORATE_RETENTION__CHECK_INTERVAL"] = "2s"
        stack.callback(self.nodes.stop)
        self.local(f"start --detach --base-port {self.nodes.ports[0]} {flags}")

    def configure(self, **settings: object) -> None:
        self.nodes.environment |= {f"QUORATE_ARCHIVE__{key.upper()}": str(value) for key, value in settings.items()}

    def text(self, line: str) -> str:
        return str(self.nodes.run(*line.split(), seconds=STEP_SECONDS))

    def call(self, line: str) -> Any:
        return json.loads(self.text(f"{line} --output json"))

    def local(self, line: str) -> str:
        return self.text(f"local {line} --dir {self.nodes.directory}")

    def log_bytes(self, topic: str) -> list[int]:
        return [replica["log_bytes"] or 0 for of in self.call(f"topic describe {topic}")["partitions"] for replica in of["replicas"]]

    def conditions(self) -> dict[str, str]:
        command = [self.nodes.quorate, "cluster", "health", "--output", "json"]
        health = subprocess.run(command, env=self.nodes.environment, capture_output=True, timeout=STEP_SECONDS)
        return {condition["kind"]: condition["message"] for condition in json.loads(health.stdout)["conditions"]}

    def metric(self, name: str) -> float:
        """Returns the sum of a series over all nodes."""
        pages = [run("curl", "-sS", "--noproxy", "*", f"http://{HOST}:{port + 200}/metrics") for port in self.nodes.ports]
        return sum(float(line.split()[-1]) for page in pages for line in page.splitlines() if line.startswith(f"quorate_{name}"))


class Seaweed:
    """SeaweedFS on loopback, without telemetry, with the bucket `logs`. It serves HTTP on `port` and HTTPS on the next one."""

    def __init__(self, program: Path, work: Path, stack: ExitStack) -> None:
        (work / "data").mkdir(parents=True)
        self.program, self.work, self.port = program, work, int(free_ports())
        self.credentials, self.ca = work / "credentials", work / "ca.pem"
        self.credentials.write_text(f"[default]\naws_access_key_id = {KEY_ID}\naws_secret_access_key = {SECRET}\n")
        identity = {"name": "quorate", "credentials": [{"accessKey": KEY_ID, "secretKey": SECRET}], "actions": ["Admin"]}
        (work / "s3.json").write_text(json.dumps({"identities": [identity]}))
        request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2".split()
        run(*request, "-subj", "/CN=ca", "-keyout", "ca.key", "-out", "ca.pem", cwd=work)
        extensions = ["-addext", f"subjectAltName=IP:{HOST}", "-addext", "basicConstraints=CA:FALSE"]
        run(*request, "-subj", "/CN=s3", "-CA", "ca.pem", "-CAkey", "ca.key", "-keyout", "s3.key", "-out", "s3.pem", *extensions, cwd=work)
        self.process: subprocess.Popen[bytes] | None = None
        stack.callback(self.stop)
        self.start()

    def start(self) -> None:
        ports = {"s3.port": 0, "s3.port.https": 1, "s3.port.grpc": 2, "master.port": 100, "master.port.grpc": 101, "volume.port": 102}
        ports |= {"volume.port.grpc": 200, "filer.port": 201, "filer.port.grpc": 202}
        flags = f"-ip={HOST} -ip.bind={HOST} -master.telemetry=false -dir=data -volume.max=200 -master.volumeSizeLimitMB=1024"
        s3 = "-s3 -s3.port.iceberg=0 -s3.config=s3.json -s3.cert.file=s3.pem -s3.key.file=s3.key"
        command = [str(self.program), "server", *flags.split(), *s3.split(), *(f"-{name}={self.port + at}" for name, at in ports.items())]
        with (self.work / "log").open("a") as log:
            self.process = subprocess.Popen(command, cwd=self.work, stdout=log, stderr=log, env={"HOME": str(self.work)})
        until("SeaweedFS has started", lambda: self.request("PUT", "") in (200, 409), 90)
        # After the first write, it creates volumes for a while.
        until("SeaweedFS accepts writes", lambda: all(self.request("PUT", "/ready", "-d", "1") == 200 for _ in range(3)), 90)

    def stop(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()

    def curl(self) -> list[str]:
        signature = ["--aws-sigv4", "aws:amz:us-east-1:s3", "--user", f"{KEY_ID}:{SECRET}", "-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]
        return ["curl", "-s", "--noproxy", "*", *signature]

    def request(self, method: str, path: str, *options: str) -> int:
        command = [*self.curl(), "-m", "10", "-o", os.devnull, "-w", "%{http_code}", "-X", method, *options, f"{self.url()}/logs{path}"]
        return int(subprocess.run(command, capture_output=True, timeout=STEP_SECONDS).stdout)

    def upload(self, directory: Path) -> str:
        """Copies a directory into the bucket, and returns its URL."""
        bucket = f"http://{HOST}:{self.port + 201}.{self.port + 202}/buckets/logs/"
        command = [str(self.program), "filer.copy", "-c", "32", str(directory), bucket]
        subprocess.run(command, stdout=subprocess.DEVNULL, check=True, timeout=4 * STEP_SECONDS)
        return f"s3://logs/{directory.name}"

    def names(self, prefix: str) -> list[str]:
        """Returns the first thousand objects."""
        listing = run(*self.curl(), f"{self.url()}/logs?list-type=2&prefix={prefix.replace('/', '%2F')}")
        return [part.split("</Key>")[0] for part in listing.split("<Key>")[1:]]

    def url(self) -> str:
        return f"http://{HOST}:{self.port}"

    def settings(self) -> dict[str, object]:
        return {"endpoint": f"https://{HOST}:{self.port + 1}", "ca_file": self.ca, "credentials": f"file:{self.credentials}"}
