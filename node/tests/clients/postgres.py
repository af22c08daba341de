"""A PostgreSQL server with logical replication, for one test."""

import contextlib
import os
import shutil
import subprocess
import tempfile
from pathlib import Path

import judge
from harness import packages
from harness.ports import HOST, free_ports

COMMAND_SECONDS = 90


def programs():
    """The directory of the server's programs. Debian keeps them off the PATH."""
    found = shutil.which("initdb") or max(Path("/usr/lib/postgresql").glob("*/bin/initdb"), default=None)
    if not found:
        raise packages.Missing("PostgreSQL is not installed: apt-get install postgresql")
    return Path(found).resolve().parent


class Postgres:
    def __init__(self, directory):
        self.directory, self.port = directory, free_ports()
        # The server refuses to run as root.
        self.user = "nobody" if os.getuid() == 0 else None

    def run(self, program, *arguments):
        command = [programs() / program, *arguments]
        done = subprocess.run(command, user=self.user, cwd=self.directory, capture_output=True, text=True, timeout=COMMAND_SECONDS)
        judge.expect(done.returncode == 0, f"{program}: {done.stderr.strip()}")
        return done.stdout

    def sql(self, statements):
        """Runs the statements in one transaction, and returns the rows as lines."""
        return self.run("psql", "-XqAt", "-h", HOST, "-p", str(self.port), "-U", "postgres", "-c", statements).splitlines()


@contextlib.contextmanager
def started():
    with tempfile.TemporaryDirectory(prefix="kafka-clients-postgres-") as directory:
        server = Postgres(directory)
        if server.user:
            shutil.chown(directory, server.user)
        server.run("initdb", "-D", "data", "-U", "postgres", "--auth=trust", "--no-sync", "--no-locale", "--encoding=UTF8")
        options = f"-h {HOST} -p {server.port} -k {directory} -c wal_level=logical -c fsync=off"
        server.run("pg_ctl", "start", "-D", "data", "-l", "log", "-o", options)
        try:
            yield server
        finally:
            server.run("pg_ctl", "stop", "-D", "data", "-m", "immediate")
