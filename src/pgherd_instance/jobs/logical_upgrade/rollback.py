"""Replicates from the new version to the old one, so that a rollback loses no data.

At the switch, both servers have the same rows. The new one creates slots, and a :class:`Note` next to the data records
where they begin. From then on the supervisor keeps :func:`main` running, which starts the old server privately as a
subscriber.

Replication stops (:func:`end_replication`) if a table definition changes, the volume fills up, or another member
becomes the leader, because slots exist on one server only. The old data then stays unchanged until the user confirms
the upgrade.

Logical replication omits sequences, and a sequence that is behind its table causes duplicate keys. So they are copied
regularly, and once more after the last change.
"""

from __future__ import annotations

import json
import logging
import time
from collections.abc import Sequence
from dataclasses import asdict, dataclass
from pathlib import Path

import psycopg

from pgherd_instance.dcs.client import Dcs
from pgherd_instance.generations import previous
from pgherd_instance.jobs.logical_upgrade import publisher, subscriber
from pgherd_instance.jobs.logical_upgrade.preparation import as_superuser, private_conninfo, subscriber_server
from pgherd_instance.postgres import connection, postmaster, sessions
from pgherd_instance.postgres.programs import InstanceLayout
from pgherd_instance.system import lock, wal_volume, whole_files
from pgherd_instance.system.errors import InstanceError
from pgherd_instance.system.volume import major_of

logger = logging.getLogger(__name__)

PAUSE, RETRY_PAUSE = 10.0, 1.0
NO_WORKERS = {"max_logical_replication_workers": "0"}


@dataclass(frozen=True)
class Note:
    """The name of the old data's directory, and the LSN at which its subscriptions begin. Stored as JSON."""

    folder: str
    position: str


def write(layout: InstanceLayout, note: Note) -> None:
    whole_files.write_durably(_file(layout), json.dumps(asdict(note)))


def read(layout: InstanceLayout) -> Note | None:
    """Return the note, or None if no old version replicates."""
    try:
        return Note(**json.loads(_file(layout).read_text()))
    except OSError:
        return None


def delete_note(layout: InstanceLayout) -> None:
    _file(layout).unlink(missing_ok=True)


def _file(layout: InstanceLayout) -> Path:
    return layout.directory / lock.FOLLOWS


def main(_: Sequence[str]) -> int:
    """Replicate until that becomes impossible or the pod stops. Return the exit status."""
    patroni = connection.patroni()
    layout, dcs = InstanceLayout.configured(patroni), Dcs(patroni)
    note = read(layout)
    if note is None or lock.excludes_replication(layout.directory):
        return 0
    try:
        try:
            reason = _follow(layout, dcs, note)
        except InstanceError as error:
            if lock.excludes_replication(layout.directory):
                return 0
            # The old server cannot start or apply a change. If the whole pod is stopping, this query raises instead.
            publisher.slots(sessions.local())
            reason = str(error)
        _take_last_sequences(layout, note)
    except psycopg.OperationalError as error:
        # The server may be starting or stopping. The supervisor retries.
        logger.info("replication to the previous version is interrupted: %s", sessions.described(error))
        return 1
    end_replication(layout)
    logger.warning("replication to the previous version has ended: %s", reason)
    previous.report(layout, dcs, reason)
    return 0


def _follow(layout: InstanceLayout, dcs: Dcs, note: Note) -> str:
    """Replicate for as long as possible, and return the reason for stopping."""
    primary, data = sessions.local(), layout.beside(note.folder)
    if other := _other_leader(dcs):
        return other
    with publisher.connected(primary, "postgres") as server:
        if sessions.value(server, sessions.IS_REPLICA):
            raise psycopg.OperationalError("the server is being promoted")
    publisher.require_complete(primary)
    version = major_of(data)
    # A recycled segment would overwrite the unsent WAL that shares its file.
    settings = {**subscriber.settings(layout, len(publisher.slots(primary)), version), "wal_recycle": "off"}
    with subscriber_server(layout, data, as_superuser(layout), settings) as socket:
        old = private_conninfo(layout, socket)
        publisher.withdraw(old)
        subscriber.subscribe(old, primary, note.position, int(version))
        previous.report(layout, dcs, lock.FOLLOWING)
        monitor = subscriber.Monitor(old, primary, "the pod's log")
        while True:
            publisher.require_complete(primary)
            monitor.keep_running()
            if other := _other_leader(dcs):
                return other
            if full := wal_volume.nearly_full(data.parent):
                return f"{full} is almost full"
            _take_sequences(old, primary)
            time.sleep(RETRY_PAUSE if monitor.is_retrying else PAUSE)


def _take_last_sequences(layout: InstanceLayout, note: Note) -> None:
    """Start the old server without its subscriptions, and copy the sequences of this pod's server.

    That server may be a replica by now. Raises OperationalError while it accepts no connections.
    """
    current, data = sessions.local(), layout.beside(note.folder)
    settings = subscriber.settings(layout, len(publisher.databases(current)), major_of(data))
    try:
        with subscriber_server(layout, data, as_superuser(layout), {**settings, **NO_WORKERS}) as socket:
            _take_sequences(private_conninfo(layout, socket), current)
    except InstanceError as error:
        logger.warning("the sequences of the previous version may be behind its tables: %s", error)


def _take_sequences(old: str, current: str) -> None:
    try:
        subscriber.take_sequences(old, current, only_shared=True)
    except (psycopg.DataError, psycopg.ProgrammingError) as error:
        # A sequence was altered or dropped in the new version.
        logger.warning("the sequences of the previous version may be behind its tables: %s", error)


def _other_leader(dcs: Dcs) -> str:
    """Return a message if another member is the leader. Without a leader, this member may still become it.

    The message names this member, because the leader may have changed several times since it lost the lead.
    """
    leader = dcs.read().leader
    return f"{dcs.name} lost the lead" if leader and leader.name not in ("", dcs.name) else ""


def end_replication(layout: InstanceLayout) -> None:
    """Stop replicating to the old version. The supervisor drops the slots."""
    note = read(layout)
    delete_note(layout)
    if note is not None:
        postmaster.stop(layout.beside(note.folder), gently=True)
