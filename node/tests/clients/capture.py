"""tshark listens at the ports of a cluster. It finds records and names in what an open one says, and none in what a closed one says."""

import shutil
import socket
import subprocess

import judge
from harness.ports import HOST
from own import Own, eventually

RECORD, TOPIC, USER = "MARKED-RECORD", "marked-topic", "marked-user"


def overhear(cluster):
    """How many packets hold each of the marks, while records are written, a user is created and a node catches up."""
    ports = " or ".join(f"portrange {cluster.ports[0] + above}-{cluster.ports[-1] + above}" for above in (0, 100, 200))
    packets, said = cluster.work / "run.pcap", cluster.work / "tshark.log"
    with open(packets, "wb") as out, open(said, "w") as log:
        tshark = subprocess.Popen(["tshark", "-i", "lo", "-f", f"tcp and host {HOST} and ({ports})", "-w", "-"], stdout=out, stderr=log)

    def hears(word):
        if tshark.poll() is not None:
            raise judge.NotRun(f"tshark cannot capture: {said.read_text().strip()}")
        with socket.create_connection((HOST, cluster.ports[0] + 200)) as connection:
            connection.sendall(b"GET /livez?%s HTTP/1.0\r\n\r\n" % word)
        return word in packets.read_bytes()

    try:
        eventually("the capture begins", lambda: hears(b"first-packet"), 60)
        cluster.run("topic", "create", TOPIC)
        cluster.local("kill", "3")
        cluster.produce(TOPIC, f"{RECORD}\n" * 1000)
        cluster.run("user", "create", USER)
        cluster.local("restart", "3")
        cluster.until_healthy()
        judge.expect(cluster.run("consume", TOPIC).count(RECORD) == 1000, "records are missing")
        eventually("the capture is complete", lambda: hears(b"last-packet"))
    finally:
        tshark.terminate()
        tshark.wait()

    def count(mark):
        command = ["tshark", "-n", "-r", packets, "-Y", f'frame contains "{mark}"']
        return len(subprocess.run(command, capture_output=True, check=True, timeout=120).stdout.splitlines())

    return {mark: count(mark) for mark in (RECORD, TOPIC, USER)}


def test(folder, other, kept, work):
    if not shutil.which("tshark"):
        raise judge.NotRun("tshark is not installed: apt-get install tshark")
    with Own(other, work / "heard") as cluster:
        cluster.start()
        # Users need a level that the cluster reaches only while all nodes are up. The authority comes with it.
        cluster.run("tls", "ca")
        heard = overhear(cluster)
        judge.expect(all(heard.values()), f"the capture of an open cluster lacks something, so the test proves nothing: {heard}")
    with Own(other, work / "unheard") as cluster:
        cluster.start_closed()
        leaked = overhear(cluster)
        judge.expect(not any(leaked.values()), f"packets of a closed cluster with plain text: {leaked}")
    return f"packets of an open cluster: {heard}; of a closed one: none"
