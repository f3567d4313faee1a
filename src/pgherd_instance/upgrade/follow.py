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
from pgherd_instance.archive import returns
from pgherd_instance.data import disk_space
from pgherd_instance.errors import ConfigurationError
from pgherd_instance.upgrade import journal, lineage, snapshot, superseded
from pgherd_instance.upgrade.journal import Journal, Phase
from pgherd_instance.upgrade.lock import CATCHES_UP, COPY, FOLLOWS
from pgherd_instance.upgrade.place import CONTROL, Place, control, identifier, is_spare, kept, major_of, remove, run
from pgherd_instance.upgrade.replaced import FILE, Replaced
from pgherd_instance.upgrade.store import Store, wait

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


def follow(place: Place, store: Store) -> None:
    """Return once the local data matches the DCS, or is gone so that Patroni copies the leader.

    :raises ConfigurationError: the data belongs to another cluster.
    """
    waits = False
    while True:
        cluster = store.read()
        desired, own = cluster.initialize or "", identifier(place, place.data)
        if takes_copy(place, desired, own):
            return
        if not desired.isdigit() or own in ("", desired):
            if waits:
                store.forget_position()
            return
        returning = (directory for directory in kept(place) if not is_spare(directory))
        previous = next((directory for directory in returning if identifier(place, directory) == desired), None)
        if previous is not None:
            _swap_in_kept(place, store, previous)
            return
        leader = _leader(place, cluster, desired)
        if leader is not None:
            with leader.server:
                _join(place, store, own, leader)
            return
        if not waits:
            logger.warning("the local system identifier differs from the cluster's; waiting for its leader")
            # If the leader and the new data are lost, the user can roll back to this data.
            store.report_previous_data(major_of(place.data), own)
            if cluster.leader and cluster.leader.name == store.name and desired in lineage.read(place.data):
                # This leader was killed during a rollback, before it could clear the position of the abandoned data.
                store.forget_position()
        waits = True
        wait()


def takes_copy(place: Place, desired: str, own: str) -> bool:
    """Swap in the copy from :mod:`pgherd_instance.logical_upgrade.replica_copies` if it matches, and return True.

    A copy that does not match is removed. While the DCS has no identifier, both directories are kept.
    """
    note = place.directory / COPY
    if not note.exists() or not desired.isdigit():
        return False
    copy = place.data.with_name(note.read_text())
    fits = own != desired and identifier(place, copy) == desired
    if fits:
        logger.info("switching to the local copy of PostgreSQL %s", major_of(copy))
        lineage.write(copy, (*lineage.read(place.data), own, desired))
        _exchange(place, Journal(Phase.EXCHANGE, major_of(place.data), major_of(copy)), copy, place.old)
    else:
        remove(copy)
    note.unlink()
    return fits


def report_kept_data(place: Place, store: Store, state: str = "") -> None:
    """Annotate the pod with the previous data that it keeps. A new pod on the same volume must repeat this.

    ``state`` is the state of replication to the previous version.
    """
    previous = min(kept(place), key=is_spare, default=None)
    if not state and (place.directory / FOLLOWS).exists():
        # Replication to the previous version starts shortly after this.
        state = CATCHES_UP
    report = (major_of(previous), identifier(place, previous), state) if previous else ("", "")
    store.report_previous_data(
        *report,
        spare=previous is not None and is_spare(previous),
        superseded=all(map(superseded.is_recorded, kept(place))),
    )


def _swap_in_kept(place: Place, store: Store, directory: Path) -> None:
    """Swap in the kept data, and clear the DCS state that would keep this member from becoming the leader."""
    current, previous = major_of(place.data), major_of(directory)
    logger.warning("switching to the kept data of PostgreSQL %s", previous)
    own = identifier(place, place.data)
    lineage.write(directory, (*lineage.read(place.data), *lineage.read(directory), own, identifier(place, directory)))
    returns.note(place, directory)
    # After a restore, both have the same version, so the name needs the identifier.
    aside = place.kept(own if current == previous else current)
    _exchange(place, Journal(Phase.EXCHANGE, current, previous), directory, aside)
    store.forget_position()
    store.forget_synchronous()
    report_kept_data(place, store)


def _leader(place: Place, cluster: Cluster, desired: str) -> Leader | None:
    """Connect to the leader. Return None unless it accepts writes and has the expected system identifier."""
    member = cluster.leader.member if cluster.leader else None
    if member is None or not member.conn_url:
        return None
    try:
        server = psycopg.connect(
            member.conn_url,
            user=place.superuser.name,
            password=place.superuser.password,
            dbname="postgres",
            connect_timeout=5,
            autocommit=True,
        )
        row = server.execute(ABOUT, (int(desired),)).fetchone()
    except psycopg.Error as error:
        logger.info("leader %s: %s", member.name, str(error).strip())
        return None
    return Leader(server, str(row[0]), str(row[1]), int(row[2])) if row else None


