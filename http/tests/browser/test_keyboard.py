"""The forms of the console without JavaScript and without a pointer: only Tab, Enter and letters."""

from browser import TAB, until
from cluster import Case


class WithoutScripts(Case):
    javascript = False

    def reload_until(self, path, part):
        until(lambda: part in self.cluster.ask(path), f"{part!r} on {path}", seconds=60)
        self.open(path)

    def test_a_topic_and_a_group_from_creation_to_deletion(self):
        go, says, run = self.browser.go, self.browser.says, self.cluster.run
        self.open("/console")
        go("Topics")
        go("Create a topic")
        go("Create", name="orders")
        says("No records yet")
        self.assertNotIn("Follow", self.browser.text(), "scripts run")
        for value in ["new", "paid"]:
            go("Write a record")
            go("Write", value=value, key="k")
            go("Records")
        go("Find", q="paid")
        go("0@1")
        go("Hex")
        says("70 61 69 64")
        self.browser.press("curl command")
        says("/v1/topics/orders/partitions/0/records/1")

        self.assertEqual(run("consume", "orders", "--group", "billing"), "new\npaid\n")
        self.reload_until("/console/groups", "billing")
        go("billing")
        go("Reset…")
        go("Show the offsets", to="1")
        go("Reset group billing", confirm_name="billing")
        says("1 record")
        go("Delete…")
        go("Delete group billing", confirm_name="billing")
        self.assertNotIn("billing", run("group", "list"))

        go("Topics")
        go("orders")
        go("Partitions")
        go("Trim…")
        go("Continue", before="1")
        go("Trim partition 0 of orders", confirm_name="orders")
        self.assertEqual(run("consume", "orders"), "paid\n")
        go("Settings")
        go("Save", retention_time="36h")
        go("Reduce retention of orders", confirm_name="orders")
        self.assertIn("1 day 12 h", self.cluster.ask("/console/topics"))
        go("Delete this topic with all of its records…")
        go("Delete topic orders", confirm_name="order")
        says("The name does not match")
        go("Delete topic orders", confirm_name="orders")
        self.assertNotIn("orders", run("topic", "list"))

    def test_nodes_are_drained_and_replicas_rebalanced(self):
        self.open("/console/nodes")
        self.browser.press("Skip to content")
        self.browser.keys(TAB)
        self.assertTrue(self.browser.run("return document.activeElement.matches('main *')"))
        self.browser.go("Drain")
        self.browser.says("drained", "#node-1")
        self.browser.go("Undrain")
        self.browser.says("up", "#node-1 .state")
        self.browser.go("Reassignments")
        self.browser.go("Rebalance")
        self.browser.says("Reassignments", "h1")

    def test_partitions_are_recovered_and_a_dead_node_is_removed(self):
        browser = self.browser
        self.cluster.create("pairs", partitions=3, replicas=2)
        self.cluster.local("add")
        self.reload_until("/console/moves", "No reassignments in progress")
        self.cluster.local("kill", 3)
        self.reload_until("/console/damage", "/console/damage/pairs/")
        link = browser.run("return document.querySelector('a[href*=\"/damage/pairs/\"]').pathname")
        self.reload_until(link, "lose records")
        browser.go(browser.text("button.danger"), confirm_name="pairs", confirm_loss="lose records")
        self.reload_until("/console/damage", "was recovered from node")
        self.open("/console/nodes/3/remove")
        loss = {"confirm_loss": "lose records"} if "lose records" in browser.text() else {}
        browser.go("Remove node 3", confirm_name="node 3", **loss)
        browser.says("Nodes", "h1")
        self.assertNotIn("down", browser.text("#node-3"))
