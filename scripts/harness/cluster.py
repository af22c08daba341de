"""A cluster of real processes on this machine, managed with `quorate local`."""

import json
import sys
from pathlib import Path
from typing import Any, Self

from .checks import Failed
from .cli import Cli
from .ports import HOST, HTTP_OFFSET, free_ports
from .processes import output_of

NODE_COUNT = 3
COMMAND_SECONDS = 90


class LocalCluster(Cli):
    """Nodes of the build in `programs`, numbered from 1, with their data below `work`. They run from `start` until the end of `with`.

    The nodes inherit `environment`, so QUORATE_* variables that are added before a start configure them. `client` is the `quorate` for
    all commands except `quorate local`, so that builds can be compared with one client.
    """

    def __init__(
        self, programs: Path, work: Path, base_port: int | None = None, seconds: float = COMMAND_SECONDS, client: Path | None = None
    ) -> None:
        if not (programs / "quorate-node").exists():
            sys.exit(f"there is no quorate-node in {programs}: run make programs")
        super().__init__(client or programs / "quorate", work, seconds)
        self.programs = programs
        self.directory = work / "cluster"
        base_port = base_port or free_ports()
        self.ports = range(base_port, base_port + NODE_COUNT)
        self.servers = ",".join(f"{HOST}:{port}" for port in self.ports)
        self.http_address = f"{HOST}:{self.http_port()}"
        self.environment |= {"QUORATE_SERVER": self.servers, "QUORATE_NODE_BIN": str(programs / "quorate-node")}

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def local(self, *arguments: object, **variables: str) -> str:
        """Runs a subcommand of `quorate local`. The variables apply only to it, and to the nodes that it starts."""
        command = [self.programs / "quorate", "local", *arguments, "--dir", self.directory, *self.flags]
        return output_of(*command, name=f"quorate local {arguments[0]}", seconds=self.seconds, env=self.environment | variables)

    def start(self, *flags: object, is_secure: bool = False) -> None:
        """Starts the nodes with further flags of `quorate local start`. A secure cluster has TLS, and requires authentication."""
        if is_secure:
            # The start saves the login in a context, which this variable would override.
            del self.environment["QUORATE_SERVER"]
            flags = (*flags, "--secure")
        self.local("start", "--detach", "--base-port", self.ports[0], *flags)

    def stop(self) -> None:
        """Stops the nodes, if any run. It only reports a failure, because an exception would hide the one that ended a test."""
        try:
            self.local("stop")
        except Failed as failed:
            # After a failed start, `quorate local` has already stopped the nodes.
            if "no local cluster" not in str(failed):
                print(f"nodes may still run in {self.directory}: {failed}", file=sys.stderr)

    def kill(self, node: int | str) -> None:
        self.local("kill", node)

    def restart(self, node: int | str, **variables: str) -> None:
        """Restarts a node, or `all`. The variables apply until its next restart."""
        self.local("restart", node, **variables)

    def until_healthy(self) -> None:
        self.run("cluster", "health", "--watch", "--exit-when-healthy", "--timeout", "60s")

    def http_port(self, node: int = 1) -> int:
        return self.ports[0] + HTTP_OFFSET + node - 1

    def pids(self) -> list[int]:
        return [node["pid"] for node in json.loads(self.local("status", "--output", "json"))["nodes"]]

    def saved_nodes(self) -> dict[int, Any]:
        """Returns the state that `quorate local` has saved, by node. Unlike `pids`, it starts no process, so it disturbs no measurement."""
        return dict(enumerate(json.loads((self.directory / "cluster.json").read_text())["nodes"], 1))
