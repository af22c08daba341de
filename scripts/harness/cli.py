"""The `quorate` command, isolated from the developer's settings."""

import json
import os
import subprocess
from pathlib import Path
from typing import Any

from .processes import output_of


class Cli:
    """Runs `quorate` without the caller's QUORATE_* variables, and with `work` as the home directory.

    The developer's contexts and logins are therefore neither used nor changed. `seconds` is the default deadline of a command.
    """

    def __init__(self, program: Path, work: Path, seconds: float) -> None:
        self.quorate = str(program)
        self.work = work
        self.seconds = seconds
        # Flags for every command.
        self.flags: list[str] = []
        self.environment = {name: value for name, value in os.environ.items() if not name.startswith("QUORATE_")}
        self.environment |= {"HOME": str(work), "XDG_CONFIG_HOME": str(work)}

    def command(self, *arguments: object) -> list[str]:
        return [self.quorate, *self.flags, *map(str, arguments)]

    def run(self, *arguments: object, input: str | None = None, seconds: float | None = None) -> str:
        """Returns the output of a command that must succeed."""
        name = f"quorate {arguments[0]}"
        return output_of(*self.command(*arguments), name=name, input=input, seconds=seconds or self.seconds, env=self.environment)

    def json(self, *arguments: object, input: str | None = None, seconds: float | None = None) -> Any:
        return json.loads(self.run(*arguments, "--output", "json", input=input, seconds=seconds))

    def call(self, line: str, input: str | None = None) -> Any:
        """Like `json`, for arguments that contain no spaces."""
        return self.json(*line.split(), input=input)

    def attempt(self, *arguments: object, seconds: float | None = None) -> subprocess.CompletedProcess[str]:
        """Runs a command that may fail."""
        command = self.command(*arguments)
        return subprocess.run(command, env=self.environment, capture_output=True, text=True, timeout=seconds or self.seconds)

    def spawn(self, *arguments: object, **options: Any) -> subprocess.Popen[Any]:
        """Starts a command in the background. `options` are those of `subprocess.Popen`."""
        return subprocess.Popen(self.command(*arguments), env=self.environment, **options)
