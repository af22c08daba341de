"""The report of a chaos run."""

import functools
import subprocess
import tempfile
import threading
import unittest
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from browser import Browser
from cluster import Case


class ChaosReport(unittest.TestCase):
    def serve(self, directory):
        """Returns the URL of a directory. A browser in a snap has a private /tmp, and cannot open the files directly."""
        handler = functools.partial(SimpleHTTPRequestHandler, directory=directory)
        server = self.enterContext(ThreadingHTTPServer(("127.0.0.1", 0), handler))
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.shutdown)
        return f"http://127.0.0.1:{server.server_port}"

    def test_the_report_is_complete(self):
        results = self.enterContext(tempfile.TemporaryDirectory(prefix="quorate-chaos-"))
        options = ["--seed", "7", "--nemesis", "kill,reset", "--seconds", "8", "--results", results]
        ran = subprocess.run([Path(Case.programs, "quorate-chaos"), "run", *options], capture_output=True, text=True, timeout=600)
        # On a busy machine, the run may acknowledge too few records to be conclusive.
        self.assertIn(ran.returncode, (0, 3), ran.stdout + ran.stderr)
        [report] = Path(results).glob("*/report.html")
        with Browser() as browser:
            browser.open(f"{self.serve(report.parent)}/{report.name}")
            parsed = browser.run("return document.documentElement.outerHTML")
        written = report.read_text(encoding="utf-8")
        for part in ["<svg", "<rect", "<h2", 'class="badge ']:
            self.assertEqual(parsed.count(part), written.count(part), part)
