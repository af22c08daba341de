"""A proxy that makes a local S3 server behave like a distant and busy one."""

import fcntl
import itertools
import os
import re
import socket
import threading
import time
from contextlib import suppress

from harness.ports import HOST, free_ports
from harness.seaweed import Seaweed

LATENCY_SECONDS = 0.03
REJECTED_ONCE_IN = 100
BUFFER_BYTES = 1 << 20
ERROR = b"<Error><Code>SlowDown</Code><Message>Reduce the request rate.</Message></Error>"
SLOW_DOWN = b"HTTP/1.1 503 Slow Down\r\nContent-Length: %d\r\n\r\n%s" % (len(ERROR), ERROR)


class DistantStore:
    """Delays each request. While `is_busy`, it answers some with SlowDown."""

    def __init__(self, store: Seaweed) -> None:
        self.port, self.target, self.requests, self.is_busy = free_ports(), store.port, 0, True
        self.url = f"http://{HOST}:{self.port}"
        self.settings, self.direct = (store.settings() | {"endpoint": url} for url in (self.url, store.url()))
        threading.Thread(target=self.accept, args=[socket.create_server((HOST, self.port), backlog=1024)], daemon=True).start()

    def accept(self, listener: socket.socket) -> None:
        while True:
            threading.Thread(target=self.serve, args=[listener.accept()[0]], daemon=True).start()

    def serve(self, client: socket.socket) -> None:
        with client, suppress(OSError), socket.create_connection((HOST, self.target)) as server, client.makefile("rb") as requests:
            for side in (client, server):
                side.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            threading.Thread(target=forward, args=[server.dup(), client.dup()], daemon=True).start()
            while lines := list(itertools.takewhile(lambda line: line != b"\r\n", requests)):
                head = b"".join(lines)
                length = re.search(rb"(?i)\ncontent-length: *(\d+)", head)
                body = requests.read(int(length[1]) if length else 0)
                time.sleep(LATENCY_SECONDS)
                self.requests += 1
                if self.is_busy and self.requests % REJECTED_ONCE_IN == 0:
                    client.sendall(SLOW_DOWN)
                else:
                    server.sendall(head + b"\r\n" + body)
            server.shutdown(socket.SHUT_RDWR)


def forward(source: socket.socket, target: socket.socket) -> None:
    """Moves the bytes without copying them, because the proxy shares the CPUs with what is measured."""
    output, entry = os.pipe()
    with source, target, open(output, "rb"), open(entry, "wb"), suppress(OSError):
        with suppress(PermissionError):
            fcntl.fcntl(entry, fcntl.F_SETPIPE_SZ, BUFFER_BYTES)
        while size := os.splice(source.fileno(), entry, BUFFER_BYTES):
            while size:
                size -= os.splice(output, target.fileno(), size)
        target.shutdown(socket.SHUT_RDWR)
