"""The subscribing side of a logical upgrade: one subscription per database, starting exactly where the copy ends.

Subscriptions connect as superuser through the pod's socket. The password is in the subscriber's environment, not in a
catalog.
"""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime

from psycopg import sql
from psycopg.conninfo import make_conninfo

from pgherd_instance.jobs.bootstrap.upgrade_objects import NAME, drop_objects
from pgherd_instance.jobs.logical_upgrade import publisher
from pgherd_instance.jobs.logical_upgrade.publisher import connected
from pgherd_instance.postgres.data_directory import recorded_limits
from pgherd_instance.postgres.programs import InstanceLayout
from pgherd_instance.replication import sequences, subscriptions
from pgherd_instance.system.errors import InstanceError

PORT = "5433"
"""Differs from the primary's port, because replicas reach both servers at the same address."""
ADVANCE = """
SELECT pg_catalog.pg_replication_origin_advance('pg_' || s.oid, %s::pg_lsn)
FROM pg_catalog.pg_subscription AS s JOIN pg_catalog.pg_database AS d ON d.oid = s.subdbid
WHERE s.subname = %s AND d.datname = pg_catalog.current_database()
"""
DISABLED = """
SELECT d.datname FROM pg_catalog.pg_subscription AS s JOIN pg_catalog.pg_database AS d ON d.oid = s.subdbid
WHERE s.subname = %s AND NOT s.subenabled
"""
LAST_MESSAGES = """
SELECT s.subslotname::text, w.last_msg_send_time
FROM pg_catalog.pg_subscription AS s JOIN pg_catalog.pg_stat_subscription AS w ON w.subid = s.oid
WHERE w.received_lsn IS NOT NULL
"""
SEQUENCES = """
SELECT c.oid, n.nspname, c.relname
FROM pg_catalog.pg_class AS c JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace
WHERE c.relkind = 'S' AND c.relpersistence <> 't' ORDER BY 2, 3
"""
SET_SEQUENCE = "SELECT pg_catalog.setval(%s::oid::regclass, %s, %s)"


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
    options = {"disable_on_error": True} if version >= 15 else {}
    for database, slot in publisher.slots(source).items():
        with connected(conninfo, database) as server:
            drop_objects(server)
            if NAME in subscriptions.of_database(server):  # created by an earlier attempt
                continue
            # The primary's address and password are in the subscriber's environment.
            text = make_conninfo(dbname=database, application_name=NAME)
            with server.transaction():
                subscriptions.create(server, NAME, text, NAME, slot_name=slot, copy_data=False, **options)
                server.execute(ADVANCE, (position, NAME))
                subscriptions.enable(server, NAME)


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
            subscriptions.enable(server, NAME)


def last_messages(conninfo: str) -> Mapping[str, datetime]:
    """Return for each slot when the last message was sent that its worker has read."""
    with connected(conninfo, "postgres") as server:
        return dict(server.execute(LAST_MESSAGES).fetchall())


def checkpoint(conninfo: str) -> None:
    with connected(conninfo, "postgres") as server:
        server.execute("CHECKPOINT")


def end(conninfo: str) -> None:
    """Drop the subscriptions, but not their slots."""
    for database in publisher.databases(conninfo):
        with connected(conninfo, database) as server:
            subscriptions.drop(server, NAME)


def take_sequences(conninfo: str, source: str, *, only_shared: bool = False) -> None:
    """Copy the value of each sequence from the server at ``source``.

    ``only_shared`` skips the databases and sequences that only one of the servers has. A renamed sequence is found by
    its OID, which ``pg_upgrade`` keeps.
    """
    databases = publisher.databases(conninfo).keys()
    for database in databases & publisher.databases(source).keys() if only_shared else databases:
        with connected(source, database) as ahead, connected(conninfo, database) as behind:
            current, own = ({oid: parts for oid, *parts in one.execute(SEQUENCES)} for one in (ahead, behind))
            renamed = [oid for oid, parts in current.items() if own.get(oid, parts) != parts]
            names = [sql.Identifier(*parts) for oid, parts in current.items() if oid not in renamed]
            sequences.copy(ahead, behind, names, skip_missing=only_shared)
            for oid in renamed:
                read = sql.SQL("SELECT last_value, is_called FROM {}").format(sql.Identifier(*current[oid]))
                behind.execute(SET_SEQUENCE, (oid, *ahead.execute(read).fetchall()[0]))
