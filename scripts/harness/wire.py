"""Single requests of the Kafka protocol, for behavior that no client exposes."""

import socket
import ssl
import struct
from pathlib import Path

from .checks import expect
from .ports import HOST

FETCH = 1
METADATA = 3
SASL_HANDSHAKE = 17
API_VERSIONS = 18
SASL_AUTHENTICATE = 36
TIMEOUT_SECONDS = 40


def string(text: str) -> bytes:
    return struct.pack(">h", len(text)) + text.encode()


class Wire:
    """A connection. It uses TLS if it has a CA, or if it resumes the session of another connection.

    `certificate` has the paths of a client certificate and of its key.
    """

    def __init__(
        self, port: int, ca: str | Path | None = None, certificate: tuple[str, str] | None = None, resumes: Wire | None = None
    ) -> None:
        self.socket: socket.socket = socket.create_connection((HOST, port), timeout=TIMEOUT_SECONDS)
        if resumes:
            earlier = resumes.socket
            assert isinstance(earlier, ssl.SSLSocket), "only a TLS connection has a session"
            self.socket = earlier.context.wrap_socket(self.socket, server_hostname=HOST, session=earlier.session)
            expect(self.socket.session_reused, "the node does not resume a session")
        elif ca:
            context = ssl.create_default_context(cafile=ca)
            if certificate:
                context.load_cert_chain(*certificate)
            self.socket = context.wrap_socket(self.socket, server_hostname=HOST)
        self.responses = self.socket.makefile("rb")

    def send(self, api: int, version: int, body: bytes = b"") -> None:
        request = struct.pack(">hhi", api, version, 0) + string("wire") + body
        self.socket.sendall(struct.pack(">i", len(request)) + request)

    def receive(self) -> bytes:
        """Returns the next response, which is empty if the node has closed the connection."""
        return self.responses.read(int.from_bytes(self.responses.read(4), "big"))

    def call(self, api: int, version: int, body: bytes = b"") -> bytes:
        self.send(api, version, body)
        return self.receive()

    def is_open(self) -> bool:
        return self._gets_response(API_VERSIONS, 0)

    def is_served(self) -> bool:
        """Returns true if the node responds to a request that may require a login."""
        return self._gets_response(METADATA, 1, struct.pack(">i", 0))

    def _gets_response(self, api: int, version: int, body: bytes = b"") -> bool:
        try:
            return bool(self.call(api, version, body))
        except (ConnectionError, ssl.SSLError):
            return False
