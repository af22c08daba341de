#!/usr/bin/env python3
"""Runs the nodes of compose.yaml. Records go from the host to the containers and back, also after a node was killed.

    packaging/compose_check.py IMAGE_ARCHIVE
"""

import sys
from pathlib import Path
from typing import Any

import yaml

from containers import Container, Host, curl, said, until


def start(host: Host, name: str, service: dict[str, Any]) -> Container:
    """Starts a node as its service says."""
    volumes = {place: host.volume(volume, place) for volume, place in (text.split(":") for text in service["volumes"])}
    node = Container(host, [name], service["environment"], volumes)
    for port in service["ports"]:
        node.publish(port)
    node.start()
    return node


def main() -> None:
    """Runs the check."""
    host = Host(sys.argv[1])
    services = yaml.safe_load(Path(__file__).with_name("compose.yaml").read_text("utf-8"))["services"]
    nodes = {name: start(host, name, service) for name, service in services.items() if "profiles" not in service}
    client = Container(host, ["client"], {"QUORATE_SERVER": "n1:7101"}, {})
    for node in nodes.values():
        until(node.health)
    until(lambda: host.quorate("cluster", "health"))
    # A real host does not know the names of containers.
    assert "localhost:7102" in said(host.quorate("node", "list"))
    said(host.quorate("topic", "create", "orders", "--partitions", "6"))
    sent: list[str] = []

    def exchange(when: str) -> None:
        sent.extend(f"from {who} {when}" for who in ("the host", "a container", "curl"))
        said(host.quorate("produce", "orders", text=sent[-3]))
        said(client.run("quorate", "produce", "orders", text=sent[-2]))
        said(curl("-d", sent[-1], "localhost:7303/v1/topics/orders/records"))
        for read in (host.quorate("consume", "orders"), client.run("quorate", "consume", "orders")):
            assert sorted(said(read).splitlines()) == sorted(sent), read

    exchange("before")
    nodes["n2"].process.kill()
    exchange("after")
    print(f"{len(nodes)} nodes served the host and the containers, also after n2 was killed")


if __name__ == "__main__":
    main()
