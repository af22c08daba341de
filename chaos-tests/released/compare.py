#!/usr/bin/env python3
"""Compares the CLI's JSON output on standard input with what a release printed. Exits with 1 if they differ."""

import argparse
import json
import sys
from pathlib import Path
from typing import Any

Object = dict[str, Any]


def committed(group: Object) -> dict[tuple[str, int], int]:
    return {(row["topic"], row["partition"]): row["committed"] for row in group["partitions"] if row["committed"] is not None}


def same_offsets(old: Object, new: Object) -> bool:
    """Returns true if both groups have the same committed offsets, and at least one."""
    return committed(old) == committed(new) != {}


def same_rows(old: list[Object], new: list[Object]) -> bool:
    """Returns true if both lists have the same rows, in any order. A new row may have additional fields."""
    return len(old) == len(new) and all(any(row.items() <= other.items() for other in new) for row in old)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("kind", choices=["offsets", "rows"], help="the output of `group describe`, or of a `list` command")
    parser.add_argument("file", type=Path, help="the output of the release")
    arguments = parser.parse_args()
    try:
        old = json.loads(arguments.file.read_bytes())
        new = json.load(sys.stdin.buffer)
    except (OSError, ValueError) as error:
        sys.exit(f"cannot compare the input with {arguments.file}: {error}")
    is_same = same_offsets(old, new) if arguments.kind == "offsets" else same_rows(old, new)
    sys.exit(0 if is_same else 1)


if __name__ == "__main__":
    main()
