"""Brings a member's data in line with the system identifier in the DCS, before PostgreSQL starts.

The first matching case applies:

* This pod has kept complete data with that identifier, and swaps it in. This is a rollback. The member becomes the
  leader, because no other member has that data.
* The leader was upgraded, and this member stopped at the same checkpoint. The new data is built from hard links and the
  leader's snapshot. The keeper does not do this, because writes through the links would corrupt the data that it keeps.
* The local data is an ancestor or descendant of the leader's, so the member copies the leader. If there is space, it
  keeps data that a rollback needs, or that contains the writes after a rolled-back upgrade.
* A restore replaced the data while no server was running. The member keeps its data as a spare and copies the leader.
* The data belongs to another cluster. It is left untouched, and the member does not start.

Without a leader nothing is touched either, because the local data may be the only copy.
"""

from __future__ import annotations

import json
import logging
import os
import tarfile
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from io import RawIOBase
from pathlib import Path
from typing import Any

import psycopg
from patroni.dcs import Cluster

from pgarchive.names import parse_lsn
from pgherd_instance.dcs.client import Dcs, wait
from pgherd_instance.generations import journal, lineage, returns, snapshot, superseded
from pgherd_instance.generations.journal import Journal, Phase
from pgherd_instance.generations.replaced import FILE, Replaced
from pgherd_instance.postgres.data_directory import CONTROL, control, delete_data, identifier, major_of
from pgherd_instance.postgres.programs import InstanceLayout, run
from pgherd_instance.system import disk_space, whole_files
from pgherd_instance.system.errors import ConfigurationError
from pgherd_instance.system.lock import CATCHES_UP, COPY, FOLLOWS
from pgherd_instance.system.volume import is_spare, kept

logger = logging.getLogger(__name__)

PIECE = 8 * 1024 * 1024
WAL = 64 * 1024 * 1024
"""Extra bytes for the WAL that is written during the copy."""
READ = "SELECT pg_catalog.pg_read_binary_file(%s, %s, %s, true)"
ABOUT = """
SELECT pg_catalog.current_setting('data_directory'), pg_catalog.current_setting('server_version_num')::int / 10000,
       (SELECT pg_catalog.sum(pg_catalog.pg_database_size(oid))::bigint FROM pg_catalog.pg_database)
FROM pg_catalog.pg_control_system()
WHERE system_identifier = %s AND NOT pg_catalog.pg_is_in_recovery()
"""
Server = psycopg.Connection[tuple[Any, ...]]


@dataclass(frozen=True)
class Leader:
    """A connection to the leader. ``size`` is the total of its databases, in bytes."""

    server: Server
    data: str
    major: str
    size: int

    def read(self, name: str, offset: int = 0, length: int = PIECE) -> bytes:
        """Read from a file, relative to the leader's data directory. Empty at the end, or if the file is missing."""
        row = self.server.execute(READ, (os.path.join(self.data, name), offset, length), binary=True).fetchone()
        return bytes(row[0]) if row and row[0] else b""

    def whole(self, name: str) -> bytes:
        return b"".join(iter(_Remote(self, name).piece, b""))


def follow(layout: InstanceLayout, store: Dcs) -> None:
    """Return once the local data matches the DCS, or is gone so that Patroni copies the leader.

    :raises ConfigurationError: the data belongs to another cluster.
    """
    waits = False
    while True:
        cluster = store.read()
        desired, own = cluster.initialize or "", identifier(layout, layout.data)
        if takes_copy(layout, desired, own):
            return
        if not desired.isdigit() or own in ("", desired):
            if waits:
                store.forget_position()
            return
        returning = (directory for directory in kept(layout) if not is_spare(directory))
        previous = next((directory for directory in returning if identifier(layout, directory) == desired), None)
        if previous is not None:
            _swap_in_kept(layout, store, previous)
            return
        leader = _leader(layout, cluster, desired)
        if leader is not None:
            with leader.server:
                _join(layout, store, own, leader)
            return
        if not waits:
            logger.warning("the local system identifier differs from the cluster's; waiting for its leader")
            # If the leader and the new data are lost, the user can roll back to this data.
            store.report_previous_data(major_of(layout.data), own)
            if cluster.leader and cluster.leader.name == store.name and desired in lineage.read(layout.data):
                # This leader was killed during a rollback, before it could clear the position of the abandoned data.
                store.forget_position()
        waits = True
        wait()


