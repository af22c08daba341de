"""The environment variables of a benchmark. An invalid value ends the script with a message."""

import os
import sys
import tempfile
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from pathlib import Path

SCRIPT = Path(sys.argv[0]).stem


def number(name: str, default: int, least: int = 1) -> int:
    text = os.environ.get(name, str(default))
    if not text.isdecimal() or int(text) < least:
        sys.exit(f"{SCRIPT}: {name} is {text!r}; set it to a number of at least {least}")
    return int(text)


def chosen(name: str, known: Collection[str]) -> list[str]:
    """Returns the words of a variable, which must be some of `known`. The default is all of them."""
    words = os.environ.get(name, " ".join(known)).split()
    if not words or not set(words) <= set(known):
        sys.exit(f"{SCRIPT}: {name} is {' '.join(words) or 'empty'}; name some of {' '.join(known)}")
    return words


@contextmanager
def bench_directory() -> Iterator[Path]:
    """Creates a temporary directory in BENCH_DIR, which selects the disk to measure."""
    with tempfile.TemporaryDirectory(prefix=f"{SCRIPT}-", dir=os.environ.get("BENCH_DIR")) as directory:
        yield Path(directory)
