"""The state of subscriptions and replication origins, which ``pg_upgrade`` does not carry in full.

From versions before 17, it leaves each subscription disabled, without its tables and its position. Once enabled, such a
subscription confirms its publisher's changes and discards them. From all versions, it omits the other origins.

Invariant: the state is read after the last worker has stopped, and written before the first one starts. Only catalogs
are written, so no event trigger runs and no file changes that both data directories share.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from pgherd_instance.postgres import sessions
from pgherd_instance.postgres.obstacles import unfinished_copies
from pgherd_instance.system.errors import InstanceError

CARRIED_OVER_FROM = 17
_CATALOG_FILES = ("global/6000", "global/6100")
"""``pg_replication_origin`` and ``pg_subscription``, until ``VACUUM FULL`` renames them."""
_SUBSCRIPTIONS = """
SELECT datname::text, subname::text, subenabled, nullif(pg_catalog.to_jsonb(s) ->> 'subskiplsn', '0/0'),
       (SELECT remote_lsn::text FROM pg_catalog.pg_replication_origin_status WHERE external_id = 'pg_' || s.oid)
FROM pg_catalog.pg_subscription AS s JOIN pg_catalog.pg_database AS d ON d.oid = subdbid
"""
_TABLES = """
SELECT subname::text, srrelid, srsubstate::text, srsublsn::text
FROM pg_catalog.pg_subscription_rel JOIN pg_catalog.pg_subscription AS s ON s.oid = srsubid
"""
_OTHER_ORIGINS = """
SELECT roname, remote_lsn::text
FROM pg_catalog.pg_replication_origin LEFT JOIN pg_catalog.pg_replication_origin_status ON local_id = roident
WHERE roname !~ '^pg_' ORDER BY roident
"""
_FIND = """
SELECT s.oid FROM pg_catalog.pg_subscription AS s JOIN pg_catalog.pg_database AS d ON d.oid = subdbid
WHERE datname = %s AND subname = %s
"""
_ADD_TABLE = """
INSERT INTO pg_catalog.pg_subscription_rel (srsubid, srrelid, srsubstate, srsublsn)
VALUES (%s::oid, %s::oid, %s::"char", %s::pg_lsn)
"""
_ENABLE = "UPDATE pg_catalog.pg_subscription SET subenabled = %s WHERE oid = %s::oid"
_SKIP = "UPDATE pg_catalog.pg_subscription SET subskiplsn = %s::pg_lsn WHERE oid = %s::oid"
_CREATE = "SELECT pg_catalog.pg_replication_origin_create(%s)"
_ADVANCE = "SELECT pg_catalog.pg_replication_origin_advance(%s, %s::pg_lsn)"


class Subscription(NamedTuple):
    """``skip`` and ``position`` are LSNs of the publisher."""

    database: str
    name: str
    enabled: bool
    skip: str | None
    position: str | None


class Table(NamedTuple):
    """A table of a subscription. ``pg_upgrade`` preserves its OID."""

    database: str
    subscription: str
    oid: int
    state: str
    position: str | None


@dataclass(frozen=True)
class State:
    """``tables`` has only those that ``pg_upgrade`` omits. ``origins`` are the names and positions of the others."""

    subscriptions: Sequence[Subscription]
    tables: Sequence[Table]
    origins: Sequence[tuple[str, str | None]]

    def __bool__(self) -> bool:
        return bool(self.subscriptions or self.origins)


def may_exist(data: Path) -> bool:
    """False if this stopped data certainly has neither a subscription nor an origin."""
    return any(not file.exists() or file.stat().st_size for file in map(data.joinpath, _CATALOG_FILES))


def read(conninfo: str, major: str) -> State:
    """Read a server that runs no workers. Raises InstanceError if a table is half copied, and psycopg.Error."""
    with sessions.connect(conninfo) as server:
        subscriptions = [Subscription(*row) for row in server.execute(_SUBSCRIPTIONS)]
        origins = server.execute(_OTHER_ORIGINS).fetchall()
    databases = sorted({one.database for one in subscriptions}) if int(major) < CARRIED_OVER_FROM else []
    return State(subscriptions, [table for name in databases for table in _tables(conninfo, name)], origins)


def _tables(conninfo: str, database: str) -> Iterator[Table]:
    with sessions.connect(conninfo, database) as server:
        for obstacle in unfinished_copies(server):
            raise InstanceError(str(obstacle))
        yield from (Table(database, *row) for row in server.execute(_TABLES))


def write(conninfo: str, state: State) -> None:
    """Complete the upgraded data, whose server runs no workers. Raises psycopg.Error."""
    oids = {}
    with sessions.connect(conninfo) as server:
        positions = dict(state.origins)
        for name in positions:
            server.execute(_CREATE, (name,))
        for one in state.subscriptions:
            oid = oids[one.database, one.name] = sessions.value(server, _FIND, one.database, one.name)
            positions[f"pg_{oid}"] = one.position
            server.execute(_ENABLE, (one.enabled, oid))
            if one.skip:
                server.execute(_SKIP, (one.skip, oid))
        server.cursor().executemany(_ADVANCE, [(name, position) for name, position in positions.items() if position])
    for database in sorted({table.database for table in state.tables}):
        tables = (one for one in state.tables if one.database == database)
        rows = [(oids[database, one.subscription], one.oid, one.state, one.position) for one in tables]
        with sessions.connect(conninfo, database) as server:
            server.cursor().executemany(_ADD_TABLE, rows)
