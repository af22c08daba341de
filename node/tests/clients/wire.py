"""Single requests of Kafka's protocol, for what no client does by itself."""

import socket
import ssl
import struct

import judge
from clusters import HOST

FETCH, METADATA, SASL_HANDSHAKE, API_VERSIONS, SASL_AUTHENTICATE = 1, 3, 17, 18, 36


def string(text):
    return struct.pack(">h", len(text)) + text.encode()


class Wire:
    """A connection; with TLS if there is an authority, or another connection whose session it resumes."""

    def __init__(self, port, ca=None, certificate=None, resumes=None):
        self.socket = socket.create_connection((HOST, port), timeout=40)
        if resumes:
            self.socket = resumes.socket.context.wrap_socket(self.socket, server_hostname=HOST, session=resumes.socket.session)
            judge.expect(self.socket.session_reused, "the node does not resume a session")
        elif ca:
            context = ssl.create_default_context(cafile=ca)
            if certificate:
                context.load_cert_chain(*certificate)
            self.socket = context.wrap_socket(self.socket, server_hostname=HOST)
        self.answers = self.socket.makefile("rb")

    def send(self, api, version, body=b""):
        request = struct.pack(">hhi", api, version, 0) + string("wire") + body
        self.socket.sendall(struct.pack(">i", len(request)) + request)

    def receive(self):
        """Empty if the node has closed the connection."""
        return self.answers.read(int.from_bytes(self.answers.read(4), "big"))

    def call(self, *request):
        self.send(*request)
        return self.receive()

    def is_answered(self, *request):
        try:
            return bool(self.call(*request))
        except (ConnectionError, ssl.SSLError):
            return False

    def is_open(self):
        return self.is_answered(API_VERSIONS, 0)

    def is_served(self):
        return self.is_answered(METADATA, 1, struct.pack(">i", 0))