def takes_copy(layout: InstanceLayout, desired: str, own: str) -> bool:
    """Swap in the copy from :mod:`pgherd_instance.jobs.logical_upgrade.replica_copies` if it matches, and return True.

    A copy that does not match is removed. While the DCS has no identifier, both directories are kept.
    """
    note = layout.directory / COPY
    if not note.exists() or not desired.isdigit():
        return False
    copy = layout.beside(note.read_text())
    fits = own != desired and identifier(layout, copy) == desired
    if fits:
        logger.info("switching to the local copy of PostgreSQL %s", major_of(copy))
        lineage.write(copy, (*lineage.read(layout.data), own, desired))
        _exchange(layout, Journal(Phase.EXCHANGE, major_of(layout.data), major_of(copy)), copy, layout.old)
    else:
        delete_data(copy)
    note.unlink()
    return fits


def report_kept_data(layout: InstanceLayout, store: Dcs, state: str = "") -> None:
    """Annotate the pod with the previous data that it keeps. A new pod on the same volume must repeat this.

    ``state`` is the state of replication to the previous version.
    """
    previous = min(kept(layout), key=is_spare, default=None)
    if not state and (layout.directory / FOLLOWS).exists():
        # Replication to the previous version starts shortly after this.
        state = CATCHES_UP
    report = (major_of(previous), identifier(layout, previous), state) if previous else ("", "")
    store.report_previous_data(
        *report,
        spare=previous is not None and is_spare(previous),
        superseded=all(map(superseded.is_recorded, kept(layout))),
    )


def _swap_in_kept(layout: InstanceLayout, store: Dcs, directory: Path) -> None:
    """Swap in the kept data, and clear the DCS state that would keep this member from becoming the leader."""
    current, previous = major_of(layout.data), major_of(directory)
    logger.warning("switching to the kept data of PostgreSQL %s", previous)
    own = identifier(layout, layout.data)
    lineage.write(directory, (*lineage.read(layout.data), *lineage.read(directory), own, identifier(layout, directory)))
    returns.note(layout, directory)
    # After a restore, both have the same version, so the name needs the identifier.
    aside = layout.kept(own if current == previous else current)
    _exchange(layout, Journal(Phase.EXCHANGE, current, previous), directory, aside)
    store.forget_position()
    store.forget_synchronous()
    report_kept_data(layout, store)


def _leader(layout: InstanceLayout, cluster: Cluster, desired: str) -> Leader | None:
    """Connect to the leader. Return None unless it accepts writes and has the expected system identifier."""
    member = cluster.leader.member if cluster.leader else None
    if member is None or not member.conn_url:
        return None
    try:
        server = psycopg.connect(
            member.conn_url,
            user=layout.superuser.name,
            password=layout.superuser.password,
            dbname="postgres",
            connect_timeout=5,
            autocommit=True,
        )
        row = server.execute(ABOUT, (int(desired),)).fetchone()
    except psycopg.Error as error:
        logger.info("leader %s: %s", member.name, str(error).strip())
        return None
    return Leader(server, str(row[0]), str(row[1]), int(row[2])) if row else None


def _join(layout: InstanceLayout, store: Dcs, own: str, leader: Leader) -> None:
    if own not in leader.read(lineage.FILE).decode().split():
        raise ConfigurationError(
            str(layout.data),
            "belongs to another cluster and was left untouched",
            "delete the volume if it is no longer needed",
        )
    replaced = Replaced.parse(leader.whole(FILE).decode())
    if replaced is not None and replaced.identifier == own and not layout.spare(own).exists():
        _keep_replaced(layout, own, leader)
        return
    current = major_of(layout.data)
    entry = Journal(Phase.EXCHANGE, current, leader.major)
    described = leader.whole(f"../{layout.directory.name}/{snapshot.LINKS}")
    description: Mapping[str, Any] = json.loads(described) if described else {}
    fits = bool(description) and description["identifiers"][0] == own
    is_rollback = int(current) > int(leader.major)
    keeps = is_rollback or (fits and description["keeper"] == store.name)
    if keeps and disk_space.measure(layout.root).has_space_for(leader.size + WAL):
        logger.warning("keeping the data of PostgreSQL %s; copying the leader", current)
        for directory in kept(layout):
            delete_data(directory)
        is_superseded = not is_rollback and _is_replica_up_to(layout, description["checkpoint"])
        layout.data.rename(layout.kept(current))
        whole_files.sync(layout.root)
        if is_superseded:
            superseded.record(layout.kept(current))
        return
    if (
        fits
        and not is_rollback
        and _stopped_at(layout, description["checkpoint"])
        and _build(layout, leader, description)
    ):
        _exchange(layout, entry, layout.new, layout.old)
        logger.info("joined PostgreSQL %s with hard links to the files of PostgreSQL %s", leader.major, current)
        return
    logger.warning("cannot reuse the data of PostgreSQL %s; copying the leader", current)
    # Its hard links would keep the old files' space allocated.
    delete_data(layout.new)
    delete_data(layout.old)
    layout.data.rename(layout.old)
    delete_data(layout.old)


