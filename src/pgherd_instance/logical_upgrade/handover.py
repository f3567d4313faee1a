"""The last changes, and the sequences, from the former server to the new one, while nobody else reaches either.

Runs in the pod's main program, when the former server has stopped. Nothing in here harms the former data: as long as
the folders are not exchanged, they serve again after any failure.
"""

from __future__ import annotations

import time
from pathlib import Path

import psycopg

from pgherd_instance.data.replay import private_server
from pgherd_instance.errors import InstanceError
from pgherd_instance.logical_upgrade import publisher, rollback, subscriber
from pgherd_instance.logical_upgrade.preparation import reach, server_beside
from pgherd_instance.logical_upgrade.subscriber import PORT
from pgherd_instance.upgrade.journal import Journal
from pgherd_instance.upgrade.lock import SLOTS
from pgherd_instance.upgrade.place import Place

PATIENCE = 30.0
"""Seconds for the last changes. The new server was close behind; clients wait."""
EVERY = 0.02
PREPARED = "SELECT gid FROM pg_catalog.pg_prepared_xacts LIMIT 1"
MARK = "SELECT pg_catalog.pg_logical_emit_message(true, 'pgherd', 'the last change')"
POSITION = "SELECT pg_catalog.pg_current_wal_flush_lsn()::text"
CONFIRMED = """
SELECT pg_catalog.count(*) FROM pg_catalog.pg_replication_slots
WHERE pg_catalog.starts_with(slot_name, %s) AND confirmed_flush_lsn >= %s::pg_lsn AND active
"""
FORMER = {
    "port": PORT,
    # Slots that the data have want their room.
    "max_replication_slots": "1000",
    # WAL that the archive lacks stays until the cluster's own archiver has it.
    "archive_mode": "on",
    "archive_command": "",
}


def complete(place: Place, entry: Journal) -> str:
    """Why the new data cannot serve; empty when they have everything."""
    former = Path(place.program(entry.source, "postgres")).parent
    try:
        with private_server(place.data, former, {**FORMER, **subscriber.limits(place)}, place.environment()) as socket:
            source = reach(place, socket)
            databases = publisher.databases(source)
            reached = {**place.environment(), "PGHOST": socket, "PGPORT": PORT, "PGUSER": place.superuser.name}
            settings = subscriber.settings(place, len(databases), entry.target)
            with server_beside(place, origin(place, entry), reached, settings) as socket_of_new:
                new = reach(place, socket_of_new)
                subscriber.require_databases(new, source)
                publisher.require_no_large_objects(source)
                _await_last_change(source, len(databases))
                subscriber.take_sequences(new, source)
                subscriber.end(new)
                if int(entry.target) > int(entry.source):
                    position = publisher.publish(new, holds=False)
                    rollback.write(place, rollback.Note(place.kept(entry.source).name, position))
    except (InstanceError, psycopg.Error) as error:
        return f"the last changes did not reach the new version: {str(error).strip()}"
    return ""


def origin(place: Place, entry: Journal) -> Path:
    """The folder of the data that take over."""
    return place.data.with_name(entry.beside) if entry.beside else place.new


def _await_last_change(source: str, databases: int) -> None:
    """The slot of each database has confirmed a position after the last commit, so the new server has that durably,
    too. A slot that is missing confirms nothing."""
    with publisher.connected(source, "postgres") as server:
        if prepared := server.execute(PREPARED).fetchone():
            # Its changes come when it commits, and whoever prepared it was promised that it can.
            raise InstanceError(f"the transaction {prepared[0]} is prepared, and only the former version can commit it")
        server.execute(MARK)
        row = server.execute(POSITION).fetchone()
        assert row is not None
        deadline = time.monotonic() + PATIENCE
        while True:
            if server.execute(CONFIRMED, (SLOTS, row[0])).fetchone() == (databases,):
                return
            if time.monotonic() > deadline:
                raise InstanceError(f"it took longer than {PATIENCE:.0f} s")
            time.sleep(EVERY)
