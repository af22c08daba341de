"""Finding and showing records."""

import random
import re
import time
from pathlib import Path

import look
from browser import until
from cluster import Case

MILLION = 1_000_000
# Values, and a part of how they are shown.
HOSTILE = [
    (b"<img src=x onerror=alert(1)>", "<img src=x onerror=alert(1)>"),
    (b"</script><script>alert(1)</script>", "</script><script>alert(1)</script>"),
    ("photo\u202egnp.exe".encode(), "photoU+202Egnp.exe"),
    (b"before\0after", "before␀after"),
    (b"[" + b'"large",' * 131_000 + b"0]", '"large",'),
    (b"\xff\xfe" + random.Random(1).randbytes(100_000), "ff fe"),
]
ANSWER_MS = "const [page] = performance.getEntriesByType('navigation'); return page.responseStart - page.requestStart"
REQUESTS = "return performance.getEntriesByType('resource').map(entry => entry.name).filter(name => !name.includes('/console/assets/'))"


class TenMillion(Case):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.cluster.create("large", partitions=4, replicas=1)
        cls.cluster.produce("large", ["wanted|the oldest needle"])
        filler = [f"record {number} of a million, among many" for number in range(MILLION)]
        for million in range(10):
            if million == 5:
                cls.middle_ms = time.time_ns() // MILLION
                cls.cluster.produce("large", ["the middle"])
            cls.cluster.produce("large", filler, "--partition", million % 4, "--compression", "lz4")
        cls.cluster.produce("large", ["the newest needle"])
        cls.browser.open(cls.cluster.address("/console"))

    def test_an_offset_and_a_time_are_found_without_a_scan(self):
        for line, part in [("2@1234567", "2@1234567"), (f"@{self.middle_ms}", "the middle")]:
            before = self.cluster.fetched_bytes()
            seconds = self.open(f"/console/topics/large?q={line}")
            fetched_mb = (self.cluster.fetched_bytes() - before) / 1e6
            self.tell(f"{line}: {fetched_mb:.1f} MB in {seconds:.2f} s, of which the node {self.browser.run(ANSWER_MS):.0f} ms")
            self.assertIn(part, self.browser.text("#records tr"))
            self.assertLess(fetched_mb, 10)

    def looked_at(self):
        return int(self.browser.text("#progress").split()[0].replace(",", ""))

    def test_a_key_is_looked_for_in_its_partition_only(self):
        self.open("/console/topics/large?q=key:wanted")
        self.browser.says("scanned (complete), 1 found", seconds=120)
        self.tell(self.browser.text("#progress"))
        self.assertIn("the oldest needle", self.browser.text("#records"))
        self.assertLess(self.looked_at(), 4 * MILLION)

    def test_a_word_is_found_with_progress_and_stop_stops_the_reading(self):
        browser, fetched_bytes = self.browser, self.cluster.fetched_bytes
        self.open("/console/topics/large?q=needle")
        browser.says("of 10,000,003 records scanned")
        first = self.looked_at()
        until(lambda: self.looked_at() > first, "progress")
        browser.press("Stop")
        # A read that has begun ends. Then nothing must happen for longer than a page searches.
        time.sleep(0.5)
        stopped_at = fetched_bytes()
        time.sleep(2)
        self.assertEqual(fetched_bytes(), stopped_at)
        self.tell(browser.text("#progress"))
        browser.press("Continue")
        browser.says("10,000,003 records scanned (complete), 2 found", seconds=180)
        self.assertGreater(fetched_bytes(), stopped_at)
        self.assertEqual(re.findall(r"(\w+) needle", browser.text("#records")), ["newest", "oldest"])