def _keep_replaced(layout: InstanceLayout, own: str, leader: Leader) -> None:
    """Keep the local data as a spare. It may have rows that no other member has, so it is never deleted here."""
    if not disk_space.measure(layout.root).has_space_for(leader.size + WAL):
        raise ConfigurationError(
            str(layout.data),
            "was replaced by a restore, and the volume has no space for the restored data next to it",
            "increase spec.volume.size, or run pgherd restore NAME --back",
        )
    logger.warning("keeping the replaced data; copying the leader")
    layout.data.rename(layout.spare(own))
    whole_files.sync(layout.root)


def _exchange(layout: InstanceLayout, entry: Journal, origin: Path, aside: Path) -> None:
    complete_exchange(layout, journal.write(layout, entry.exchange(origin, aside)))


def complete_exchange(layout: InstanceLayout, entry: Journal) -> None:
    """Complete a follower's directory swap, which may have begun before a pod restart."""
    journal.exchange(layout, entry)
    if layout.old.name in entry.folders:
        delete_data(layout.old)
    journal.write(layout, entry.at(Phase.DONE))


def _stopped_at(layout: InstanceLayout, checkpoint: str) -> bool:
    """Return True if the last local restartpoint is the old primary's shutdown checkpoint, so no write is missing."""
    state = control(layout, layout.data)
    at_rest = state.get("Database cluster state") == "shut down in recovery"
    if at_rest and state.get("Latest checkpoint location") == checkpoint:
        return True
    logger.warning("this replica stopped at %s, the primary at %s", state.get("Latest checkpoint location"), checkpoint)
    return False


def _is_replica_up_to(layout: InstanceLayout, checkpoint: str) -> bool:
    """Return True if the local data is a replica's that has nothing after the old primary's shutdown checkpoint."""
    state = control(layout, layout.data)
    is_replica = state.get("Database cluster state") in ("shut down in recovery", "in archive recovery")
    if not is_replica or parse_lsn(state["Latest checkpoint location"]) > parse_lsn(checkpoint):
        return False
    # A server that accepted writes after that checkpoint was promoted first.
    return int(state["Min recovery ending loc's timeline"]) <= int(state["Latest checkpoint's TimeLineID"])


def _build(layout: InstanceLayout, leader: Leader, description: Mapping[str, Any]) -> bool:
    """Build the new data directory. Return False if a file is missing or the volume is full."""
    try:
        return _link(layout, leader, description)
    except OSError as error:
        logger.warning("cannot build the new data from hard links: %s", error)
        return False


def _link(layout: InstanceLayout, leader: Leader, description: Mapping[str, Any]) -> bool:
    delete_data(layout.new)
    layout.new.mkdir(mode=0o700)
    with tarfile.open(fileobj=_Remote(leader, f"../{layout.directory.name}/{snapshot.FILES}"), mode="r|") as archive:
        # Trusted, because our own leader wrote it. Python before 3.11.4 has no filters.
        archive.extraction_filter = getattr(tarfile, "fully_trusted_filter", None)
        archive.extractall(layout.new)
    if not (layout.new / CONTROL).exists():
        return False
    for name, origin in _own(layout, description["links"]):
        if not (layout.data / origin).exists():
            logger.warning("%s is missing here", origin)
            return False
        os.link(layout.data / origin, layout.new / name)
    (layout.new / "standby.signal").touch()
    synced = run(layout, [layout.program(leader.major, "initdb"), "--sync-only", "-D", str(layout.new)])
    return synced.returncode == 0


def _own(layout: InstanceLayout, links: Sequence[tuple[str, str, int]]) -> Iterator[tuple[str, str]]:
    """Yield the links, except for files that replicas lack: unlogged tables, and maps that are created on demand."""
    for name, origin, size in links:
        base, _, fork = Path(name).name.partition("_")
        unlogged = layout.new / Path(name).parent / f"{base.partition('.')[0]}_init"
        optional = fork in ("fsm", "vm") or size == 0 or "." in base
        if unlogged.exists() or (optional and not (layout.data / origin).exists()):
            continue
        yield name, origin


class _Remote(RawIOBase):
    """A file on the leader, read sequentially."""

    def __init__(self, leader: Leader, name: str) -> None:
        self._leader, self._name = leader, name
        self._offset = 0
        self._left = b""

    def piece(self) -> bytes:
        data = self._leader.read(self._name, self._offset)
        self._offset += len(data)
        return data

    def readable(self) -> bool:
        return True

    def read(self, size: int = -1) -> bytes:
        while size < 0 or len(self._left) < size:
            if not (data := self.piece()):
                break
            self._left += data
        size = len(self._left) if size < 0 else size
        result, self._left = self._left[:size], self._left[size:]
        return result
