"""The subscribing side of a logical upgrade: one subscription per database, starting exactly where the copy ends.

Subscriptions connect as superuser through the pod's socket. The password is in the subscriber's environment, not in a
catalog.
"""

from __future__ import annotations

from collections.abc import Mapping

from psycopg import sql
from psycopg.conninfo import make_conninfo

from pgherd_instance.jobs.logical_upgrade import publisher
from pgherd_instance.jobs.logical_upgrade.publisher import NAME, connected
from pgherd_instance.postgres.data_directory import recorded_limits
from pgherd_instance.postgres.programs import InstanceLayout
from pgherd_instance.system.errors import InstanceError

PORT = "5433"
"""Differs from the primary's port, because replicas reach both servers at the same address."""
SUBSCRIBE = """
CREATE SUBSCRIPTION {name} CONNECTION {publisher} PUBLICATION {name}
WITH (enabled = false, create_slot = false, copy_data = false, slot_name = {slot}{options})
"""
ORIGIN = """
SELECT 'pg_' || s.oid FROM pg_catalog.pg_subscription AS s JOIN pg_catalog.pg_database AS d ON d.oid = s.subdbid
WHERE s.subname = %s AND d.datname = pg_catalog.current_database()
"""
ADVANCE = "SELECT pg_catalog.pg_replication_origin_advance(%s, %s::pg_lsn)"
DISABLED = """
SELECT d.datname FROM pg_catalog.pg_subscription AS s JOIN pg_catalog.pg_database AS d ON d.oid = s.subdbid
WHERE s.subname = %s AND NOT s.subenabled
"""
ENABLE = sql.SQL("ALTER SUBSCRIPTION {} ENABLE").format(sql.Identifier(NAME))
END = (
    "ALTER SUBSCRIPTION {name} DISABLE",
    "ALTER SUBSCRIPTION {name} SET (slot_name = NONE)",
    "DROP SUBSCRIPTION {name}",
)
SET_SEQUENCES = """
SELECT pg_catalog.count(pg_catalog.setval(name::regclass, value, called))
FROM unnest(%s::text[], %s::bigint[], %s::bool[]) AS s (name, value, called)
"""
SET_KNOWN_SEQUENCES = f"{SET_SEQUENCES} WHERE pg_catalog.to_regclass(name) IS NOT NULL"


def settings(layout: InstanceLayout, databases: int, version: str) -> Mapping[str, str]:
    """Return the parameters that a server of major ``version`` needs to subscribe to this many databases."""
    cluster = recorded_limits(layout)
    origins = {"max_active_replication_origins": str(databases + 10)} if int(version) >= 18 else {}
    return {
        **origins,
        "port": PORT,
        "max_logical_replication_workers": str(2 * databases + 4),
        **cluster,
        # One worker per database, plus the launchers.
        "max_worker_processes": str(max(int(cluster["max_worker_processes"]), databases + 2)),
        "max_replication_slots": str(databases + 10),
        "shared_buffers": "64MB",
        # The new version later publishes its changes to the old one.
        "wal_level": "logical",
        # A worker that lost its connection tries again after this time.
        "wal_retrieve_retry_interval": "200ms",
    }


def subscribe(conninfo: str, source: str, position: str, version: int) -> None:
    """Subscribe the server at ``conninfo``, which has major ``version``, to the primary at ``source``. Idempotent.

    The subscriber must already contain all commits before ``position``.
    """
    options = sql.SQL(", disable_on_error = true" if version >= 15 else "")
    for database, slot in publisher.slots(source).items():
        publisher.forget(conninfo, database)
        # The primary's address and password are in the subscriber's environment.
        text = make_conninfo(dbname=database, application_name=NAME)
        statement = sql.SQL(SUBSCRIBE).format(
            name=sql.Identifier(NAME), publisher=sql.Literal(text), slot=sql.Literal(slot), options=options
        )
        with connected(conninfo, database) as server, server.transaction():
            row = server.execute(ORIGIN, (NAME,)).fetchone()
            if row is not None:  # created by an earlier attempt
                continue
            server.execute(statement)
            row = server.execute(ORIGIN, (NAME,)).fetchone()
            assert row is not None
            server.execute(ADVANCE, (row[0], position))
            server.execute(ENABLE)


def _require_databases(conninfo: str, source: str) -> None:
    """Raise InstanceError if the subscriber lacks a database. No trigger can prevent CREATE DATABASE."""
    if missing := publisher.databases(source).keys() - publisher.databases(conninfo).keys():
        names = ", ".join(sorted(missing))
        raise InstanceError(f"database {names} was created during the upgrade and is not replicated")


class Monitor:
    """Watches the subscriptions of the server at ``conninfo``. ``log`` says where that server's messages go.

    PostgreSQL disables a subscription after any error, even a lost connection. So each is enabled again. The error is
    permanent if it returns before the subscription has caught up, and the publisher has not restarted in between.
    """

    def __init__(self, conninfo: str, source: str, log: str) -> None:
        self._conninfo, self._source, self._log = conninfo, source, log
        self._retries: dict[str, publisher.Position] = {}

    @property
    def is_retrying(self) -> bool:
        """True until each subscription that failed has caught up."""
        return bool(self._retries)

    def keep_running(self) -> None:
        """Enable the disabled subscriptions.

        Raises InstanceError if a change cannot be applied, or if a database is not replicated.
        """
        with connected(self._conninfo, "postgres") as server:
            disabled = [str(database) for (database,) in server.execute(DISABLED, (NAME,))]
        self._retries = {
            database: position
            for database, position in self._retries.items()
            if publisher.is_pending(self._source, database, position)
        }
        for database in disabled:
            self._retry(database)
        _require_databases(self._conninfo, self._source)

    def _retry(self, database: str) -> None:
        now, previous = publisher.position(self._source), self._retries.get(database)
        if previous is not None and previous.server_start == now.server_start:
            raise InstanceError(
                f"a change cannot be applied to the other version; {self._log} has the table and the error"
            )
        self._retries[database] = now
        with connected(self._conninfo, database) as server:
            server.execute(ENABLE)


def end(conninfo: str) -> None:
    """Drop the subscriptions, but not their slots."""
    for database in publisher.databases(conninfo):
        with connected(conninfo, database) as server:
            forget(server)


def forget(server: publisher.Server) -> None:
    """Drop the subscription of this database, if it has one.

    A rollback after replication has ended brings back data that still has it. In a primary, it would connect to its own
    server and take changes from the slot of the next upgrade.
    """
    if server.execute(ORIGIN, (NAME,)).fetchone() is not None:
        for statement in END:
            server.execute(sql.SQL(statement).format(name=sql.Identifier(NAME)))


def take_sequences(conninfo: str, source: str, *, only_shared: bool = False) -> None:
    """Copy the value of each sequence from the server at ``source``.

    ``only_shared`` skips the databases and sequences that only one of the servers has.
    """
    databases, statement = publisher.databases(conninfo).keys(), SET_KNOWN_SEQUENCES if only_shared else SET_SEQUENCES
    for database in databases & publisher.databases(source).keys() if only_shared else databases:
        values = publisher.sequences(source, database)
        with connected(conninfo, database) as server:
            server.execute(statement, [list(column) for column in zip(*values, strict=True)] or [[], [], []])
