"""Runs commands of others, which may hang or leave something behind."""

import os
import signal
import subprocess


def run(command, seconds, **options):
    """The exit code, or None after the deadline. Nothing that the command started runs on."""
    process = subprocess.Popen(command, start_new_session=True, **{"stdin": subprocess.DEVNULL, **options})
    try:
        return process.wait(seconds)
    except subprocess.TimeoutExpired:
        return None
    finally:
        try:
            os.killpg(process.pid, signal.SIGKILL)
        except ProcessLookupError:
            pass
        process.wait()
