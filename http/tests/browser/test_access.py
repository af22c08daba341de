"""Sessions, rights, and pages of other origins."""

import http.server
import json
import threading

from browser import BASE_PORT, FOREIGN_NAME, until
from cluster import Case

FOREIGN_PORT = BASE_PORT + 51
POST = "return fetch(arguments[0], {method: 'POST', body: new URLSearchParams(arguments[1])}).then(answer => answer.status)"
SUBMIT = """const form = Object.assign(document.createElement('form'), {method: 'post', action: arguments[0]});
    for (const [name, value] of Object.entries(arguments[1])) form.append(Object.assign(document.createElement('input'), {name, value}));
    document.body.append(form);
    form.submit()"""
# Whether each way of reading works.
READ = """const opens = (source) => new Promise(tell => { source.onopen = () => tell(true); source.onerror = () => tell(false); });
    return Promise.all([fetch(arguments[0]).then(answer => answer.ok, () => false),
        opens(new EventSource(arguments[0])), opens(new WebSocket(arguments[0].replace('http', 'ws')))])"""
SEEN = "return document.querySelector('[name=confirm_seen]').value"


class ForeignPage(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.send_header("Content-Type", "text/html")
        # With this policy, its forms have the origin `null`.
        if self.path == "/hidden":
            self.send_header("Referrer-Policy", "no-referrer")
        self.end_headers()
        self.wfile.write(b"<!doctype html><body>another origin")

    def log_message(self, *_):
        pass


class OtherOrigins(Case):
    def test_they_can_neither_write_nor_read(self):
        browser, cluster = self.browser, self.cluster
        server = self.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", FOREIGN_PORT), ForeignPage))
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.shutdown)
        cluster.create("orders")
        records, delete = cluster.address("/v1/topics/orders/records"), cluster.address("/console/topics/orders/delete")
        browser.open(delete)
        confirmed = {"confirm_name": "orders", "confirm_seen": browser.run(SEEN)}
        self.assertEqual(browser.run(READ, records), [True] * 3, "the node's own pages read")
        for page in ["/", "/hidden"]:
            for target in [records, delete]:
                browser.open(f"http://localhost:{FOREIGN_PORT}{page}")
                self.assertEqual(browser.run(READ, records), [False] * 3)
                browser.run("return fetch(arguments[0], {method: 'POST', mode: 'no-cors', body: 'x'}).then(() => 0, () => 0)", records)
                browser.run(SUBMIT, target, confirmed)
                browser.says("cross-origin requests from")
                self.assertEqual(browser.status(), 403)
        browser.open(cluster.address("/console").replace("localhost", FOREIGN_NAME))
        self.assertEqual((browser.status(), browser.run(POST, "/v1/topics/orders/records", {"a": "b"})), (403, 403))
        self.assertEqual(cluster.run("consume", "orders"), "")


class Sessions(Case):
    is_secure = True

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.cluster.run("user", "create", "anna", "--admin")

    def log_in(self, token, *options):
        secret = json.loads(self.cluster.run("token", "create", token, *options, "--output", "json"))["secret"]
        self.browser.command("Network.clearBrowserCookies")
        self.open("/console/topics")
        self.browser.go("secret", name=token, secret=secret)
        self.browser.says(token, "header")
        self.browser.says("Topics", "h1")

    def test_a_session_works_at_all_nodes_and_ends_with_its_token(self):
        self.log_in("anna/laptop")
        (cookie,) = self.browser.call("GET", "/cookie")
        self.assertTrue(cookie["httpOnly"] and cookie["secure"])
        self.open("/console", node=3)
        self.browser.says("The cluster is healthy")
        self.cluster.run("token", "revoke", "anna/laptop")
        self.browser.says("Log in", "h1")
        for node in self.cluster.nodes:
            self.open("/console", node)
            self.assertEqual(self.browser.status(), 401)

    def test_log_out_ends_the_session(self):
        self.log_in("anna/phone")
        self.browser.go("Log out")
        self.assertEqual(self.browser.status(), 401)

    def test_deleting_needs_the_name_and_the_right(self):
        browser, delete = self.browser, "/console/topics/orders/delete"
        self.cluster.create("orders")
        self.log_in("anna/all")
        self.open(delete)
        seen = {"confirm_seen": browser.run(SEEN)}
        self.assertEqual([browser.run(POST, delete, fields) for fields in ({}, seen)], [428, 422])
        confirmed = {"confirm_name": "orders", **seen}
        self.log_in("anna/reader", "--only", "read orders")
        self.open("/console/topics/orders/settings")
        self.assertNotIn("Delete this topic", browser.text())
        self.assertEqual(browser.run(POST, delete, confirmed), 403)
        self.assertIn("orders", self.cluster.run("topic", "list"))
        self.log_in("anna/again")
        self.assertEqual(browser.run(POST, delete, confirmed), 200)
        until(lambda: "orders" not in self.cluster.run("topic", "list"), "the same form deletes with the right")