def _join(place: Place, store: Store, own: str, leader: Leader) -> None:
    if own not in leader.read(lineage.FILE).decode().split():
        raise ConfigurationError(
            str(place.data),
            "belongs to another cluster and was left untouched",
            "delete the volume if it is no longer needed",
        )
    replaced = Replaced.parse(leader.whole(FILE).decode())
    if replaced is not None and replaced.identifier == own and not place.spare(own).exists():
        _keep_replaced(place, own, leader)
        return
    current = major_of(place.data)
    entry = Journal(Phase.EXCHANGE, current, leader.major)
    described = leader.whole(f"../{place.directory.name}/{snapshot.LINKS}")
    description: Mapping[str, Any] = json.loads(described) if described else {}
    fits = bool(description) and description["identifiers"][0] == own
    is_rollback = int(current) > int(leader.major)
    keeps = is_rollback or (fits and description["keeper"] == store.name)
    if keeps and disk_space.measure(place.data.parent).has_space_for(leader.size + WAL):
        logger.warning("keeping the data of PostgreSQL %s; copying the leader", current)
        for directory in kept(place):
            remove(directory)
        is_superseded = not is_rollback and _is_replica_up_to(place, description["checkpoint"])
        place.data.rename(place.kept(current))
        journal.sync(place.data.parent)
        if is_superseded:
            superseded.record(place.kept(current))
        return
    if (
        fits
        and not is_rollback
        and _stopped_at(place, description["checkpoint"])
        and _build(place, leader, description)
    ):
        _exchange(place, entry, place.new, place.old)
        logger.info("joined PostgreSQL %s with hard links to the files of PostgreSQL %s", leader.major, current)
        return
    logger.warning("cannot reuse the data of PostgreSQL %s; copying the leader", current)
    # Its hard links would keep the old files' space allocated.
    remove(place.new)
    remove(place.old)
    place.data.rename(place.old)
    remove(place.old)


def _keep_replaced(place: Place, own: str, leader: Leader) -> None:
    """Keep the local data as a spare. It may have rows that no other member has, so it is never deleted here."""
    if not disk_space.measure(place.data.parent).has_space_for(leader.size + WAL):
        raise ConfigurationError(
            str(place.data),
            "was replaced by a restore, and the volume has no space for the restored data next to it",
            "increase spec.volume.size, or run pgherd restore NAME --back",
        )
    logger.warning("keeping the replaced data; copying the leader")
    place.data.rename(place.spare(own))
    journal.sync(place.data.parent)


def _exchange(place: Place, entry: Journal, origin: Path, aside: Path) -> None:
    complete_exchange(place, journal.write(place, entry.exchange(origin, aside)))


def complete_exchange(place: Place, entry: Journal) -> None:
    """Complete a follower's directory swap, which may have begun before a pod restart."""
    journal.exchange(place, entry)
    if place.old.name in entry.folders:
        remove(place.old)
    journal.write(place, entry.at(Phase.DONE))


def _stopped_at(place: Place, checkpoint: str) -> bool:
    """Return True if the last local restartpoint is the old primary's shutdown checkpoint, so no write is missing."""
    state = control(place, place.data)
    at_rest = state.get("Database cluster state") == "shut down in recovery"
    if at_rest and state.get("Latest checkpoint location") == checkpoint:
        return True
    logger.warning("this replica stopped at %s, the primary at %s", state.get("Latest checkpoint location"), checkpoint)
    return False


def _is_replica_up_to(place: Place, checkpoint: str) -> bool:
    """Return True if the local data is a replica's that has nothing after the old primary's shutdown checkpoint."""
    state = control(place, place.data)
    is_replica = state.get("Database cluster state") in ("shut down in recovery", "in archive recovery")
    if not is_replica or parse_lsn(state["Latest checkpoint location"]) > parse_lsn(checkpoint):
        return False
    # A server that accepted writes after that checkpoint was promoted first.
    return int(state["Min recovery ending loc's timeline"]) <= int(state["Latest checkpoint's TimeLineID"])


def _build(place: Place, leader: Leader, description: Mapping[str, Any]) -> bool:
    """Build the new data directory. Return False if a file is missing or the volume is full."""
    try:
        return _link(place, leader, description)
    except OSError as error:
        logger.warning("cannot build the new data from hard links: %s", error)
        return False


def _link(place: Place, leader: Leader, description: Mapping[str, Any]) -> bool:
    remove(place.new)
    place.new.mkdir(mode=0o700)
    with tarfile.open(fileobj=_Remote(leader, f"../{place.directory.name}/{snapshot.FILES}"), mode="r|") as archive:
        # Trusted, because our own leader wrote it. Python before 3.11.4 has no filters.
        archive.extraction_filter = getattr(tarfile, "fully_trusted_filter", None)
        archive.extractall(place.new)
    if not (place.new / CONTROL).exists():
        return False
    for name, origin in _own(place, description["links"]):
        if not (place.data / origin).exists():
            logger.warning("%s is missing here", origin)
            return False
        os.link(place.data / origin, place.new / name)
    (place.new / "standby.signal").touch()
    synced = run(place, [place.program(leader.major, "initdb"), "--sync-only", "-D", str(place.new)])
    return synced.returncode == 0


def _own(place: Place, links: Sequence[tuple[str, str, int]]) -> Iterator[tuple[str, str]]:
    """Yield the links, except for files that replicas lack: unlogged tables, and maps that are created on demand."""
    for name, origin, size in links:
        base, _, fork = Path(name).name.partition("_")
        unlogged = place.new / Path(name).parent / f"{base.partition('.')[0]}_init"
        optional = fork in ("fsm", "vm") or size == 0 or "." in base
        if unlogged.exists() or (optional and not (place.data / origin).exists()):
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
