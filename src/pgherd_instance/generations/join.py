"""Brings a member's data in line with the system identifier in the DCS, before PostgreSQL starts.

The first matching case applies:

* This member has previous data with that identifier, and swaps it in. This is a rollback, or the end of a restore
  without a server. The member becomes the leader, because no other member has that data.
* This member has prepared a copy in a logical upgrade. It swaps that in once it has caught up with the leader.
* The leader was upgraded, and this member stopped at the same checkpoint. The new data is built from hard links and the
  leader's snapshot. The keeper does not do this, because writes through the links would corrupt the data that it keeps.
* The local data is an ancestor or descendant of the leader's, so the member copies the leader. If there is space, it
  keeps data that a rollback needs, or that contains the writes after a rolled-back upgrade. While only the leader has
  the new data, it keeps any data until its copy is complete (:mod:`fallback`). Without space for that, one member lets
  the others go first (:mod:`second_copy`).
* The leader's record asks every member to keep this data. The member keeps it as a spare and copies the leader.
* Only the local record names both, because the leader's data is from an earlier backup. The member keeps its data,
  which may have no other copy, and copies the leader.
* The data belongs to another cluster. It is left untouched, and the member does not start.

Without a leader nothing is touched either, because the local data may be the only copy (:mod:`stranded`).
"""

from __future__ import annotations

import json
import logging
import os
import tarfile
import time
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from io import BufferedReader, RawIOBase
from pathlib import Path
from typing import Any

import psycopg
from patroni.dcs import Cluster

from pgarchive.history import Generation, SwitchKind
from pgarchive.system.waiting import within
from pgherd_instance.config.environment import Role
from pgherd_instance.dcs.client import Dcs, wait
from pgherd_instance.generations import (
    fallback,
    history,
    journal,
    previous,
    second_copy,
    snapshot,
    standby_copy,
    stranded,
)
from pgherd_instance.generations.deletion import Cause, delete_generation
from pgherd_instance.generations.fallback import Fallback
from pgherd_instance.generations.history import Record
from pgherd_instance.generations.journal import Journal, Kind, Phase
from pgherd_instance.postgres import local_files, recovery_report, sessions
from pgherd_instance.postgres.data_directory import CONTROL, control, delete_scratch, identifier
from pgherd_instance.postgres.programs import InstanceLayout, run
from pgherd_instance.postgres.sessions import Session
from pgherd_instance.system import disk_space, tablespaces
from pgherd_instance.system.errors import ConfigurationError
from pgherd_instance.system.volume import major_of
from pgjobs.values import parse_lsn

logger = logging.getLogger(__name__)

PIECE = 8 * 1024 * 1024
WAL = 64 * 1024 * 1024
"""Extra bytes for the WAL that is written during the copy."""
KEEPER_LEADS_WITHIN = 60.0
"""Seconds for which a replica leaves a rollback to the member that kept the previous data, which may have more rows."""
PROMOTED_WITHIN = 2.0
"""Seconds for which a session awaits the leader's promotion, because a query costs less than a new login."""
EXISTS = "SELECT (pg_catalog.pg_stat_file(%s, true)).size IS NOT NULL"
READ = "SELECT pg_catalog.pg_read_binary_file(%s, %s, %s, true)"
ABOUT = """
SELECT pg_catalog.current_setting('data_directory'), pg_catalog.current_setting('server_version_num')::int / 10000,
       (SELECT pg_catalog.sum(pg_catalog.pg_database_size(oid))::bigint FROM pg_catalog.pg_database)
FROM pg_catalog.pg_control_system()
WHERE system_identifier = %s AND NOT pg_catalog.pg_is_in_recovery()
"""


@dataclass(frozen=True)
class Leader:
    """A connection to the leader. ``size`` is the total of its databases, in bytes."""

    server: Session
    data: str
    major: str
    size: int
    identifier: str = ""

    def read(self, name: str, offset: int, length: int) -> bytes:
        """Read from a file, relative to the leader's data directory. Empty at the end, or if the file is missing."""
        row = self.server.execute(READ, (os.path.join(self.data, name), offset, length), binary=True).fetchone()
        return bytes(row[0]) if row and row[0] else b""

    def whole(self, name: str) -> bytes:
        return b"".join(iter(partial(_Remote(self, name).read, PIECE), b""))

    def has(self, name: str) -> bool:
        """True if the file exists, even an empty one."""
        return bool(sessions.value(self.server, EXISTS, os.path.join(self.data, name)))


