"""Free ports on loopback. The variable PORTS=FIRST-LAST restricts them."""

import os
import random
import socket
import sys
from collections import deque

HOST = "127.0.0.1"
# The distance from a node's client port to its other ports, as `quorate local` assigns them.
PEER_OFFSET = 100
HTTP_OFFSET = 200
# Three nodes, and one that a test may add.
NODES_MAX = 4
# Below the ports that systems assign to outgoing connections.
DEFAULT_RANGE = "20000-32200"
ATTEMPTS = 100
# The ports of the last calls. A test may choose those of several servers before it starts any.
recent: deque[set[int]] = deque(maxlen=8)


def free_ports() -> int:
    """Returns the first of four free client ports, whose peer ports and HTTP ports are also free."""
    first, last = map(int, os.environ.get("PORTS", DEFAULT_RANGE).split("-"))
    for _ in range(ATTEMPTS):
        base = random.randrange(first, last - HTTP_OFFSET - NODES_MAX + 2)
        ports = {base + offset + node for offset in (0, PEER_OFFSET, HTTP_OFFSET) for node in range(NODES_MAX)}
        if ports.isdisjoint(set().union(*recent)) and all(map(is_free, ports)):
            recent.append(ports)
            return base
    sys.exit(f"found no free ports on {HOST} between {first} and {last}; set PORTS to another range")


def is_free(port: int) -> bool:
    try:
        with socket.socket() as listener:
            listener.bind((HOST, port))
    except OSError:
        return False
    return True


def is_listening(port: int) -> bool:
    try:
        with socket.create_connection((HOST, port), timeout=1):
            return True
    except OSError:
        return False
