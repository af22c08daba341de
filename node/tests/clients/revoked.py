"""Connections that wait while their login or their right goes away."""

import struct
import time

import judge
from harness.wire import FETCH, Wire, string
from own import Own, eventually, need


def test_certificate(folder, other, kept, work):
    """A client that has only shaken hands must not stay until another certificate gets the name of its own."""
    need("openssl")
    with Own(other, work / folder.name) as cluster:
        cluster.start_closed()
        lost = cluster.certificate("lost")
        cluster.run("token", "create", "anna/laptop", "--certificate", lost[0])
        wire = Wire(cluster.ports[0], cluster.work / "ca.pem", lost)
        judge.expect(wire.is_open(), "the node does not tell its versions")
        resumed = Wire(cluster.ports[0], resumes=wire)
        judge.expect(resumed.is_served(), "a resumed session has lost its login")
        cluster.run("token", "revoke", "anna/laptop")
        began = time.monotonic()
        cluster.run("token", "create", "anna/laptop", "--certificate", cluster.certificate("next")[0])
        eventually("the connection of a revoked certificate ends", lambda: not wire.is_open(), 3)
        judge.expect(not Wire(cluster.ports[0], resumes=resumed).is_served(), "a resumed session has the login of a revoked certificate")
        return f"disconnected after {time.monotonic() - began:.1f} s"


def test_fetch(folder, other, kept, work):
    """A fetch without a login gets no record that comes after `security require`."""
    def fetch(offset):
        limits = struct.pack(">iiiibi", -1, 30_000, 1, 1 << 20, 0, 1)
        return FETCH, 4, limits + string("orders") + struct.pack(">iiqi", 1, 0, offset, 1 << 20)

    with Own(other, work / folder.name) as cluster:
        cluster.start("--nodes", 1)
        cluster.servers = cluster.environment["QUORATE_SERVER"] = cluster.servers.split(",")[0]
        cluster.log_in()
        cluster.run("topic", "create", "orders", "--partitions", "1", "--replication-factor", "1")
        cluster.produce("orders", "public\n")
        wire = Wire(cluster.ports[0])
        judge.expect(b"public" in wire.call(*fetch(0)), "an open cluster does not answer the fetch")
        wire.send(*fetch(1))
        cluster.run("security", "require")
        cluster.produce("orders", "private\n")
        judge.expect(b"private" not in wire.receive(), "a client without a login has read a record of the closed cluster")
        return "no record"
