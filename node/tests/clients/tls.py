"""TLS with programs that know nothing of Quorate: openssl, curl, and kcat with its whole script.

The certificates of the nodes are those that the cluster makes by itself. kcat also logs in with one that openssl has made.
"""

import os
import shutil
import subprocess

import judge
import scripts
from clusters import Quorate
from harness import packages

PROGRAM_SECONDS = 20
# Of another authority than the cluster's.
STRANGER = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=stranger",
            "-keyout", "stranger.key", "-out", "stranger.pem"]


def run(command, work):
    """Whether the program succeeds, and all that it prints."""
    try:
        done = subprocess.run(command, cwd=work, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=PROGRAM_SECONDS)
    except subprocess.TimeoutExpired:
        raise judge.Failed(f"{command[0]} has not ended after {PROGRAM_SECONDS} s") from None
    return done.returncode == 0, done.stdout + done.stderr


def expect(is_wanted, what, command, work, says=""):
    succeeds, printed = run(command, work)
    if succeeds != is_wanted or says not in printed:
        raise judge.Failed(f"{what}: {' '.join(command)}: {printed.strip()}")


def check_openssl(address, work):
    host = address.split(":")[0]
    connect = ["openssl", "s_client", "-connect", address, "-brief", "-verify_return_error", "-verify_ip", host]
    trusting = [*connect, "-CAfile", "ca.pem"]
    expect(True, "a client that trusts the cluster is served", trusting, work, "TLSv1.3")
    expect(True, "a client with TLS 1.2 is served", [*trusting, "-tls1_2"], work, "TLSv1.2")
    expect(False, "a client that trusts others goes away", [*connect, "-CAfile", "stranger.pem"], work, "verif")
    expect(False, "another name is refused", [*trusting, "-verify_hostname", "example.com"], work, "mismatch")
    # At its usual level, openssl itself refuses old versions, which proves nothing.
    old = [*trusting, "-tls1_1", "-cipher", "DEFAULT@SECLEVEL=0"]
    expect(False, "TLS 1.1 is refused", old, work, "alert")


def check_http(address, work):
    expect(True, "HTTP inside of TLS", ["curl", "-sSf", "--cacert", "ca.pem", f"https://{address}/livez"], work, "ok")
    expect(True, "HTTP without it", ["curl", "-sSf", f"http://{address}/livez"], work, "ok")
    expect(False, "another authority", ["curl", "-sSf", "--cacert", "stranger.pem", f"https://{address}/livez"], work)


def check_certificate(cluster, work):
    """Whoever shows a certificate of a user has the rights of that user, and no others."""
    user = f"certified-{os.getpid()}"
    topic, settings = f"{user}-topic", work / "kcat-certificate.conf"
    made = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=anybody", "-keyout", "user.key", "-out", "user.pem"]
    expect(True, "a certificate of a user", made, work)
    settings.write_text(f"""security.protocol=ssl
ssl.ca.location={work / "ca.pem"}
ssl.certificate.location={work / "user.pem"}
ssl.key.location={work / "user.key"}
""")
    (work / "one.txt").write_text("one\n")
    kcat = ["kcat", "-F", str(settings), "-b", cluster.servers, "-t", topic]
    cluster.run("topic", "create", topic)
    cluster.run("user", "create", user, "--grant", f"write {topic}")
    cluster.run("token", "create", f"{user}/laptop", "--certificate", str(work / "user.pem"))
    expect(True, "a certificate writes where its user may", [*kcat, "-P", "-l", "one.txt"], work)
    cluster.run("grant", "revoke", user, "write", topic)
    cluster.run("grant", user, "read", topic)
    expect(True, "it reads where its user may", [*kcat, "-C", "-o", "beginning", "-e", "-q"], work, "one")
    expect(False, "it does not write where its user may only read", [*kcat, "-P", "-l", "one.txt"], work, "authoriz")


def test(folder, cluster, kept, work):
    """Returns the version of openssl."""
    for program in ("openssl", "curl", "kcat"):
        if not shutil.which(program):
            raise packages.Missing(f"{program} is not installed: apt-get install {program}")
    if not isinstance(cluster, Quorate):
        raise judge.OnlyQuorate("certificates that the cluster makes by itself, on the same port as connections without them")
    (work / "ca.pem").write_text(cluster.run("tls", "ca"))
    expect(True, "a certificate of nobody", STRANGER, work)
    for address in cluster.servers.split(","):
        check_openssl(address, work)
    check_http(cluster.http_address, work)
    check_certificate(cluster, work)
    settings = work / "kcat-tls.conf"
    settings.write_text(f"security.protocol=ssl\nssl.ca.location={work / 'ca.pem'}\n")
    client = scripts.test(folder.with_name("kcat"), cluster, kept, work, "tls", {"KCAT_CONFIG": str(settings)})
    return f"{run(['openssl', 'version'], work)[1].split()[1]}, kcat {client}"
