"""Runs other programs, which may hang or leave processes behind."""

import contextlib
import os
import signal
import subprocess
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from .checks import STEP_SECONDS, Failed, expect


def output_of(*command: object, seconds: float = STEP_SECONDS, name: str | None = None, **options: Any) -> str:
    """Returns the standard output of a command that must succeed. Failures mention `name`. `options` are those of `subprocess.run`."""
    words = [str(word) for word in command]
    # Not the whole command, because later arguments can be secrets.
    name = name or " ".join([Path(words[0]).name, *words[1:2]])
    try:
        done = subprocess.run(words, capture_output=True, text=True, timeout=seconds, **options)
    except subprocess.TimeoutExpired:
        raise Failed(f"{name} has not ended after {seconds} s") from None
    expect(done.returncode == 0, f"{name} has failed: {done.stderr.strip()}")
    return str(done.stdout)


def run(command: Sequence[str], seconds: float, **options: Any) -> int | None:
    """Returns the exit code, or None after the deadline. Every process that the command started is killed."""
    with started(command, **options) as process:
        try:
            return process.wait(seconds)
        except subprocess.TimeoutExpired:
            return None


@contextlib.contextmanager
def started(command: Sequence[str], **options: Any) -> Iterator[subprocess.Popen[Any]]:
    """Starts a command. At the end of `with`, it is killed with every process that it started."""
    options.setdefault("stdin", subprocess.DEVNULL)
    process = subprocess.Popen(command, start_new_session=True, **options)
    try:
        yield process
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()


def exit_on_signals() -> None:
    """Turns SIGTERM and SIGHUP into `SystemExit`, so that `with` and `finally` stop the servers."""
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda received, _: sys.exit(128 + received))
