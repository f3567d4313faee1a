"""Transfers the last changes, and what replication omits, to the new server while no client can reach either server.

Runs in the pod's main program after the old server has stopped. The old data is not harmed: until the directories are
swapped, it serves again after any failure.
"""

from __future__ import annotations

import logging
from pathlib import Path

import psycopg

from pgherd_instance.generations import previous, unused_data
from pgherd_instance.generations.journal import Journal, Kind
from pgherd_instance.generations.switch import Steps
from pgherd_instance.jobs.logical_upgrade import differences, publisher, rollback, schemas, subscriber
from pgherd_instance.jobs.logical_upgrade.preparation import WAL_FOR_COPIES, private_conninfo, subscriber_server
from pgherd_instance.jobs.logical_upgrade.subscriber import PORT
from pgherd_instance.postgres import sessions
from pgherd_instance.postgres.data_directory import delete_scratch, recorded_limits
from pgherd_instance.postgres.private_settings import NO_WORKERS
from pgherd_instance.postgres.programs import InstanceLayout
from pgherd_instance.postgres.replay import private_server
from pgherd_instance.system.errors import InstanceError

logger = logging.getLogger(__name__)

TIMEOUT = 30.0
"""Seconds allowed for the last changes, and for the last refreshes.

It is fixed, because clients wait. :mod:`follower` has applied the backlog.
"""
PUBLISHER_SETTINGS = {
    **NO_WORKERS,
    "port": PORT,
    # Enough for all slots that exist in the data directory.
    "max_replication_slots": "1000",
    # Retain unarchived WAL for the cluster's own archiver.
    "archive_mode": "on",
    "archive_command": "",
}


def complete(layout: InstanceLayout, entry: Journal) -> None:
    """Run the handover, for an upgrade or its rollback. Raises InstanceError."""
    programs = layout.bin_dir(entry.source)
    try:
        with private_server(
            layout.data, programs, {**recorded_limits(layout), **PUBLISHER_SETTINGS}, layout.environment()
        ) as socket:
            source = private_conninfo(layout, socket)
            databases = publisher.databases(source)
            reached = {**layout.environment(), "PGHOST": socket, "PGPORT": PORT, "PGUSER": layout.superuser.name}
            kept_wal = WAL_FOR_COPIES if entry.kind is Kind.LOGICAL else {}
            settings = {**subscriber.settings(layout, len(databases), entry.target), **kept_wal}
            with subscriber_server(layout, entry.origin(layout), reached, settings) as socket_of_new:
                new = private_conninfo(layout, socket_of_new)
                subscriber.Monitor(new, source, "the pod's log").keep_running()
                publisher.require_complete(source)
                _carry(schemas.Switch(layout, entry.source, entry.target), new, source)
                subscriber.end(new)
                if entry.kind is Kind.LOGICAL:
                    position = publisher.publish(new, holds=False)
                    rollback.write(layout, rollback.Note(layout.previous(entry.identifiers[0]).name, position))
    except (InstanceError, psycopg.Error) as error:
        raise InstanceError(f"the last changes did not reach the new version: {sessions.described(error)}") from None


def _carry(switch: schemas.Switch, new: str, source: str) -> None:
    """Make the server at ``new`` equal to the one at ``source``, apart from the differences that the user accepted."""
    found = switch.compare(source, is_serving=False)
    publisher.await_last_change(source, TIMEOUT)
    subscriber.take_sequences(new, source, only_shared=switch.is_rollback)
    differences.copy_parameters(new, source)
    differences.copy_origins(new, source)
    refusals = differences.copy_properties(new, source)
    if any(one.state.owners for one in found.values()):
        # The new owners exist only now, and the previous ones can be dropped only afterwards.
        switch.copy_owners(new, found)
        refusals = differences.copy_properties(new, source)
    for refusal in refusals:
        if not switch.is_rollback:
            raise InstanceError(refusal)
        logger.warning("%s", refusal)  # a rollback must stay possible, and its question has listed this
    switch.refresh_views(new, found, TIMEOUT, lambda view: logger.info("refreshing %s", view))


def _before_upgrade(layout: InstanceLayout, entry: Journal) -> Path:
    """Move the old data to where the replication to it expects it."""
    unused_data.record(layout)
    note = rollback.read(layout)
    return layout.beside(note.folder) if note else layout.previous(entry.identifiers[0])


def _abort_upgrade(layout: InstanceLayout, _: Journal) -> None:
    previous.record_unique_rows(layout.data)
    delete_scratch(layout.new)
    rollback.delete_note(layout)


def _before_rollback(layout: InstanceLayout, entry: Journal) -> Path:
    rollback.delete_note(layout)
    return layout.previous(entry.identifiers[0])


UPGRADE = Steps(complete, _before_upgrade, _abort_upgrade)
ROLLBACK = Steps(complete, _before_rollback, abort=lambda *_: None)
"""An aborted rollback leaves the previous data in its directory, where the replication to it resumes."""
