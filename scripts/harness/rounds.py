"""Medians of a benchmark's rounds."""

import statistics
import sys
from collections.abc import Iterable, Iterator

# The name and the value of each measurement.
Figures = Iterator[tuple[str, float]]


class Rounds:
    """The values that each named figure had in the rounds so far."""

    def __init__(self) -> None:
        self._values: dict[str, list[float]] = {}

    def __contains__(self, name: str) -> bool:
        return name in self._values

    def __iter__(self) -> Iterator[str]:
        """Yields the names in the order of their first measurement."""
        return iter(self._values)

    def add(self, name: str, value: float) -> None:
        self._values.setdefault(name, []).append(value)

    def record(self, figures: Iterable[tuple[str, float]], prefix: str = "") -> None:
        """Adds figures, and prints each at once, so that an interrupted run still has results."""
        for name, value in figures:
            print(f"{prefix}{name}: {value:.2f}", file=sys.stderr)
            self.add(name, value)

    def median(self, name: str) -> float:
        return statistics.median(self._values[name])
