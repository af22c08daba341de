#!/usr/bin/env python3
"""Looks at every page of the console in a real browser, in light and dark, on a screen and on a phone.

    look.py http://127.0.0.1:7301 [DIRECTORY]        DIRECTORY gets a picture of each page and look

It begins at the overview and goes on to whatever pages link to; of pages that differ only in a name, a number or a parameter, it takes one.
It tells errors and violations of the pages' policy, requests to other hosts, pages and tables that must be scrolled sideways, and what axe finds serious.

It needs chromium and chromedriver, and axe.min.js: the path in AXE, or the PyPI package axe-playwright-python (its browser is not used).
"""

import importlib.util
import os
import re
import sys
from pathlib import Path

from browser import Browser

LOOKS = [("light", 1280), ("dark", 1280), ("light", 360)]
PHONE_WIDTH_MAX = 500
LINKS = "return [...document.links].map(link => link.href).filter(link => link.startsWith(location.origin + '/console'))"
ELSEWHERE = """return performance.getEntriesByType('resource').map(entry => entry.name)
    .filter(name => !name.startsWith(location.origin) && !name.startsWith('data:'))"""
TOO_WIDE = """return [...document.querySelectorAll('body *')]
    .filter(element => element.getBoundingClientRect().right > screen.width + 1 && !element.closest('.scroll, pre, .skip'))
    .map(element => element.outerHTML.slice(0, 100)).slice(0, 3)"""
WIDE_TABLES = """return [...document.querySelectorAll('.scroll')].filter(box => box.scrollWidth > box.clientWidth + 1)
    .map(box => box.querySelector('caption')?.textContent)"""
AXE = """return axe.run({resultTypes: ['violations']}).then(found => found.violations
    .filter(of => ['serious', 'critical'].includes(of.impact))
    .map(of => `${of.id}: ${of.nodes[0].html.slice(0, 100)} (${of.nodes.length} times)`))"""


def axe():
    """The text of axe, or None where it is not installed."""
    if "AXE" in os.environ:
        return Path(os.environ["AXE"]).read_text()
    package = importlib.util.find_spec("axe_playwright_python")
    found = package and next(Path(package.origin).parent.rglob("axe.min.js"), None)
    return found.read_text() if found else None


def problems(browser, width, axe_script):
    """What is wrong with the page that is open."""
    found = browser.errors()
    found += [f"a request to {name}" for name in browser.run(ELSEWHERE)]
    if browser.run("return document.documentElement.scrollWidth") > width:
        found.append(f"it is too wide: {browser.run(TOO_WIDE)}")
    if width < PHONE_WIDTH_MAX:
        found += [f"the table {name} is too wide" for name in browser.run(WIDE_TABLES)]
    if axe_script:
        if browser.run("return !window.axe"):
            # Past the policy of the page, which would not let it in.
            browser.command("Runtime.evaluate", expression=axe_script)
        found += browser.run(AXE)
    return found


def kind(path):
    """What pages have in common that look alike."""
    return re.sub(r"(?<=/topics/)[^/?]+|(?<=/groups/)[^/?]+|(?<=/damage/)[^/?]+|[?#].*|\d+", "", path)


def look_at(browser, start, paths, pictures=None, follows_links=True):
    """Returns the pages that were looked at, and what is wrong with them."""
    paths, axe_script, found = list(paths), axe(), []
    for number, path in enumerate(paths):
        browser.open(start + path)
        for scheme, width in LOOKS:
            browser.look(scheme, width)
            found += [f"{path} ({scheme}, {width}): {problem}" for problem in problems(browser, width, axe_script)]
            if pictures:
                name = re.sub(r"\W+", "-", path).strip("-")[:80]
                Path(pictures).mkdir(parents=True, exist_ok=True)
                Path(pictures, f"{number:02}-{name}-{scheme}-{width}.png").write_bytes(browser.picture(width))
        for link in browser.run(LINKS) if follows_links else []:
            if kind(link.removeprefix(start)) not in map(kind, paths):
                paths.append(link.removeprefix(start))
    return paths, found


def main(start, pictures=None):
    if not axe():
        print("axe is not installed: accessibility is not checked")
    with Browser() as browser:
        paths, found = look_at(browser, start, ["/console"], pictures)
    print(*found, f"{len(paths)} pages, {len(found)} problems", sep="\n")
    return 1 if found else 0


if __name__ == "__main__":
    if len(sys.argv) not in (2, 3):
        sys.exit(__doc__)
    sys.exit(main(sys.argv[1].rstrip("/"), *sys.argv[2:]))
