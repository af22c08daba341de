"""openssl, curl and kcat at a cluster that `quorate local start --secure` has started."""

import base64
import hashlib
import hmac
import os
import re
import socket
import ssl
import struct
import subprocess
import time

import judge
import tls
from harness.ports import HOST
from harness.wire import SASL_AUTHENTICATE, SASL_HANDSHAKE, Wire, string
from logins import MECHANISMS
from own import Load, Own, eventually, need


def curl(cluster, status, path, *options, scheme="https", node=0):
    url = f"{scheme}://{HOST}:{cluster.ports[node] + 200}{path}"
    command = ["curl", "-sS", "--cacert", "ca.pem", "-w", " status %{http_code}", *options, url]
    eventually(f"{' '.join(command)} answers {status}", lambda: tls.run(command, cluster.work)[1].endswith(f"status {status}"), 2)


def kcat(cluster, mechanism, name, secret):
    settings = {"security.protocol": "SASL_SSL", "ssl.ca.location": "ca.pem", "sasl.mechanisms": mechanism, "sasl.username": name,
                "sasl.password": secret}
    return ["kcat", "-b", cluster.servers, "-F", cluster.save("kcat.conf", "".join(f"{key}={value}\n" for key, value in settings.items()))]


def check_peer_port(cluster):
    connect = ["openssl", "s_client", "-connect", f"{HOST}:{cluster.ports[0] + 100}", "-quiet"]
    tls.expect(False, "the peer port wants a key", connect, cluster.work, "alert")
    said = subprocess.run([*connect, "-cert", "stranger.pem", "-key", "stranger.key"], cwd=cluster.work, input=b"QRTP".ljust(64),
                          capture_output=True, timeout=tls.PROGRAM_SECONDS).stdout
    judge.expect(not said, f"the peer port has answered a stranger: {said}")


def check_kcat(cluster, secret):
    work = cluster.work
    for mechanism in MECHANISMS:
        client, write = kcat(cluster, mechanism, "bob/ci", secret), ["-P", "-l", cluster.save("record", f"{mechanism}\n")]
        listed = tls.run([*client, "-L"], work)[1]
        judge.expect('"orders"' in listed and "salaries" not in listed, f"{mechanism} lists: {listed}")
        tls.expect(True, "writing", [*client, "-t", "orders", *write], work)
        tls.expect(True, "reading", [*client, "-t", "orders", "-C", "-e", "-q"], work, mechanism)
        tls.expect(False, "a missing right", [*client, "-t", "prices", *write], work, "Topic authorization failed")
        tls.expect(False, "a topic of others", [*client, "-t", "salaries", "-C", "-e"], work, "Unknown topic")
        wrong = kcat(cluster, mechanism, "bob/ci", "wrong")
        tls.expect(False, "a wrong secret", [*wrong, "-L", "-m", "2"], work, "invalid user name or secret")
    tls.expect(False, "no login", ["kcat", "-b", cluster.servers, "-L", "-m", "2"], work)


def check_nothing_connects(cluster, secret):
    """Only administrators can have a node connect to an address."""
    with socket.create_server((HOST, cluster.ports[-1] + 1)) as listener:
        command = [cluster.quorate, "node", "add", f"{HOST}:{listener.getsockname()[1]}"]
        done = subprocess.run(command, env=cluster.environment | {"QUORATE_TOKEN": f"bob/ci:{secret}"}, capture_output=True, text=True, timeout=60)
        judge.expect(done.returncode == 1 and "admin" in done.stderr, f"node add without the right: {done.stderr}")
        listener.settimeout(0.5)
        try:
            listener.accept()
        except TimeoutError:
            return
        raise judge.Failed("a node has connected for a user who is no administrator")


