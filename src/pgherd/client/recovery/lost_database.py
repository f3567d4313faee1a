"""Copies a whole database from a temporary clone into the running cluster.

Invariant: existing data is never changed, and an incomplete copy cannot be mistaken for a complete one. The copy is
loaded under a random name, so the cleanup after a failure cannot drop anything else. When complete, it gets its
original name if that is free, and otherwise a name with the timestamp.
"""

from __future__ import annotations

import re
import secrets
from dataclasses import dataclass
from datetime import datetime

from pgherd.client.queries import conninfo, rows
from pgherd.client.recovery.transfer import Server, copy, require_disk_space
from pgherd.client.views.members import CONTAINER
from pgherd.errors import PgherdError
from pgherd.kube.execute import Command, execute
from pgherd.kube.resources import PODS
from pgjobs.sql_quoting import identifier, literal

_SIZE = "SELECT pg_catalog.to_json(pg_catalog.pg_database_size(oid)) FROM pg_catalog.pg_database WHERE datname = {name}"
# Dumps only the database's properties (encoding, owner, settings, privileges), as SQL for a single connection.
_HEADER = r"""
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
pg_dump -d "$1" --create --schema-only -Fc -f "$folder/dump"
pg_restore --create -l -f "$folder/all" "$folder/dump"
grep -E "^[0-9]+; [0-9]+ [0-9]+ ([A-Z ]+ - )?DATABASE " "$folder/all" > "$folder/list"
pg_restore --create -L "$folder/list" -f "$folder/header" "$folder/dump"
sed '/^\\/d' "$folder/header"
"""
LONG = 600.0
LONGEST_BEGINNING = 40
"""Bytes of a name to keep before a suffix.

PostgreSQL truncates names to 63 bytes, and a truncated name could be that of the live database.
"""


@dataclass(frozen=True)
class LostDatabase:
    """A database to recover. If ``beside`` is true, its name is taken and it is restored as ``aside``."""

    name: str
    aside: str
    beside: bool
    size: int

    @property
    def place(self) -> str:
        """The name that the copy gets, unless it is taken in the meantime."""
        return self.aside if self.beside else self.name


def longer(name: str, ending: str) -> str:
    """Append a suffix to a database name, within PostgreSQL's length limit."""
    return name.encode()[:LONGEST_BEGINNING].decode(errors="ignore") + ending


async def find_database(clone: Server, live: Server, name: str, timestamp: datetime) -> LostDatabase:
    """Find the database in the clone. Raises PgherdError if it is missing or was already recovered."""
    size = await clone.ask(_SIZE.format(name=literal(name)))
    if size is None:
        raise PgherdError(f"{clone.cluster} has no database {name}. To fix: pgherd psql {clone.cluster} -l lists them")
    aside = longer(name, f"_then_{timestamp:%Y%m%d_%H%M%S}")
    if await live.ask(_SIZE.format(name=literal(aside))) is not None:
        raise PgherdError(f"database {aside} already exists in {live.cluster}. To fix: drop it and run this again")
    beside = await live.ask(_SIZE.format(name=literal(name))) is not None
    return LostDatabase(name, aside, beside, size)


async def recover_database(clone: Server, live: Server, database: LostDatabase) -> str:
    """Copy the database and return its final name. On failure, drops the copy and raises PgherdError."""
    await require_disk_space(live, database.size)
    unfinished = longer(database.name, f"_unfinished_{secrets.token_hex(4)}")
    header = renamed(await _header(clone, database.name), database.name, unfinished)
    dump = await clone.script('exec pg_dump -d "$1"', conninfo(database.name))
    try:
        await _run(live, header)
        await copy(clone, live.of(unfinished), dump)
        return await _finished(live, unfinished, database)
    except BaseException:
        # PostgreSQL 12 lacks WITH (FORCE). DROP DATABASE waits a few seconds for the sessions to end.
        sessions = f"pg_stat_activity WHERE datname = {literal(unfinished)}"
        await _statement(live, f"SELECT pg_terminate_backend(pid) FROM {sessions}")  # noqa: S608
        await _statement(live, f"DROP DATABASE IF EXISTS {identifier(unfinished)}")
        raise


async def _finished(live: Server, unfinished: str, database: LostDatabase) -> str:
    """Give the copy its final name. An application may have taken the original name during the copy."""
    taken = await live.ask(_SIZE.format(name=literal(database.place))) is not None
    name = database.aside if taken else database.place
    await _statement(live, f"ALTER DATABASE {identifier(unfinished)} RENAME TO {identifier(name)}")
    return name


def renamed(header: str, name: str, other: str) -> str:
    """Rewrite the statements for another database name."""
    written = rf"DATABASE (?:{re.escape(identifier(name))}|{re.escape(name)})(?=[ ;])"
    return re.sub(written, lambda _: f"DATABASE {identifier(other)}", header)


async def _header(clone: Server, name: str) -> str:
    command = Command(await clone.script(_HEADER, conninfo(name)), CONTAINER, timeout=LONG)
    done = await execute(clone.session.kube, PODS.at(clone.session.namespace, clone.pod), command)
    if done.exit_code:
        raise PgherdError(f"pg_dump in {clone.pod}: {done.stderr.decode('utf-8', 'replace').strip()}")
    return done.stdout.decode()


async def _run(live: Server, text: str) -> None:
    """Run statements outside a transaction block."""
    argv = ["psql", "-Xq", "-v", "ON_ERROR_STOP=1", "-o", "/dev/null", "-U", live.user]
    argv += ["-d", conninfo(live.database), "-f", "-"]
    command = Command(argv, CONTAINER, text.encode(), timeout=LONG)
    done = await execute(live.session.kube, PODS.at(live.session.namespace, live.pod), command)
    if done.exit_code:
        raise PgherdError(f"{live.pod} refused the new database: {done.stderr.decode('utf-8', 'replace').strip()}")


async def _statement(live: Server, text: str) -> None:
    await rows(live.session, live.pod, live.user, text, "postgres")
