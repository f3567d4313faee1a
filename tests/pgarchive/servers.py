"""A real server with its archiver."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager

from pgarchive.archiver import settings
from pgarchive.store import open_store
from tests.pgarchive.databases import Database
from tests.support.host.polling import eventually

MAJOR = 17


class Pod:
    """A server with its archiver; ``variables`` name the archive."""

    def __init__(self, database: Database, variables: dict[str, str]) -> None:
        self.database, self._variables = database, variables
        self._socket, self._environment = database.folder / "socket", database.folder / "environment"
        self._environment.mkdir()
        for name, value in variables.items():
            (self._environment / name).write_text(value)

    @property
    def settings(self) -> dict[str, str]:
        """Return the PostgreSQL settings for archiving with or without the archiver."""
        location = str(open_store(self._variables))
        return {
            "archive_mode": "always",
            "wal_retrieve_retry_interval": "100ms",
            "archive_command": settings.archive_command(location, self._socket, self._environment),
            "restore_command": settings.restore_command(self._socket, self._environment),
        }

    @contextmanager
    def archiver(self) -> Iterator[subprocess.Popen[bytes]]:
        command = [sys.executable, "-m", "pgarchive", "--environment", str(self._environment), "archiver"]
        log = (self.database.folder / "archiver.log").open("ab")
        with log, subprocess.Popen([*command, self.database.data, self._socket], stderr=log) as process:
            try:
                eventually(self._socket.exists)
                yield process
            finally:
                process.kill()


def initialise(database: Database) -> None:
    made = database.program("initdb", "-D", database.data, "-U", "postgres", "--auth=trust", "--no-sync")
    assert made.returncode == 0, made.stderr
