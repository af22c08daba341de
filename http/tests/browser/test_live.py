"""Pages that stay open."""

import os
import time

from browser import ESCAPE, until
from cluster import Case

# Eight hours have so many updates. UPDATES of them are made without their pauses; the growth of the rest is extrapolated.
UPDATES_A_NIGHT = 14_400
UPDATES = int(os.environ.get("UPDATES", "1000"))
HURRY = """window.updatesLeft = arguments[0];
    window.setTimeout = (go) => { if (window.updatesLeft-- > 0) go(); else window.resume = go; };
    window.resume?.()"""


class Live(Case):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.cluster.create("orders", 3)

    def test_the_overview_tells_of_a_dead_node_and_of_its_return(self):
        self.open("/console")
        self.browser.says("The cluster is healthy")
        # The focus pauses its part of the page, which must not be the verdict.
        self.browser.run("document.querySelector('h2 a').focus()")
        loaded_at = self.browser.run("return performance.timeOrigin")
        for command, parts in [
            ("kill", ["Node 2 at", "is down, but all", "accept writes", "First seen", "it catches up automatically"]),
            ("restart", ["The cluster is healthy"]),
        ]:
            with self.subTest(command):
                begun = time.monotonic()
                self.cluster.local(command, 2)
                for part in parts:
                    self.browser.says(part, ".verdict")
                self.tell(f"{command}: {time.monotonic() - begun:.1f} s")
                self.assertEqual(self.browser.run("return performance.timeOrigin"), loaded_at, "the page was reloaded")
        self.browser.says("Updates are paused")

    def test_the_page_of_a_dead_node_says_that_it_is_old(self):
        self.open("/console", node=3)
        self.cluster.local("kill", 3)
        self.browser.says("The node is not responding")
        self.cluster.local("restart", 3)
        until(lambda: "is not responding" not in self.browser.text(), "the warning ends")

    def test_a_stopped_group_stands_first_and_starts_where_it_is_reset(self):
        browser, cluster = self.browser, self.cluster
        cluster.create("bills")
        cluster.produce("bills", map(str, range(100)))
        cluster.run("consume", "bills", "--group", "stopped")
        with cluster.member("bills", "running"):
            self.open("/console/groups")
            browser.says("running")

            def grows():
                cluster.ask("/v1/topics/bills/records", b"more")
                return {"stopped", "growing"} <= set(browser.text("tbody tr").split())

            until(grows, browser.text)
            self.open("/console/groups/running")
            browser.says("stop its members first")
        browser.says("Reset…")
        self.open("/console/groups/stopped")
        browser.go("Reset…")
        browser.go("Show the offsets", to="first")
        self.assertEqual(browser.text("tbody tr").split("\t"), ["0", "100", "0", "rereads 100"])
        browser.go("Reset group stopped", confirm_name="stopped")
        self.assertEqual(cluster.run("consume", "bills", "--group", "stopped", "--count", 1, "--format", "%o"), "0")

    def test_a_dialog_asks_for_the_name(self):
        self.cluster.create("doomed")
        self.open("/console/topics/doomed/settings")
        self.browser.press("Delete this topic with all of its records…")
        self.browser.says("To confirm, type doomed", "dialog")
        self.browser.keys(ESCAPE)
        until(lambda: not self.browser.text("dialog"), "Escape closes the dialog")
        self.browser.press("Delete this topic with all of its records…")
        self.browser.says("To confirm", "dialog")
        self.browser.go("Delete topic doomed", confirm_name="doomed")
        self.assertNotIn("doomed", self.cluster.run("topic", "list"))

    def heap_bytes_after(self, updates):
        self.browser.run(HURRY, updates)
        until(lambda: self.browser.run("return updatesLeft < 0"), "the updates are made", seconds=30 + updates)
        self.assertTrue(self.browser.run("return document.getElementById('stale').hidden"))
        # Each update holds its timeout for so long.
        time.sleep(10)
        self.browser.command("HeapProfiler.collectGarbage")
        heap = self.browser.command("Runtime.getHeapUsage")
        return heap["usedSize"] + heap["embedderHeapUsedSize"] + heap["backingStorageSize"]

    def test_a_tab_grows_by_less_than_20_mb_a_night(self):
        self.open("/console")
        before = self.heap_bytes_after(300)
        grown_mb = (self.heap_bytes_after(UPDATES) - before) / 1e6
        self.tell(f"heaps of scripts and elements: {grown_mb:+.2f} MB in {UPDATES} updates")
        self.assertLess(grown_mb * UPDATES_A_NIGHT / UPDATES, 20)

    def test_ten_tabs_do_not_block_an_eleventh(self):
        browser = self.browser
        first = browser.call("GET", "/window")
        self.addCleanup(browser.call, "POST", "/window", handle=first)
        for number in range(10):
            # Windows, since hidden tabs ask for nothing. More of them follow than a browser has connections to an origin.
            window = browser.call("POST", "/window/new", type="window")["handle"]
            self.addCleanup(browser.call, "DELETE", "/window")
            self.addCleanup(browser.call, "POST", "/window", handle=window)
            browser.call("POST", "/window", handle=window)
            self.open("/console/topics/orders" if number < 7 else "/console")
            browser.run("document.getElementById('follow')?.click()")
            browser.says("Following" if number < 7 else "Records written")
        browser.call("POST", "/window", handle=first)
        # The others never end, so this would time out if it needed one of their connections.
        seconds = self.open("/console/topics")
        self.tell(f"{seconds:.2f} s")
        browser.says("orders")
