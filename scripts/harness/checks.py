"""Failures, and waiting for a condition with a deadline."""

import time
from collections.abc import Callable

# The deadline for a step that has no expected duration. It only ends a hang.
STEP_SECONDS = 900


class Failed(Exception):
    """A failed check or command. Scripts report it without a traceback."""


def expect(condition: object, otherwise: str) -> None:
    if not condition:
        raise Failed(otherwise)


def wait_until[T](
    what: str | Callable[[], str], condition: Callable[[], T], seconds: float = STEP_SECONDS, poll_seconds: float = 0.1
) -> T:
    """Returns the first true result of `condition`. If `what` is a function, it can describe the state at the time of the failure."""
    deadline = time.monotonic() + seconds
    while not (result := condition()):
        if time.monotonic() >= deadline:
            raise Failed(f"not within {seconds} s: {what() if callable(what) else what}")
        time.sleep(poll_seconds)
    return result