def follow(layout: InstanceLayout, dcs: Dcs, replication: Role, archive: Mapping[str, str]) -> None:
    """Return once the local data matches the DCS, or is gone so that Patroni copies the leader.

    ``archive`` has the variables of the cluster's archive, if it has one.

    :raises ConfigurationError: the data belongs to another cluster.
    """
    fallback.release(layout)
    aside, report = fallback.find(layout), stranded.Report(layout, dcs, archive)
    awaited, has_met_leader = aside.identifier if aside else "", aside is not None
    while True:
        cluster, aside = dcs.read(), fallback.find(layout)
        data = aside.directory if aside else layout.data
        desired, own = cluster.initialize or "", identifier(layout, data)
        if aside and (not desired.isdigit() or own == desired or previous.find(layout, desired)):
            fallback.take_back(layout, aside)
            continue
        copy = standby_copy.find(layout, desired, own)
        if not desired.isdigit() or own in ("", desired):
            if own == desired and awaited not in ("", desired):
                _roll_back(layout, dcs, awaited, has_met_leader=has_met_leader, is_stranded=report.is_stranded)
            elif awaited not in ("", desired):
                dcs.reset_after_switch(swapped=False)
            return
        if (directory := previous.find(layout, desired)) is not None:
            # Data that has never served was prepared by a restore.
            has_served = any(desired in Record.read(one).identifiers for one in (layout.data, directory))
            _swap_in(layout, dcs, SwitchKind.ROLLBACK if has_served else SwitchKind.RESTORE, directory)
            return
        awaited = desired
        if (leader := _leader(layout, cluster, desired)) is not None:
            report.withdraw()
            has_met_leader = True
            if _follow_leader(layout, dcs, leader, copy, replication):
                return
            continue
        report.update(data, desired)
        if cluster.leader and cluster.leader.name == dcs.name and desired in Record.read(data).identifiers:
            # This leader was killed during a rollback, or its release of the lock met another write.
            dcs.reset_after_switch(swapped=False)
            dcs.release_own_lock()
        wait()


def _follow_leader(layout: InstanceLayout, dcs: Dcs, leader: Leader, copy: Path | None, replication: Role) -> bool:
    """Return True if Patroni can start, or False to read the DCS again."""
    try:
        with leader.server:
            if aside := fallback.find(layout):
                fallback.record(layout, Fallback(aside.directory, leader.identifier, leader.major))
            elif copy is not None:
                return _take_copy(layout, dcs, copy, leader, replication)
            else:
                _join(layout, dcs, identifier(layout, layout.data), leader)
    except psycopg.OperationalError as error:
        logger.warning("lost the leader: %s", sessions.message(error))
        wait()
        return False
    return True


def _roll_back(layout: InstanceLayout, dcs: Dcs, awaited: str, *, has_met_leader: bool, is_stranded: bool) -> None:
    """Start on the local data after all. This member never had the ``awaited`` data, so its version is unknown."""
    own = _generation(layout, layout.data)
    history.record_switch(SwitchKind.ROLLBACK, Generation(awaited, 0), own, layout.data, layout.data)
    deadline = time.monotonic() + (KEEPER_LEADS_WITHIN if has_met_leader and not is_stranded else 0)
    while time.monotonic() < deadline:
        if (leader := _leader(layout, dcs.read(), own.identifier)) is not None:
            leader.server.close()
            return
        wait()
    # A leader of the abandoned data has replaced the synchronous replicas, which would bar this member.
    dcs.reset_after_switch(swapped=has_met_leader or not dcs.read().sync.voters)


def _take_copy(layout: InstanceLayout, dcs: Dcs, copy: Path, leader: Leader, replication: Role) -> bool:
    """Swap in the :mod:`standby_copy` and return True, or delete it if it cannot catch up."""
    is_complete = standby_copy.catch_up(layout, copy, leader.server, replication)
    if is_complete:
        _swap_in(layout, dcs, SwitchKind.LOGICAL, copy)
    standby_copy.delete(layout, copy)
    return is_complete


def _swap_in(layout: InstanceLayout, dcs: Dcs, kind: SwitchKind, directory: Path) -> None:
    """Record the switch to complete local data, and swap it in. Only an upgrade leaves no previous data."""
    source, target = _generation(layout, layout.data), _generation(layout, directory)
    if kind is SwitchKind.LOGICAL:
        logger.info("switching to the local copy of PostgreSQL %s", target.major)
        aside = layout.old
    else:
        logger.warning("switching to the previous data of PostgreSQL %s", target.major)
        aside = layout.previous(source.identifier)
    if kind is SwitchKind.ROLLBACK:
        recovery_report.replace_after_rollback(layout.data, directory)
    history.record_switch(kind, source, target, layout.data, directory)
    _exchange(layout, dcs, directory, aside)


def _generation(layout: InstanceLayout, data: Path) -> Generation:
    return Generation(identifier(layout, data), int(major_of(data) or 0))


def _leader(layout: InstanceLayout, cluster: Cluster, desired: str) -> Leader | None:
    """Connect to the leader. Return None unless it accepts writes and has the expected system identifier."""
    member = cluster.leader.member if cluster.leader else None
    if member is None or not member.conn_url:
        return None
    try:
        login = {"user": layout.superuser.name, "password": layout.superuser.password}
        server = sessions.connect(member.conn_url, "postgres", connect_timeout=5, **login)
        within(PROMOTED_WITHIN, lambda: not sessions.value(server, sessions.IS_REPLICA), pause=0.05)
        row = server.execute(ABOUT, (int(desired),)).fetchone()
    except psycopg.Error as error:
        logger.info("leader %s: %s", member.name, str(error).strip())
        return None
    return Leader(server, row[0], str(row[1]), row[2], desired) if row else None


