"""Restores the schema into a server of the new version, while the old one keeps running.

``pg_upgrade --check`` knows only a list of problems. Any other one, such as a view that calls a removed function, would
appear after the server has stopped. The trial uses the programs and the binary upgrade mode that ``pg_upgrade`` does.

Invariant: only the new server's error refuses an upgrade. A dump can also fail because clients change the schema.
"""

from __future__ import annotations

import contextlib
import shutil
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from psycopg.conninfo import conninfo_to_dict, make_conninfo

from pgherd_instance.jobs.cutover.checks import Refused
from pgherd_instance.postgres import sessions
from pgherd_instance.postgres.data_directory import delete_scratch
from pgherd_instance.postgres.pg_upgrade import quoted_error
from pgherd_instance.postgres.private_settings import PORT
from pgherd_instance.postgres.programs import InstanceLayout, run
from pgherd_instance.postgres.replay import private_server
from pgherd_instance.system.volume import VolumeLayout

DUMP_OPTIONS = ("--binary-upgrade", "--quote-all-identifiers", "--no-sync", "--lock-wait-timeout=10s")
WRITABLE = "-c default_transaction_read_only=off"
MOST_LARGE_OBJECTS = 100_000
"""``pg_dump`` keeps each one in memory, which the running server needs."""
_FILLS_LOCK_TABLE = """
SELECT 2 * count(*) > current_setting('max_locks_per_transaction')::bigint * current_setting('max_connections')::int
FROM pg_catalog.pg_class WHERE relkind IN ('r', 'p')
"""
_HAS_MORE_LARGE_OBJECTS = "SELECT EXISTS (SELECT FROM pg_catalog.pg_largeobject_metadata OFFSET %s)"
_TWO_SEGMENTS = "SELECT (2 * setting::bigint >> 20) || 'MB' FROM pg_catalog.pg_settings WHERE name = 'wal_segment_size'"


class _NotDumped(Exception):
    """The running server's schema could not be read, or not without a risk for its clients."""


def try_schema(layout: InstanceLayout, target: str, conninfo: str) -> list[str]:
    """Return a sentence for each part that was not tried. ``layout.new`` must exist, and stays unchanged.

    :raises Refused: the new version rejects a definition.
    """
    with sessions.connect(conninfo) as server:
        databases = sessions.databases(server)
    untried = []
    with _empty_server(layout, target, conninfo) as trial:
        try:
            trial.copy_roles()
        except _NotDumped as reason:
            return [f"the schema was not tried: {reason}"]
        # Each restore connects to template1 first, whose settings may be unusual.
        for database in sorted(databases, key=lambda name: name == "template1"):
            try:
                trial.copy_database(database)
            except _NotDumped as reason:
                untried.append(f"the schema of database {database} was not tried: {reason}")
    return untried


@dataclass(frozen=True)
class _Trial:
    """``old`` and ``new`` are the connection strings of both servers. ``file`` holds one dump at a time."""

    layout: InstanceLayout
    target: str
    old: str
    new: str
    file: Path

    def copy_roles(self) -> None:
        self._dump("pg_dumpall", "postgres", "--roles-only", "--no-role-passwords")
        options = ("--no-psqlrc", "--quiet", "--set=ON_ERROR_STOP=on", f"--file={self.file}")
        self._restore("the roles", "psql", "template1", *options)

    def copy_database(self, name: str) -> None:
        with sessions.connect(self.old, name) as server:
            if sessions.value(server, _FILLS_LOCK_TABLE):
                raise _NotDumped("its tables would take more than half of the server's locks")
            if sessions.value(server, _HAS_MORE_LARGE_OBJECTS, MOST_LARGE_OBJECTS):
                raise _NotDumped(f"it has more than {MOST_LARGE_OBJECTS} large objects")
        self._dump("pg_dump", name, "--schema-only", "--format=custom")
        replaces = ("--clean",) if name in ("postgres", "template1") else ()
        options = (*replaces, "--create", "--exit-on-error", "--no-tablespaces", str(self.file))
        first = "postgres" if name == "template1" else "template1"
        self._restore(f"the schema of database {name}", "pg_restore", first, *options)

    def _dump(self, program: str, database: str, *options: str) -> None:
        if error := self._run(program, self.old, database, *DUMP_OPTIONS, f"--file={self.file}", *options):
            raise _NotDumped(error)

    def _restore(self, subject: str, program: str, database: str, *options: str) -> None:
        if error := self._run(program, self.new, database, *options):
            fix = "change or drop that object, and create it again after the upgrade"
            raise Refused(f"PostgreSQL {self.target} rejects {subject}: {error}. To fix: {fix}")

    def _run(self, program: str, conninfo: str, database: str, *options: str) -> str:
        """Return the program's error; empty if it succeeds. It gets the password from its environment."""
        login = make_conninfo("", **{**conninfo_to_dict(conninfo), "dbname": database, "password": None})
        done = run(self.layout, [self.layout.program(self.target, program), f"--dbname={login}", *options])
        if not done.returncode:
            return ""
        return quoted_error(done.stderr) or f"{program} exited with status {done.returncode}"


@contextlib.contextmanager
def _empty_server(layout: InstanceLayout, target: str, conninfo: str) -> Iterator[_Trial]:
    """Run a copy of the new cluster with little memory and WAL. It takes the space that the snapshot gets later."""
    with sessions.connect(conninfo) as server:
        wal_size = sessions.value(server, _TWO_SEGMENTS)
    settings = {
        "min_wal_size": wal_size,
        "max_wal_size": wal_size,
        "shared_buffers": "16MB",
        "huge_pages": "off",
        "fsync": "off",
        "full_page_writes": "off",
        "log_min_messages": "fatal",
    }
    data, programs = VolumeLayout(layout.new).new, layout.bin_dir(target)
    delete_scratch(data)
    try:
        shutil.copytree(layout.new, data)
        with private_server(data, programs, settings, layout.environment(), binary_upgrade=True) as socket:
            new = make_conninfo(host=socket, port=PORT, user=layout.superuser.name, options=WRITABLE)
            yield _Trial(layout, target, conninfo, new, data / "schema.dump")
    finally:
        delete_scratch(data)
