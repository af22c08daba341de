"""Every page in light, dark and on a phone: while all is well, with a node down, with damaged replicas, and without a majority."""

from pathlib import Path

import look
from cluster import Case

# So many replicas that fail at once are not replaced by the cluster, so that there is something to see.
DAMAGED = 7
RECORDS = ["<img src=x onerror=alert(1)>", "k|\u202egnp.exe\x1b[2J", 'order-17|{"cups":[1,2.50],"state":"paid"}', "x" * 300]
# The pages that depend on the health of the cluster.
OF_HEALTH = ["", "/topics", "/topics/orders", "/topics/shop:payments/partitions", "/groups/billing"]
OF_HEALTH += ["/nodes", "/nodes/2/remove", "/moves", "/damage"]
# No link leads to these, or only to one that looks different.
BEHIND_FORMS = ["/topics/orders?q=key:order-17", "/topics/orders/partitions/0/trim", "/topics/orders/partitions/0/trim?before=0"]
BEHIND_FORMS += ["/groups/shipping", "/groups/billing/reset", "/groups/billing/reset?topic=orders&to=first"]
BEHIND_FORMS += ["/topics/prices", "/topics/prices/partitions", "/topics/prices/write", "/topics/prices/records/0/1"]


class Pages(Case):
    def look_at(self, state, paths, follows_links=False):
        with self.subTest(state):
            pictures = self.pictures and Path(self.pictures, state.replace(" ", "-"))
            paths = [f"/console{path}" for path in paths]
            paths, problems = look.look_at(self.browser, self.cluster.address(""), paths, pictures, follows_links)
            self.tell(f"{state}: {len(paths)} pages, {len(problems)} problems")
            self.assertFalse(problems, "\n".join(problems))

    def overview_says(self, part):
        self.open("/console")
        self.browser.says(part, seconds=60)

    def test_the_address_of_a_node_is_the_console_without_a_network(self):
        self.open("/")
        self.browser.says("Overview", "h1")
        self.assertTrue(self.browser.run("return document.styleSheets[0].cssRules.length"))
        self.assertEqual(self.browser.errors() + self.browser.run(look.ELSEWHERE), [])

    def test_no_page_has_errors_barriers_or_parts_cut_off(self):
        cluster = self.cluster
        for topic, partitions in [("orders", 3), ("a-topic-with-a-name-that-is-rather-long", 1)]:
            cluster.create(topic, partitions)
        cluster.produce("orders", RECORDS)
        cluster.run("consume", "orders", "--group", "billing")
        cluster.produce("orders", RECORDS, "--header", "a-header-with-a-name-that-is-longer-than-a-phone-is-wide=1")
        cluster.run("topic", "create", "prices", "--replication-factor", 3, "--compact")
        cluster.ask("/v1/topics/prices/records?key=tea", b"2.50")
        cluster.ask("/v1/topics/prices/records?key=tea&tombstone", b"")
        cluster.create("shop/payments", 8)
        self.overview_says("The cluster is healthy")
        with cluster.member("orders", "shipping"):
            self.look_at("all is well", OF_HEALTH + BEHIND_FORMS, follows_links=True)
        cluster.local("kill", 2)
        self.overview_says("is down, but")
        self.look_at("a node is down", OF_HEALTH)
        # The lowest number is that of the metadata, without which the node does not start.
        logs = Path(cluster.nodes[2]["data_dir"], "replicas").glob("*/*.log")
        for log in sorted(logs, key=lambda log: int(log.parent.name.split("-")[1]))[-DAMAGED:]:
            with log.open("r+b") as damaged:
                damaged.write(bytes(4096))
        cluster.local("restart", 2)
        self.overview_says("failed or damaged")
        self.look_at("replicas are damaged", OF_HEALTH)
        cluster.local("kill", 3)
        self.addCleanup(cluster.local, "restart", 3)
        self.overview_says("partitions are unavailable")
        # Also those that node 1 still leads.
        self.overview_says(f"{DAMAGED} partitions without a leader")
        self.look_at("no majority", ["", "/damage", "/damage/shop:payments/7", "/nodes/3/remove"])
        # Node 2 is up, but its failed replicas make no majority.
        self.assertIn("lose records", cluster.ask("/console/nodes/3/remove"))
        if not look.axe():
            self.skipTest("axe is not installed: all but accessibility was checked")
