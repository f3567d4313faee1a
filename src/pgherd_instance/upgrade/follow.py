"""A member whose data are not those that the store names gets them before PostgreSQL starts.

The cases, the first that fits:

* This pod keeps whole data with the identifier that the store names: they come back. That is the way back of an
  upgrade, and the member leads then, because nobody else has them.
* The leader was upgraded, and the data here stopped where its former server stopped: the new ones are made of links to
  their files and of the leader's snapshot. Only the chosen keeper does not, because links would spoil what it keeps.
* The data here are an earlier or later form of the leader's: the member copies the leader anew. The former data are
  kept when they are the way back, or hold what was written after an upgrade that is taken back, and there is room.
* The leader's data replaced those here while no server ran: they are kept as a spare, and the member copies the leader.
* The data are of another cluster: nothing is touched, and the member does not start.

As long as nobody leads, nothing is touched either: the data here may be the only ones.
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

from pgherd_instance.data import disk_space
from pgherd_instance.errors import ConfigurationError
from pgherd_instance.upgrade import journal, lineage, snapshot
from pgherd_instance.upgrade.journal import Journal, Phase
from pgherd_instance.upgrade.lock import CATCHES_UP, COPY, FOLLOWS
from pgherd_instance.upgrade.place import CONTROL, Place, control, identifier, is_spare, kept, major_of, remove, run
from pgherd_instance.upgrade.replaced import FILE, Replaced
from pgherd_instance.upgrade.store import Store, wait

logger = logging.getLogger(__name__)

PIECE = 8 * 1024 * 1024
WAL = 64 * 1024 * 1024
"""Bytes that a copy needs beside its databases: WAL that is written meanwhile."""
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
    """``size`` in bytes is that of all databases."""

    server: Server
    data: str
    major: str
    size: int

    def read(self, name: str, offset: int = 0, length: int = PIECE) -> bytes:
        """From a file of its data folder, or beside it; empty at the end, and when there is none."""
        row = self.server.execute(READ, (os.path.join(self.data, name), offset, length), binary=True).fetchone()
        return bytes(row[0]) if row and row[0] else b""

    def whole(self, name: str) -> bytes:
        return b"".join(iter(_Remote(self, name).piece, b""))


def follow(place: Place, store: Store) -> None:
    """Returns when the data are those that the store names, or there are none, so that Patroni copies the leader.

    :raises ConfigurationError: the data belong to another cluster.
    """
    waits = False
    while True:
        cluster = store.look()
        wanted, own = cluster.initialize or "", identifier(place, place.data)
        if takes_copy(place, wanted, own):
            return
        if not wanted.isdigit() or own in ("", wanted):
            if waits:
                store.forget_position()
            return
        returning = (folder for folder in kept(place) if not is_spare(folder))
        former = next((folder for folder in returning if identifier(place, folder) == wanted), None)
        if former is not None:
            _come_back(place, store, former)
            return
        leader = _leader(place, cluster, wanted)
        if leader is not None:
            with leader.server:
                _join(place, store, own, leader)
            return
        if not waits:
            logger.warning("the cluster's data have another identifier than those here; waiting for its leader")
            # When the leader is lost with the new data, a person can name these again.
            store.tell_former_data(major_of(place.data), own)
        waits = True
        wait()


def takes_copy(place: Place, wanted: str, own: str) -> bool:
    """Whether this replica had the new version beforehand (:mod:`pgherd_instance.logical_upgrade.replica_copies`). A
    copy that nobody wants goes. While the store names no data, nobody knows which ones count, and both stay."""
    note = place.folder / COPY
    if not note.exists() or not wanted.isdigit():
        return False
    copy = place.data.with_name(note.read_text())
    fits = own != wanted and identifier(place, copy) == wanted
    if fits:
        logger.info("PostgreSQL %s takes over; its data are here already", major_of(copy))
        lineage.write(copy, (*lineage.read(place.data), own, wanted))
        _exchange(place, Journal(Phase.EXCHANGE, major_of(place.data), major_of(copy)), copy, place.old)
    else:
        remove(copy)
    note.unlink()
    return fits


def tell(place: Place, store: Store) -> None:
    """Say on the pod which former data it keeps; a new pod of the same volume has to say it again."""
    former = min(kept(place), key=is_spare, default=None)
    # The program that lets them follow begins a moment later.
    state = CATCHES_UP if (place.folder / FOLLOWS).exists() else ""
    told = (major_of(former), identifier(place, former), state) if former else ("", "")
    store.tell_former_data(*told, spare=former is not None and is_spare(former))


def _come_back(place: Place, store: Store, folder: Path) -> None:
    """The member will lead: the position of the former leader, which is further, must not keep it from that."""
    present, former = major_of(place.data), major_of(folder)
    logger.warning("the data of PostgreSQL %s come back", former)
    own = identifier(place, place.data)
    lineage.write(folder, (*lineage.read(place.data), *lineage.read(folder), own, identifier(place, folder)))
    # Both may be of one version, and then the version does not tell them apart.
    aside = place.kept(own if present == former else present)
    _exchange(place, Journal(Phase.EXCHANGE, present, former), folder, aside)
    store.forget_position()
    store.forget_synchronous()
    tell(place, store)


def _leader(place: Place, cluster: Cluster, wanted: str) -> Leader | None:
    """None unless it takes writes on the data that the store names."""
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
        row = server.execute(ABOUT, (int(wanted),)).fetchone()
    except psycopg.Error as error:
        logger.info("leader %s: %s", member.name, str(error).strip())
        return None
    return Leader(server, str(row[0]), str(row[1]), int(row[2])) if row else None


def _join(place: Place, store: Store, own: str, leader: Leader) -> None:
    if own not in leader.read(lineage.FILE).decode().split():
        raise ConfigurationError(
            str(place.data),
            "belongs to another cluster, and nothing of it is touched",
            "delete the volume if nobody needs it",
        )
    replaced = Replaced.parse(leader.whole(FILE).decode())
    if replaced is not None and replaced.identifier == own and not place.spare(own).exists():
        _keep_replaced(place, own, leader)
        return
    present = major_of(place.data)
    entry = Journal(Phase.EXCHANGE, present, leader.major)
    described = leader.whole(f"../{place.folder.name}/{snapshot.LINKS}")
    description: Mapping[str, Any] = json.loads(described) if described else {}
    fits = bool(description) and description["identifiers"][0] == own
    returns = int(present) > int(leader.major)
    keeps = returns or (fits and description["keeper"] == store.name)
    if keeps and disk_space.measure(place.data.parent).takes(leader.size + WAL):
        logger.warning("the data of PostgreSQL %s are kept; the leader is copied anew", present)
        for folder in kept(place):
            remove(folder)
        place.data.rename(place.kept(present))
        journal.sync(place.data.parent)
        return
    if fits and not returns and _stopped_at(place, description["checkpoint"]) and _build(place, leader, description):
        _exchange(place, entry, place.new, place.old)
        logger.info("joined PostgreSQL %s by links to the files of PostgreSQL %s", leader.major, present)
        return
    logger.warning("the data of PostgreSQL %s cannot be used; the leader is copied anew", present)
    # Its links would hold the room of the former files.
    remove(place.new)
    remove(place.old)
    place.data.rename(place.old)
    remove(place.old)


def _keep_replaced(place: Place, own: str, leader: Leader) -> None:
    """The data here may have rows that no other member has, so they are never removed for a copy of the leader."""
    if not disk_space.measure(place.data.parent).takes(leader.size + WAL):
        raise ConfigurationError(
            str(place.data),
            "was replaced by an earlier moment, and the volume has no room for a copy of that beside it",
            "a larger spec.volume.size, or pgherd restore NAME --back",
        )
    logger.warning("the data that were replaced are kept; the leader is copied")
    place.data.rename(place.spare(own))
    journal.sync(place.data.parent)


def _exchange(place: Place, entry: Journal, origin: Path, aside: Path) -> None:
    complete_exchange(place, journal.write(place, entry.exchange(origin, aside)))


def complete_exchange(place: Place, entry: Journal) -> None:
    """That of a member that follows, begun here or before the pod ended."""
    journal.exchange(place, entry)
    if place.old.name in entry.folders:
        remove(place.old)
    journal.write(place, entry.at(Phase.DONE))


def _stopped_at(place: Place, checkpoint: str) -> bool:
    """Whether all that the former primary wrote is in the files here: the last restart point is its last checkpoint."""
    state = control(place, place.data)
    at_rest = state.get("Database cluster state") == "shut down in recovery"
    if at_rest and state.get("Latest checkpoint location") == checkpoint:
        return True
    logger.warning(
        "the data here stopped at %s, the primary at %s", state.get("Latest checkpoint location"), checkpoint
    )
    return False


def _build(place: Place, leader: Leader, description: Mapping[str, Any]) -> bool:
    """The new data folder; False when a file is missing that the primary had, or room."""
    try:
        return _link(place, leader, description)
    except OSError as error:
        logger.warning("the new data cannot be made of links: %s", error)
        return False


def _link(place: Place, leader: Leader, description: Mapping[str, Any]) -> bool:
    remove(place.new)
    place.new.mkdir(mode=0o700)
    with tarfile.open(fileobj=_Remote(leader, f"../{place.folder.name}/{snapshot.FILES}"), mode="r|") as archive:
        # Our own leader wrote it. Python before 3.11.4 knows no filter.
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
    """Without what replicas do not have: rows of unlogged tables, and maps that PostgreSQL makes when it needs them."""
    for name, origin, size in links:
        base, _, fork = Path(name).name.partition("_")
        unlogged = place.new / Path(name).parent / f"{base.partition('.')[0]}_init"
        optional = fork in ("fsm", "vm") or size == 0 or "." in base
        if unlogged.exists() or (optional and not (place.data / origin).exists()):
            continue
        yield name, origin


class _Remote(RawIOBase):
    """A file of the leader, read from its beginning to its end."""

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
