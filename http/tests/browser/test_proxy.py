"""The console behind a reverse proxy that serves it below a path, and nothing outside of that path."""

import socketserver
import threading
from socket import create_connection

from browser import BASE_PORT, until
from cluster import Case
from test_event_source import relay

PROXY_PORT = BASE_PORT + 53
PREFIX = "/log"


class Proxy(socketserver.ThreadingTCPServer):
    """Forwards one request per connection, with the node's address as its Host."""

    allow_reuse_address = daemon_threads = True

    def __init__(self, port):
        super().__init__(("127.0.0.1", PROXY_PORT), None)
        self.port, self.outside = port, []

    def finish_request(self, client, _):
        with client.makefile("rb", buffering=0) as stream:
            head = [line.decode() for line in iter(lambda: stream.readline().rstrip(), b"")]
        if not head:
            return
        method, path, version = head[0].split()
        if not path.startswith(f"{PREFIX}/"):
            self.outside.append(path)
            return
        lines = [f"{method} {path.removeprefix(PREFIX)} {version}", f"Host: 127.0.0.1:{self.port}"]
        lines += [f"X-Forwarded-Prefix: {PREFIX}", f"X-Forwarded-Host: localhost:{PROXY_PORT}", "X-Forwarded-Proto: http"]
        lines += [line.replace("Connection: keep-alive", "Connection: close") for line in head[1:] if not line.startswith("Host:")]
        with create_connection(("127.0.0.1", self.port)) as node:
            node.sendall("\r\n".join([*lines, "", ""]).encode())
            relay({client: node, node: client})


class BelowAPath(Case):
    def test_pages_forms_and_scripts_stay_below_it(self):
        browser, cluster = self.browser, self.cluster
        proxy = self.enterContext(Proxy(cluster.nodes[1]["http_port"]))
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        self.addCleanup(proxy.shutdown)
        browser.open(f"http://localhost:{PROXY_PORT}{PREFIX}/")
        browser.go("Topics")
        browser.go("Create a topic")
        browser.go("Create", name="orders")
        browser.open(f"http://localhost:{PROXY_PORT}{PREFIX}/console/topics/orders")
        browser.press("Follow")
        until(lambda: cluster.ask("/v1/topics/orders/records", b'{"to":"/console"}') and browser.text("#records"), "it follows")
        browser.press("Stop following")
        browser.press('{"to":"/console"}')
        browser.says('"to": "/console"', "#records pre")
        browser.open(browser.run("return document.querySelector('#records a').href"))
        browser.press("Copy")
        browser.says("Copied")
        self.assertEqual(proxy.outside + browser.errors(), [])
