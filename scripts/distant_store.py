"""A proxy that makes a local S3 server behave like a distant and busy one."""

import asyncio
import re
import threading
from contextlib import closing, suppress

from archive_tools import HOST, Seaweed, free_ports

LATENCY_SECONDS = 0.03
REJECTED_ONCE_IN = 100
BUFFER_BYTES = 1 << 20
ERROR = b"<Error><Code>SlowDown</Code><Message>Reduce the request rate.</Message></Error>"
SLOW_DOWN = b"HTTP/1.1 503 Slow Down\r\nContent-Length: %d\r\n\r\n%s" % (len(ERROR), ERROR)


class DistantStore:
    """Delays each request. While `is_busy`, it answers some with SlowDown."""

    def __init__(self, store: Seaweed) -> None:
        self.port, self.target, self.requests, self.is_busy = int(free_ports()), store.port, 0, True
        self.url = f"http://{HOST}:{self.port}"
        self.settings, self.direct = (store.settings() | {"endpoint": url} for url in (self.url, store.url()))
        listening = threading.Event()
        threading.Thread(target=asyncio.run, args=[self.listen(listening)], daemon=True).start()
        listening.wait(10)

    async def listen(self, listening: threading.Event) -> None:
        server = await asyncio.start_server(self.serve, HOST, self.port, limit=BUFFER_BYTES, backlog=1024)
        listening.set()
        await server.serve_forever()

    async def serve(self, requests: asyncio.StreamReader, client: asyncio.StreamWriter) -> None:
        responses, server = await asyncio.open_connection(HOST, self.target, limit=BUFFER_BYTES)

        async def forward_requests() -> None:
            with closing(server), suppress(OSError, EOFError):
                while head := await requests.readuntil(b"\r\n\r\n"):
                    length = re.search(rb"(?i)\ncontent-length: *(\d+)", head)
                    body = await requests.readexactly(int(length[1]) if length else 0)
                    await asyncio.sleep(LATENCY_SECONDS)
                    self.requests += 1
                    if self.is_busy and self.requests % REJECTED_ONCE_IN == 0:
                        client.write(SLOW_DOWN)
                    else:
                        server.write(head + body)

        async def forward_responses() -> None:
            with closing(client), suppress(OSError):
                while data := await responses.read(BUFFER_BYTES):
                    client.write(data)
                    await client.drain()

        await asyncio.gather(forward_requests(), forward_responses())
