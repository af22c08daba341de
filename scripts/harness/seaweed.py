"""SeaweedFS as an S3 server, for the tests and benchmarks of the archive."""

import json
import os
import subprocess
from contextlib import ExitStack
from pathlib import Path

from .checks import STEP_SECONDS, wait_until
from .ports import HOST, free_ports
from .processes import output_of

KEY_ID = "quorate"
SECRET = "only/for+tests"


class Seaweed:
    """SeaweedFS on loopback, without telemetry, with the bucket `logs`. It serves HTTP on `port` and HTTPS on the next one."""

    def __init__(self, program: Path, work: Path, stack: ExitStack) -> None:
        (work / "data").mkdir(parents=True)
        self.program = program
        self.work = work
        self.port = free_ports()
        self.credentials = work / "credentials"
        self.ca = work / "ca.pem"
        self.credentials.write_text(f"[default]\naws_access_key_id = {KEY_ID}\naws_secret_access_key = {SECRET}\n")
        identity = {"name": "quorate", "credentials": [{"accessKey": KEY_ID, "secretKey": SECRET}], "actions": ["Admin"]}
        (work / "s3.json").write_text(json.dumps({"identities": [identity]}))
        request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2".split()
        output_of(*request, "-subj", "/CN=ca", "-keyout", "ca.key", "-out", "ca.pem", cwd=work)
        extensions = ["-addext", f"subjectAltName=IP:{HOST}", "-addext", "basicConstraints=CA:FALSE"]
        issuer = ["-CA", "ca.pem", "-CAkey", "ca.key"]
        output_of(*request, "-subj", "/CN=s3", *issuer, "-keyout", "s3.key", "-out", "s3.pem", *extensions, cwd=work)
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
        wait_until("SeaweedFS has started", lambda: self.request("PUT", "") in (200, 409), 90)
        # After the first write, it creates volumes for a while.
        wait_until("SeaweedFS accepts writes", lambda: all(self.request("PUT", "/ready", "-d", "1") == 200 for _ in range(3)), 90)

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
        listing = output_of(*self.curl(), f"{self.url()}/logs?list-type=2&prefix={prefix.replace('/', '%2F')}")
        return [part.split("</Key>")[0] for part in listing.split("<Key>")[1:]]

    def url(self) -> str:
        return f"http://{HOST}:{self.port}"

    def settings(self) -> dict[str, object]:
        return {"endpoint": f"https://{HOST}:{self.port + 1}", "ca_file": self.ca, "credentials": f"file:{self.credentials}"}
