"""Runs commands of others, which may hang or leave something behind."""

import contextlib
import os
import signal
import subprocess


def run(command, seconds, **options):
    """The exit code, or None after the deadline. Nothing that the command started runs on."""
    with started(command, **options) as process:
        try:
            return process.wait(seconds)
        except subprocess.TimeoutExpired:
            return None


@contextlib.contextmanager
def started(command, **options):
    """A running command. At the end of `with`, it is killed with everything that it started."""
    process = subprocess.Popen(command, start_new_session=True, **{"stdin": subprocess.DEVNULL, **options})
    try:
        yield process
    finally:
        try:
            os.killpg(process.pid, signal.SIGKILL)
        except ProcessLookupError:
            pass
        process.wait()
