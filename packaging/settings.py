#!/usr/bin/env python3
"""Makes the settings file of the packages and its manual page from the table in docs/reference/configuration.md.

    packaging/settings.py toml DOCS/configuration.md    node.toml: all settings with their defaults, as comments
    packaging/settings.py man DOCS/configuration.md     quorate-node.toml(5)
"""

import re
import sys
import textwrap
from typing import NamedTuple

DATA_DIR = "/var/lib/quorate"
HEAD = f"""\
# Quorate node configuration. Commented-out settings show their default values.
#
# Choose one of the following before the first start. Once a node has formed or joined a cluster, it stays in it.
#   * To form a cluster of three machines: on each, set listen, peer_listen, the same seeds and the same cluster_secret_file.
#   * To join an existing cluster: set listen, peer_listen and join, plus invitation_file if the cluster uses mutual TLS.
#   * With none of these settings, the node forms a single-node cluster that is reachable only from this machine.
#
# `quorate-node --config FILE config show` validates this file. `man quorate-node.toml` describes the same settings.

data_dir = "{DATA_DIR}"
"""


class Setting(NamedTuple):
    """A row of the table."""

    key: str
    default: str | None
    meaning: str

    @property
    def value(self) -> str:
        """The default as TOML; an empty text where there is none."""
        default = self.default or ""
        return default if re.fullmatch(r"\d+|true|false", default) else f'"{default}"'


def read(path: str) -> list[Setting]:
    """The settings in the table of a Markdown file."""
    with open(path, encoding="utf-8") as file:
        rows = re.findall(r"^\| `([a-z_.]+)` \| (.*?) \| (.*) \|$", file.read(), re.MULTILINE)
    if len(rows) < 30:
        sys.exit(f"{path} has {len(rows)} rows of settings, which cannot be all: has the table another form now?")
    return [Setting(key, None if default[0] == "(" else default.strip("`"), plain(text)) for key, default, text in rows]


def plain(markdown: str) -> str:
    """The text without links."""
    return re.sub(r"\[([^]]*)\]\([^)]*\)", r"\1", markdown)


def toml(settings: list[Setting]) -> str:
    """The file. Its tables come after the other keys, as TOML wants it."""
    lines, table = [HEAD], ""
    for setting in settings:
        before, _, key = setting.key.rpartition(".")
        if setting.key == "data_dir":
            continue
        if before != table:
            table = before
            lines.append(f"[{table}]\n")
        lines += textwrap.wrap(setting.meaning, 110, initial_indent="# ", subsequent_indent="# ")
        lines.append(f"#{key} = {setting.value}\n")
    return "\n".join(lines)


def man(settings: list[Setting]) -> str:
    """The manual page."""
    def escape(text: str) -> str:
        text = text.replace("\\", "\\e").replace("-", "\\-").replace("'", "\\(aq")
        return re.sub(r"`([^`]*)`", r"\\fB\1\\fR", text)

    lines = [
        '.TH quorate\\-node.toml 5 "" Quorate',
        ".SH NAME\nquorate\\-node.toml \\- Quorate node configuration file",
        ".SH DESCRIPTION",
        "A TOML file, specified with \\fB\\-\\-config\\fR; the service reads \\fI/etc/quorate/node.toml\\fR. The setting log.writer_threads is",
        "the key writer_threads in the table [log]. Flags and environment variables (QUORATE_LOG__WRITER_THREADS) override the file.",
        "\\fBquorate\\-node config show\\fR prints each value and its source.",
        ".SH SETTINGS",
    ]
    for setting in settings:
        default = f" (default {escape(setting.default)})" if setting.default else ""
        lines.append(f".TP\n\\fB{escape(setting.key)}\\fR{default}\n{escape(setting.meaning)}")
    lines.append(".SH SEE ALSO\n.BR quorate\\-node (8),\n.BR quorate (1)")
    return "\n".join(lines) + "\n"


if __name__ == "__main__":
    if len(sys.argv) != 3 or sys.argv[1] not in ("toml", "man"):
        sys.exit(__doc__)
    print({"toml": toml, "man": man}[sys.argv[1]](read(sys.argv[2])), end="")
