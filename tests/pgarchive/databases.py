"""Real PostgreSQL servers that archive into a folder, and servers on restored directories.

WAL is archived with ``cp``, because an archive may hold uncompressed files. Servers listen only on a Unix socket.
"""

from __future__ import annotations

import os
import shlex
import shutil
import subprocess
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import psycopg

from pgarchive import server
from pgarchive.archive import Archive, open_archive
from pgarchive.backup import backup, full, incremental
from pgarchive.sentinel import Backup
from tests.support.host.scratch import scratch_folder
from tests.support.servers.postgresql_server import binaries

START_SECONDS = 240
# PostgreSQL refuses to run as root. In a user namespace it runs as another user, with root's file access.
AS_USER = ["unshare", "-U", "--map-user=65534", "--map-group=65534"] if os.getuid() == 0 else []
_SETTINGS = {
    "listen_addresses": "",
    "fsync": "off",
    "shared_buffers": "16MB",
    "autovacuum": "off",
    "log_min_messages": "warning",
}


@dataclass(frozen=True)
class Database:
    """A server and its folder. ``conninfo`` is libpq's."""

    major: int
    folder: Path

    @property
    def data(self) -> Path:
        return self.folder / "data"

    @property
    def conninfo(self) -> str:
        return f"host={self.folder} user=postgres dbname=postgres"

    def program(self, name: str, *arguments: object, stdin: str = "") -> subprocess.CompletedProcess[str]:
        command = [*AS_USER, str(binaries(self.major) / "bin" / name), *map(str, arguments)]
        return subprocess.run(command, check=False, input=stdin, capture_output=True, text=True, cwd=self.folder)

    @contextmanager
    def running(self, **settings: str) -> Iterator[psycopg.Connection[Any]]:
        """Run the server for the duration of the block, and yield a connection."""
        self.start(**settings)
        try:
            with self.connect() as connection:
                yield connection
        finally:
            self.stop()

    def start(self, **settings: str) -> None:
        desired = {"unix_socket_directories": str(self.folder), **_SETTINGS, **settings}
        options = " ".join(f"-c {name}={shlex.quote(value)}" for name, value in desired.items())
        log = self.folder / "log"
        # Pipes would stay open in the server.
        command = [*AS_USER, str(binaries(self.major) / "bin" / "pg_ctl"), "-D", str(self.data), "-w"]
        command += ["-t", str(START_SECONDS), "-l", str(log), "-o", options, "start"]
        status = subprocess.run(command, check=False, stdout=subprocess.DEVNULL, cwd=self.folder).returncode
        assert status == 0, log.read_text()[-3000:]

    def stop(self, mode: str = "fast") -> None:
        self.program("pg_ctl", "-D", self.data, "-w", "-m", mode, "stop")

    def connect(self) -> psycopg.Connection[Any]:
        return psycopg.connect(self.conninfo, autocommit=True)

    def replayed(self, primary: psycopg.Connection[Any]) -> None:
        """Wait until this replica has the primary's latest checkpoint, so that a backup can start there."""
        question = "SELECT redo_lsn FROM pg_control_checkpoint()"
        desired, deadline = primary.execute(question).fetchone(), time.monotonic() + START_SECONDS
        with self.connect() as connection:
            while connection.execute(question).fetchone() != desired:
                connection.execute("CHECKPOINT")
                assert time.monotonic() < deadline, (self.folder / "log").read_text()[-3000:]
                time.sleep(0.05)

    def recovered(self) -> None:
        """Wait for the end of recovery."""
        deadline = time.monotonic() + START_SECONDS
        while True:
            try:
                with self.connect() as connection:
                    if connection.execute("SELECT NOT pg_is_in_recovery()").fetchone() == (True,):
                        return
            except psycopg.OperationalError:
                running = self.program("pg_ctl", "-D", self.data, "status").returncode == 0
                assert running, (self.folder / "log").read_text()[-3000:]
            assert time.monotonic() < deadline, (self.folder / "log").read_text()[-3000:]
            time.sleep(0.05)


@contextmanager
def place(major: int) -> Iterator[Database]:
    """An empty folder for a server, with a short path because of its socket."""
    folder = scratch_folder("pga-")
    try:
        yield Database(major, folder)
    finally:
        shutil.rmtree(folder)


@dataclass(frozen=True)
class Source:
    """A server that archives, and its archive."""

    database: Database
    root: Path

    @property
    def archive(self) -> Archive:
        return open_archive({"WALG_FILE_PREFIX": str(self.root)})

    @property
    def archiving(self) -> Mapping[str, str]:
        """Return the settings that enable archiving."""
        target = f"{self.root}/wal_005/%f"
        return {
            "archive_mode": "on",
            "archive_command": f"test -e {target} || (cp %p {target}.tmp && mv {target}.tmp {target})",
        }


def forced_increment(original: Source, parent: Backup, options: full.Options | None = None) -> Backup:
    """Take an increment whatever the server's minor version is, as 0.2.0 did."""
    database, archive = original.database, original.archive
    with server.connect(database.conninfo) as connection:
        identity = server.identify(connection)
    made = incremental.back_up(archive, database.data, [database.conninfo], identity, parent, options or full.Options())
    backup.await_wal(archive, made, identity.segment_size, START_SECONDS)
    return made


def restore_command(root: Path) -> str:
    return f"cp {root}/wal_005/%f %p"


@contextmanager
def source(major: int, *initdb: str) -> Iterator[Source]:
    """A new cluster with checksums, not started yet, and an empty archive."""
    with place(major) as database:
        options: Sequence[str] = (
            "-U",
            "postgres",
            "-E",
            "UTF8",
            "--locale=C",
            "--no-sync",
            "--data-checksums",
            *initdb,
        )
        made = database.program("initdb", "-D", database.data, "--auth=trust", *options)
        assert made.returncode == 0, made.stderr
        root = database.folder / "archive"
        (root / "wal_005").mkdir(parents=True)
        yield Source(database, root)