def test(folder, other, kept, work):
    need("openssl", "curl", "kcat")
    with Own(other, work / folder.name) as cluster:
        cluster.start_closed()
        peers = cluster.json("security", "status")["between_nodes"]
        judge.expect(peers == "sealed", f"after the start, the peer ports are {peers}")
        cluster.certificate("stranger")
        tls.check_openssl(f"{HOST}:{cluster.ports[0]}", cluster.work)
        check_peer_port(cluster)
        for topic in ("orders", "prices", "salaries"):
            cluster.run("topic", "create", topic)
        cluster.run("user", "create", "bob", "--grant", "write orders", "--grant", "read prices")
        secret = cluster.json("token", "create", "bob/ci")["secret"]
        check_kcat(cluster, secret)
        check_nothing_connects(cluster, secret)
        # /metrics needs no login from this machine; node/tests/access/metrics.rs asks from another one.
        login = ["--config", cluster.save("curl.conf", f'user = "bob/ci:{secret}"\n')]
        curl(cluster, 200, "/livez")
        curl(cluster, 401, "/v1/topics")
        curl(cluster, 401, "/v1/topics", scheme="http")
        curl(cluster, 200, "/v1/topics", *login)
        curl(cluster, 200, "/v1/session", *login, "-X", "POST", "--cookie-jar", "cookies")
        curl(cluster, 200, "/v1/topics", "--cookie", "cookies", node=1)
        cluster.run("token", "revoke", "bob/ci")
        curl(cluster, 401, "/v1/topics", *login)
        curl(cluster, 401, "/v1/topics", "--cookie", "cookies", node=1)
        return f"openssl, curl, kcat with {', '.join(MECHANISMS)}"


def salt_of(cluster, name, bits):
    """The salt and the iterations that everybody is told for a name."""
    wire, first = Wire(cluster.ports[0]), f"n,,n={name},r={'x' * 24}".encode()
    wire.call(SASL_HANDSHAKE, 1, string(f"SCRAM-SHA-{bits}"))
    found = re.search(rb",s=([^,]+),i=(\d+)", wire.call(SASL_AUTHENTICATE, 0, struct.pack(">i", len(first)) + first))
    return base64.b64decode(found[1]), int(found[2])


def test_passwords(folder, other, kept, work):
    """Neither sessions nor the salts of unknown names follow from a password alone. If they did, they would tell whether a guess is right,
    without the delay after wrong passwords."""
    def verifier(bits):
        (salt, iterations), digest = salt_of(cluster, "anna", bits), f"sha{bits}"
        salted = hashlib.pbkdf2_hmac(digest, (cluster.work / "anna.secret").read_bytes(), salt, iterations)
        return salt, hashlib.new(digest, hmac.digest(salted, b"Client Key", digest)).digest(), hmac.digest(salted, b"Server Key", digest)

    def encode(data):
        return base64.urlsafe_b64encode(data).decode().rstrip("=")

    need("curl")
    with Own(other, work / folder.name) as cluster:
        cluster.start()
        cluster.log_in()
        cluster.run("security", "require")
        short, long = verifier(256), verifier(512)
        key, said = hashlib.sha256(b"".join([b"Quorate session 1", *short, *long])).digest(), f"{encode(b'anna')}.{int(time.time()) + 600}"
        cookie = f"quorate={said}.{encode(hmac.digest(key, said.encode(), 'sha256'))}"
        follows = {
            "a session": "401" not in tls.run(["curl", "-sSf", "--cookie", cookie, f"http://{cluster.http_address}/v1/topics"], cluster.work)[1],
            "the salt of an unknown name": hmac.digest(short[2], b"salt nobody", "sha256").startswith(salt_of(cluster, "nobody", 256)[0]),
        }
        judge.expect(not any(follows.values()), f"follows from the password: {follows}")
        return "sessions and salts tell nothing of them"


def test_new_certificate(folder, other, kept, work):
    """Other files are taken up under load, within the minute after which nodes look, and no connection breaks."""
    need("openssl")
    with Own(other, work / folder.name) as cluster:
        files, renewed = cluster.certificate("first"), cluster.certificate("second")
        first, second = ((cluster.work / f"{name}.pem").read_text() for name in ("first", "second"))
        ca = cluster.save("ca.pem", first + second)
        plain = cluster.environment
        cluster.environment = plain | {"QUORATE_TLS__CERT": files[0], "QUORATE_TLS__KEY": files[1]}
        cluster.start()
        cluster.environment = plain
        del plain["QUORATE_SERVER"]
        cluster.run("context", "add", "own", cluster.servers, "--ca", ca)
        cluster.run("topic", "create", "orders", "--partitions", "1")
        wires = [Wire(port, ca) for port in cluster.ports]

        def all_show(certificate):
            judge.expect(all(wire.is_open() for wire in wires), "a connection has broken")
            return all(ssl.get_server_certificate((HOST, port)) == certificate for port in cluster.ports)

        with Load(cluster, "orders") as load:
            judge.expect(all_show(first), "the nodes do not show the certificate of the files")
            for new, old in zip(renewed, files):
                os.replace(new, old)
            eventually("the nodes show the new certificate", lambda: all_show(second), 90)
            load.goes_on()
            judge.expect(all_show(second), "the nodes have gone back to the former certificate")
        return f"{len(load.sent)} records meanwhile"
