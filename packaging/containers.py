"""Runs the container image without a container engine: unpacked, as its user, on a root that cannot be written, in a network of its own.

Needs root and iproute2. Everything ends with the program, since it runs in namespaces that nobody else is in.
"""

import json
import os
import subprocess
import sys
import tarfile
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

WORK = "CONTAINERS_WORK"
WITHIN = 120.0
Ran = subprocess.CompletedProcess[str]


def sh(command: str) -> None:
    """Runs a command of the system."""
    subprocess.run(["sh", "-ec", command], check=True)


def attempt(*command: str | Path, text: str = "", variables: dict[str, str] | None = None) -> Ran:
    """Runs a program that may fail."""
    environment = {"PATH": os.environ["PATH"]} | (variables or {})
    return subprocess.run(command, input=text, env=environment, capture_output=True, text=True, check=False, timeout=WITHIN)


def said(ran: Ran) -> str:
    """The output of a program that had to succeed."""
    if ran.returncode != 0:
        sys.exit(f"{' '.join(map(str, ran.args))}: {ran.stdout}{ran.stderr}")
    return ran.stdout


def until(run: Callable[[], Ran]) -> str:
    """The output of the first attempt that succeeds."""
    deadline = time.monotonic() + WITHIN
    while (ran := run()).returncode != 0 and time.monotonic() < deadline:
        time.sleep(0.2)
    return said(ran)


def curl(*arguments: str | Path) -> Ran:
    """A request from the host."""
    return attempt("curl", "--disable", "--silent", "--show-error", "--fail-with-body", "--max-time", "60", *arguments)


def enter_namespaces() -> Path:
    """Starts this program again in new namespaces. Returns only there, with a directory for its files."""
    if WORK in os.environ:
        return Path(os.environ[WORK])
    with tempfile.TemporaryDirectory() as work:
        command = ["unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc", sys.executable, *sys.argv]
        code = subprocess.run(command, env=os.environ | {WORK: work}, check=False).returncode
        for log in sorted(Path(work).glob("*.log")) if code else ():
            print(log.name, *log.read_text("utf-8").splitlines()[-15:], sep="\n", file=sys.stderr)
    sys.exit(code)


class Host:
    """The machine on which the containers run. It reaches them by their names."""

    def __init__(self, archive: str) -> None:
        self.work = enter_namespaces()
        self.image = self.work / "image"
        self.container_count = 0
        with tarfile.open(archive) as packed:
            packed.extractall(self.work)
        manifest = json.loads((self.work / "manifest.json").read_bytes())[0]
        self.config = json.loads((self.work / manifest["Config"]).read_bytes())["config"]
        with tarfile.open(self.work / manifest["Layers"][0]) as layer:
            # The default filter would discard owners and modes, which a container engine keeps.
            layer.extractall(self.image, numeric_owner=True, filter="fully_trusted")
        self.names = self.image / "etc/hosts"
        self.names.write_text("127.0.0.1 localhost\n", "utf-8")
        sh(f"mount -t tmpfs tmpfs /run; mount --bind {self.names} /etc/hosts; ip link set lo up")
        sh("ip link add containers type bridge; ip addr add 10.83.1.254/24 dev containers; ip link set containers up")

    def connect(self, names: list[str]) -> str:
        """Makes a network namespace that has these host names, and returns what it is called."""
        self.container_count += 1
        space, address = f"c{self.container_count}", f"10.83.1.{self.container_count}"
        with self.names.open("a", encoding="utf-8") as file:
            print(address, *names, file=file)
        sh(f"ip netns add {space}; ip link add {space} type veth peer name eth0 netns {space}; ip link set {space} master containers up")
        sh(f"ip -n {space} addr add {address}/24 dev eth0; ip -n {space} link set eth0 up; ip -n {space} link set lo up")
        return space

    def volume(self, name: str, place: str) -> Path:
        """A named volume, which begins as the directory of the image at its place."""
        sh(f"cp -a {self.image}{place} {self.work}/{name}.volume")
        return self.work / f"{name}.volume"

    def quorate(self, *arguments: str | Path, text: str = "", variables: dict[str, str] | None = None) -> Ran:
        """Runs the command line outside of the containers."""
        return attempt(self.image / "usr/bin/quorate", *arguments, text=text, variables={"HOME": str(self.work)} | (variables or {}))


class Container:
    """The image with its variables and with its volumes, by where they are mounted."""

    process: subprocess.Popen[bytes]

    def __init__(self, host: Host, names: list[str], variables: dict[str, str], volumes: dict[str, Path]) -> None:
        self.name, self.config, self.log = names[0], host.config, host.work / f"{names[0]}.log"
        root = host.work / self.name
        sh(f"mkdir {root}; mount --bind -o ro {host.image} {root}")
        for place, volume in (volumes | {"/proc": Path("/proc")}).items():
            sh(f"mkdir -p {host.image}{place}; mount --bind {volume} {root}{place}")
        environment = [*self.config["Env"], *(f"{name}={value}" for name, value in variables.items())]
        user = f"--userspec={self.config['User']}"
        self.inside = ["ip", "netns", "exec", host.connect(names), "env", "-i", *environment, "/usr/sbin/chroot", user, str(root)]

    def publish(self, port: str) -> None:
        """Forwards a port of the host, written as `127.0.0.1:7102:7101`."""
        address, published, target = port.split(":")
        forward = ["socat", f"TCP-LISTEN:{published},bind={address},fork,reuseaddr", f"TCP:{self.name}:{target}"]
        subprocess.Popen(forward, stderr=subprocess.DEVNULL)

    def start(self, *arguments: str) -> None:
        """Starts the program of the image."""
        with self.log.open("ab") as log:
            self.process = subprocess.Popen([*self.inside, *self.config["Entrypoint"], *arguments], stdout=log, stderr=log)

    def stop(self) -> None:
        """Asks the program to stop, which it must do cleanly."""
        self.process.terminate()
        if self.process.wait(WITHIN) != 0:
            sys.exit(f"{self.name} has ended with exit code {self.process.returncode}")

    def run(self, *command: str, text: str = "") -> Ran:
        """Runs a further program in it."""
        return attempt(*self.inside, *command, text=text)

    def health(self) -> Ran:
        """Runs the health check of the image."""
        return self.run(*self.config["Healthcheck"]["Test"][1:])