class Records(Case):
    def follow(self, topic):
        self.cluster.create(topic)
        self.open(f"/console/topics/{topic}")
        self.browser.press("Follow")
        until(lambda: self.cluster.ask(f"/v1/topics/{topic}/records", b"ready") and self.browser.text("#records"), "it follows")

    def shows_as_text(self, parts):
        for part in parts:
            self.browser.says(part, "main")
        self.assertEqual(self.browser.run("return document.querySelectorAll('img, script:not([src])').length"), 0)
        self.assertEqual(self.browser.errors() + self.browser.run(REQUESTS), [])

    def test_hostile_records_are_text(self):
        self.follow("hostile")
        answers = [self.cluster.ask("/v1/topics/hostile/records?key=%3Cimg%20src=y%3E", value) for value, _ in HOSTILE]
        parts = [part for _, part in HOSTILE]
        self.shows_as_text(parts)
        seconds = [self.open("/console/topics/hostile")]
        self.shows_as_text(parts)
        for answer, part in zip(answers, parts):
            offset = re.search(r'"offset":(\d+)', answer)[1]
            seconds.append(self.open(f"/console/topics/hostile/records/0/{offset}"))
            self.shows_as_text([part, "<img src=y>"])
            # The size of a page decides how long a browser needs for it.
            self.assertLess(self.browser.run("return document.querySelectorAll('*').length"), 10_000)
            self.assertLess(len(self.browser.text()), 1 << 20)
        self.tell(f"slowest page: {max(seconds):.2f} s")

    def test_json_is_expanded_in_place_exactly_as_it_was_written(self):
        browser = self.browser
        members = '"id":12345678901234567890123,"id":1.10,"html":"<img src=x>"'
        self.follow("json")
        for value in [f"{{{members}}}", f'{{{members},"more":[{"0," * 5_000}"last"]}}']:
            self.cluster.ask("/v1/topics/json/records", value.encode())
        for is_followed in [True, False]:
            if not is_followed:
                self.open("/console/topics/json")
            until(lambda: browser.run("return document.querySelectorAll('#records summary').length") == 2, "two JSON values")
            browser.run("document.querySelectorAll('#records summary').forEach(summary => summary.click())")
            for row in [1, 2]:
                browser.says('{\n  "id": 12345678901234567890123,\n  "id": 1.10,\n  "html": "<img', f"#records tr:nth-child({row}) pre")
            self.assertNotIn("last", browser.text("#records"))
            browser.press("Show all 9.8 KiB")
            browser.says('"last"', "#records pre")
            self.assertIn("monospace", browser.run("return getComputedStyle(document.querySelector('td.value')).fontFamily"))
        self.addCleanup(browser.look, "light", 1280)
        for scheme, width in look.LOOKS:
            browser.look(scheme, width)
            self.assertEqual(look.problems(browser, width, look.axe()), [])
            if self.pictures:
                Path(self.pictures).mkdir(parents=True, exist_ok=True)
                Path(self.pictures, f"expanded-{scheme}-{width}.png").write_bytes(browser.picture(width))

    def test_a_value_of_control_characters_does_not_flood_the_page(self):
        self.cluster.create("zeros")
        self.cluster.ask("/v1/topics/zeros/records", bytes(256 << 10))
        self.assertLess(self.cluster.ask("/console/topics/zeros/records/0/0?as=text&all").count("<span"), 5_000)

    def test_no_page_switches_the_escaping_off(self):
        sources = list((Path(__file__).resolve().parents[2] / "src/console").rglob("*.[rj]s"))
        self.assertTrue(sources)
        self.assertEqual([source for source in sources if re.search("PreEscaped|(inner|outer|Adjacent)HTML", source.read_text())], [])

    def test_a_search_is_followed_and_skips_no_match(self):
        self.cluster.create("filtered")
        self.open("/console/topics/filtered?q=value.n>0&fields=value.n")
        self.browser.press("Follow")
        self.browser.says("Following: 0 new matches")
        self.cluster.produce("filtered", [f'{{"n":{number}}}' for number in range(-1_000, 121)])
        self.browser.says("Following: 120 new matches.")
        self.assertEqual(self.browser.run("return document.getElementById('records').rows.length"), 120)
        self.browser.press("Stop following")
        self.browser.says("Stopped following")

    def test_follow_counts_what_it_leaves_out(self):
        self.follow("fast")
        self.cluster.produce("fast", [f"record {number}" for number in range(5_000)])
        self.browser.says("record 4999", "#records tr")
        self.browser.says("of them skipped", "#progress")
        self.assertLessEqual(self.browser.run("return document.getElementById('records').rows.length"), 200)
        self.browser.press("Stop following")
        self.browser.says("Stopped following", "#progress")

    def test_without_a_partition_a_search_is_not_called_complete(self):
        self.cluster.create("single", partitions=3, replicas=1)
        for partition in range(3):
            self.cluster.produce("single", ["needle"], "--partition", partition)
        self.cluster.local("kill", 2)
        self.open("/console")
        self.browser.says("partitions are unavailable")
        self.open("/console/topics/single?q=needle")
        said = self.browser.text("#progress")
        self.cluster.local("restart", 2)
        self.assertIn("could not be searched", said)
        until(lambda: "The cluster is healthy" in self.cluster.ask("/console"), "node 2 is back")
        self.browser.go("Continue")
        self.browser.says("3 records scanned (complete), 3 found")
