"""The pages for filters, keys, transactions, the backup and tiered topics."""

import json
import subprocess
import tempfile
from pathlib import Path

import look
from browser import until
from cluster import Case

RECORDS = 25_000


class Features(Case):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cluster = cls.cluster
        cluster.local("stop")
        cluster.local("start", "--detach", "--archive", cluster.directory.with_name("archive"))
        cluster.run("topic", "create", "events", "--index-keys", "--segment-size", "1MiB", "--local-size", "1MiB")
        events = ({"n": number, "user": {"name": "Zoë <b>"}, "note": "x" * 100} for number in range(RECORDS))
        cluster.produce("events", ["order-0|not JSON"] + [f"order-{event['n'] % 10_000}|{json.dumps(event)}" for event in events])
        cluster.run("archive", "now")
        until(lambda: json.loads(cluster.ask("/v1/topics/events/storage"))[0]["archived_bytes"], "records leave the disk", 120)

    def test_a_download_has_the_matches_of_all_pages(self):
        self.open("/console/topics/events?where=value.n>0&fields=value.n,value.user.name")
        with tempfile.TemporaryDirectory() as directory:
            self.browser.command("Browser.setDownloadBehavior", behavior="allow", downloadPath=directory)
            self.browser.press("Download CSV")
            file = Path(directory, "events.csv")
            until(file.exists, "the file is saved", 120)
            self.browser.says("Values that are not JSON: 1.")
            rows = file.read_text(encoding="utf-8-sig").splitlines()
        self.assertTrue(rows == ["value.n,value.user.name", *(f'"{number}","Zoë <b>"' for number in range(1, RECORDS))], rows[:3])

    def test_the_pages_show_their_features_and_fit_a_phone(self):
        cluster = self.cluster
        cluster.create("ledger")
        command = [cluster.quorate, "produce", "ledger", "--atomic", "--transactional-id", "import", "--transaction-timeout", "10m"]
        pages = {
            "/console/transactions": "ledger, partition 0, from offset 0",
            "/console/backup": "whole",
            "/console/topics/events?q=key:order-7": "Current value",
            "/console/topics/events/partitions": "Only in the archive",
            "/console/topics/events?where=value.n<3&until=100&fields=key,value.user.name,value.note": "3 found",
        }
        with subprocess.Popen(command, env=cluster.environment, stdin=subprocess.PIPE, bufsize=0) as producer:
            producer.stdin.write(b"first record\n")
            for path, text in pages.items():
                self.open(path)
                self.browser.says(text)
            pictures = self.pictures and Path(self.pictures, "features")
            _, problems = look.look_at(self.browser, cluster.address(""), pages, pictures, follows_links=False)
        self.assertFalse(problems, "\n".join(problems))