def _join(layout: InstanceLayout, dcs: Dcs, own: str, leader: Leader) -> None:
    record = Record.load(leader.whole)
    has_space = disk_space.measure(layout.root).has_space_for(leader.size + WAL)
    if own not in record.identifiers:
        _keep_unknown_data(layout, own, leader, has_space=has_space)
        return
    if record.replaces == own and not (spare := layout.previous(own, spare=True)).exists():
        if not has_space:
            # It may have rows that no other member has, so it is never deleted here.
            raise ConfigurationError(
                str(layout.data),
                "was replaced by a restore, and the volume has no space for the restored data next to it",
                "increase spec.volume.size, or run pgherd restore NAME --back",
            )
        _keep(layout, spare, leader)
        return
    current = major_of(layout.data)
    described = leader.whole(f"../{layout.directory.name}/{snapshot.LINKS}")
    description: Mapping[str, Any] = json.loads(described) if described else {}
    is_rolled_back = int(current) > int(leader.major)
    is_upgraded = not is_rolled_back and bool(description) and description["identifiers"][0] == own
    if has_space and (is_rolled_back or (is_upgraded and description["keeper"] == dcs.name)):
        previous.make_room(layout, own)
        is_carried = is_upgraded and _is_replica_up_to(layout, description["checkpoint"])
        _keep(layout, layout.previous(own), leader)
        if is_carried:
            previous.record_no_unique_rows(layout.previous(own))
    elif is_upgraded and _stopped_at(layout, description["checkpoint"]) and _build(layout, leader, description):
        _exchange(layout, dcs, layout.new, layout.old)
        logger.info("joined PostgreSQL %s with hard links to the files of PostgreSQL %s", leader.major, current)
    else:
        _make_way(layout, dcs, leader)


def _keep_unknown_data(layout: InstanceLayout, own: str, leader: Leader, *, has_space: bool) -> None:
    """Set aside data that the leader's record lacks. Raises ConfigurationError, and never deletes it."""
    if leader.identifier not in Record.read(layout.data).identifiers:
        raise ConfigurationError(
            str(layout.data),
            "belongs to another cluster and was left untouched",
            "if it is damaged or no longer needed, pgherd rebuild replaces it, and spares any previous data",
        )
    if not has_space:
        raise ConfigurationError(
            str(layout.data),
            "may have rows that exist nowhere else, and the volume has no space for the leader's data next to it",
            "increase spec.volume.size",
        )
    previous.make_room(layout, own)
    _keep(layout, layout.previous(own), leader)


def _make_way(layout: InstanceLayout, dcs: Dcs, leader: Leader) -> None:
    """Empty the data directory. Its data goes only once the new data has a second copy, or cannot get one otherwise."""
    # Its hard links would keep the old files' space allocated.
    delete_scratch(layout.new)
    delete_scratch(layout.old)
    if not second_copy.exists(leader.server, dcs):
        # The copy needs the locations of the tablespaces.
        if disk_space.measure(layout.root).has_space_for(leader.size + WAL) and not tablespaces.exist(layout.data):
            delete_generation(layout.fallback, Cause.REPLACED)
            _keep(layout, layout.fallback, leader)
            return
        needed = f"../{layout.backup_needed.relative_to(layout.root)}"
        second_copy.await_turn(leader.server, dcs, leader.size, partial(leader.has, needed))
    logger.warning("discarding the data of PostgreSQL %s; copying the leader", major_of(layout.data))
    if major_of(layout.data) == leader.major:
        local_files.keep(layout.data)
    delete_generation(layout.data, Cause.REPLACED, through=layout.old)


def _keep(layout: InstanceLayout, directory: Path, leader: Leader) -> None:
    fallback.set_aside(layout, Fallback(directory, leader.identifier, leader.major))


def _exchange(layout: InstanceLayout, dcs: Dcs, origin: Path, aside: Path) -> None:
    entry = Journal(Phase.EXCHANGE, major_of(layout.data), major_of(origin), Kind.JOIN)
    complete_exchange(layout, dcs, journal.write(layout, entry.exchange(origin, aside)))


def complete_exchange(layout: InstanceLayout, dcs: Dcs, entry: Journal) -> None:
    """Complete this member's directory swap, which may have begun before a pod restart."""
    journal.exchange(layout, entry)
    if layout.old.name in entry.folders:
        delete_scratch(layout.old)
    else:
        dcs.reset_after_switch(swapped=True)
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
    except psycopg.OperationalError:
        # Without that leader, the cluster may return to the local data, and no later step would delete this.
        delete_scratch(layout.new)
        raise


def _link(layout: InstanceLayout, leader: Leader, description: Mapping[str, Any]) -> bool:
    delete_scratch(layout.new)
    layout.new.mkdir(mode=0o700)
    files = BufferedReader(_Remote(leader, f"../{layout.directory.name}/{snapshot.FILES}"), PIECE)
    with tarfile.open(fileobj=files, mode="r|") as archive:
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

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        data = self._leader.read(self._name, self._offset, len(buffer))
        buffer[: len(data)] = data
        self._offset += len(data)
        return len(data)
