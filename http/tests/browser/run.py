#!/usr/bin/env python3
"""Uses the console in a real browser, on clusters of its own: runs the test_*.py beside this file.

It needs Python 3.15, chromium, chromedriver and axe (see look.py). BASE_PORT in the environment moves all ports.
"""

import argparse
import sys
import unittest
from pathlib import Path

from cluster import Case


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", help="the directory with quorate, quorate-node and quorate-chaos")
    parser.add_argument("pictures", nargs="?", help="a directory that gets a picture of each page and look")
    parser.add_argument("-k", action="append", default=[], metavar="PART", help="only tests with this in their name")
    arguments = parser.parse_args()
    Case.programs, Case.pictures = arguments.programs, arguments.pictures
    loader = unittest.TestLoader()
    loader.testNamePatterns = [f"*{part}*" for part in arguments.k] or None
    result = unittest.TextTestRunner(sys.stdout, verbosity=2).run(loader.discover(str(Path(__file__).parent)))
    return 0 if result.wasSuccessful() and result.testsRun else 1


if __name__ == "__main__":
    sys.exit(main())
