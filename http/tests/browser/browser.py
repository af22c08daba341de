"""Chromium without a window, spoken to by the WebDriver protocol. It reaches nothing but this machine."""

import base64
import json
import os
import shutil
import subprocess
import sys
import urllib.error
import urllib.request
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[3] / "scripts"))

from harness.checks import wait_until

# The tests use ports from here to 210 above.
BASE_PORT = int(os.environ.get("BASE_PORT", "22101"))
DRIVER_PORT = BASE_PORT + 50
# A name whose owner has given it the address of the node.
FOREIGN_NAME = "evil.example"
TAB, ENTER, ESCAPE = "\ue004", "\ue007", "\ue00c"
TABS_MAX = 120
# A page that is higher is cut off in its picture.
HEIGHT_MAX = 2400


def until(condition, what, seconds=30):
    """Waits until `condition` returns something true, and returns that. `what` describes a failure; it may be a function."""
    return wait_until(what, condition, seconds)


class Browser:
    """A dialog of `alert` fails the next call. Scripts of the test run even where those of pages are switched off."""

    def __init__(self, javascript=True):
        if not (shutil.which("chromium") and shutil.which("chromedriver")):
            raise SystemExit("there is no browser: apt install chromium chromium-driver")
        names = f"MAP {FOREIGN_NAME} 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE localhost, EXCLUDE 127.0.0.1"
        arguments = ["--headless=new", "--hide-scrollbars", "--disable-gpu", "--remote-debugging-pipe", "--window-size=1280,900"]
        arguments += ["--no-proxy-server", f"--host-resolver-rules={names}"] + ["--no-sandbox"] * (os.geteuid() == 0)
        settings = {"profile.managed_default_content_settings.javascript": 1 if javascript else 2}
        options = {"binary": shutil.which("chromium"), "args": arguments, "prefs": settings}
        wanted = {"goog:chromeOptions": options, "goog:loggingPrefs": {"browser": "ALL"}, "acceptInsecureCerts": True}
        self.session = ""
        self.driver = subprocess.Popen(["chromedriver", f"--port={DRIVER_PORT}"], stdout=subprocess.DEVNULL)
        try:
            until(self.is_ready, "chromedriver answers")
            self.session = "/session/" + self.call("POST", "/session", capabilities={"alwaysMatch": wanted})["sessionId"]
        except BaseException:
            self.driver.kill()
            raise

    def __enter__(self):
        return self

    def __exit__(self, *_):
        try:
            self.call("DELETE", "")
        finally:
            self.driver.terminate()
            self.driver.wait()

    def is_ready(self):
        try:
            return self.call("GET", "/status")
        except OSError:
            return False

    def call(self, method, path, **body):
        data = json.dumps(body).encode() if method == "POST" else None
        request = urllib.request.Request(f"http://127.0.0.1:{DRIVER_PORT}{self.session}{path}", data, method=method)
        try:
            with urllib.request.urlopen(request, timeout=90) as answer:
                return json.load(answer)["value"]
        except urllib.error.HTTPError as error:
            raise AssertionError(json.load(error)["value"]["message"]) from None

    def run(self, script, *arguments):
        """The result of a script. A promise is awaited."""
        return self.call("POST", "/execute/sync", script=script, args=arguments)

    def command(self, name, **parameters):
        return self.call("POST", "/goog/cdp/execute", cmd=name, params=parameters)

    def look(self, scheme, width):
        features = {"prefers-color-scheme": scheme, "prefers-reduced-motion": "reduce"}
        self.command("Emulation.setEmulatedMedia", features=[{"name": name, "value": value} for name, value in features.items()])
        self.command("Emulation.setDeviceMetricsOverride", width=width, height=800, deviceScaleFactor=1, mobile=width < 500)

    def open(self, address):
        """Returns the seconds from the request until the page was loaded."""
        self.call("POST", "/url", url=address)
        return self.run("return performance.getEntriesByType('navigation')[0].domComplete") / 1000

    def status(self):
        return self.run("return performance.getEntriesByType('navigation')[0].responseStatus")

    def text(self, selector="body"):
        return self.run("return document.querySelector(arguments[0])?.innerText ?? ''", selector)

    def says(self, part, selector="body", seconds=30):
        """Waits until the open page shows this text, without loading it anew."""
        until(lambda: part in self.text(selector), lambda: f"{part!r} in {selector}: {self.text()[:1500]}", seconds)

    def keys(self, keys):
        actions = [{"type": way, "value": key} for key in keys for way in ("keyDown", "keyUp")]
        self.call("POST", "/actions", actions=[{"type": "key", "id": "keyboard", "actions": actions}])

    def tab_to(self, name):
        """Presses Tab until the link or button with these words, or the field of this name, visibly has the focus."""
        has_focus = """const focus = document.activeElement;
            return (focus.name || focus.innerText) === arguments[0] && getComputedStyle(focus).outlineStyle !== 'none'"""
        for _ in range(TABS_MAX):
            if self.run(has_focus, name):
                return
            self.keys(TAB)
        raise AssertionError(f"the keyboard does not reach {name!r}: {self.text()[:1500]}")

    def press(self, name):
        self.tab_to(name)
        self.keys(ENTER)

    def go(self, words, **fields):
        """Fills in fields and presses a link or button, by keyboard, and waits for the next page."""
        for field, text in fields.items():
            self.tab_to(field)
            self.keys(text)
        page = self.run("return performance.timeOrigin")
        self.press(words)
        is_next = "return performance.timeOrigin !== arguments[0] && document.readyState === 'complete'"
        until(lambda: self.run(is_next, page), f"{words!r} leads to a page")

    def errors(self):
        """Errors and violations of the page's policy since the last call."""
        return [entry["message"] for entry in self.call("POST", "/se/log", type="browser") if entry["level"] == "SEVERE"]

    def picture(self, width, height_max=HEIGHT_MAX):
        height = min(self.run("return document.body.scrollHeight"), height_max)
        clip = {"x": 0, "y": 0, "width": width, "height": height, "scale": 1}
        return base64.b64decode(self.command("Page.captureScreenshot", captureBeyondViewport=True, clip=clip)["data"])
