"""A browser's EventSource behind a proxy that knows nothing of Quorate."""

import contextlib
import select
import socket
import socketserver
import threading
from concurrent.futures import ThreadPoolExecutor

from browser import BASE_PORT, until
from cluster import Case

PROXY_PORT = BASE_PORT + 52
FOLLOW = """window.places = [];
    window.opened = 0;
    window.source = new EventSource('/v1/topics/orders/records?from=last');
    source.onopen = () => { opened += 1; };
    source.onmessage = ({data}) => { const record = JSON.parse(data); places.push(`${record.partition}@${record.offset}`); }"""


class Proxy(socketserver.ThreadingTCPServer):
    """Passes the bytes of each connection to the first port that accepts it."""

    allow_reuse_address = daemon_threads = True

    def __init__(self, ports):
        super().__init__(("127.0.0.1", PROXY_PORT), None)
        self.ports = ports

    def finish_request(self, client, _):
        for port in self.ports:
            with socket.socket() as node:
                if node.connect_ex(("127.0.0.1", port)) == 0:
                    relay({client: node, node: client})
                    return


def relay(other):
    with contextlib.suppress(ConnectionError):
        while True:
            for source in select.select(list(other), [], [])[0]:
                if not (data := source.recv(65536)):
                    return
                other[source].sendall(data)


class EventSource(Case):
    def test_each_offset_comes_once_while_its_nodes_are_killed(self):
        browser, cluster = self.browser, self.cluster
        cluster.create("orders", 3)
        proxy = self.enterContext(Proxy([node["http_port"] for node in cluster.nodes.values()]))
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        self.addCleanup(proxy.shutdown)
        browser.open(f"http://localhost:{PROXY_PORT}/console/new-topic")
        browser.run(FOLLOW)
        until(lambda: browser.run("return opened"), "the stream opens")
        done = threading.Event()

        def produce():
            while not done.wait(0.05):
                cluster.produce("orders", [f"{key}|value" for key in range(50)])

        def receives(count):
            state = "return {records: places.length, opened, state: source.readyState}"
            until(lambda: browser.run("return places.length") >= count, lambda: f"{count} records: {browser.run(state)}", 60)

        with ThreadPoolExecutor() as pool:
            producer = pool.submit(produce)
            try:
                receives(500)
                for node in [1, 2]:
                    cluster.local("kill", node)
                    until(lambda node=node: browser.run("return opened") > node, "the stream opens at another node")
                    receives(browser.run("return places.length") + 500)
                    cluster.local("restart", node)
                    until(lambda: "The cluster is healthy" in cluster.ask("/console", node=3), "the node is back")
            finally:
                done.set()
            producer.result()
        written = cluster.run("consume", "orders", "--format", r"%p@%o\n").split()
        receives(len(written))
        self.tell(f"{len(written)} records over {browser.run('return opened')} connections")
        received = browser.run("return places")
        for partition in ["0@", "1@", "2@"]:
            self.assertEqual(*([place for place in places if place.startswith(partition)] for places in (received, written)))
