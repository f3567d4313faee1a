"""Copies logical slots from the primary to a replica, and keeps those of clients at its position before a switchover.

A slot cannot be created at an earlier position, so the replica gets its state file during a restart. It also gets the
older WAL, and the snapshots without which decoding would skip the transactions that were open at the slot's position.

Invariant: while the session on the primary lasts, temporary slots there keep the WAL and the catalog rows that the
copies need. No step with a stopped server depends on the primary.
"""

from __future__ import annotations

import contextlib
import shutil
from collections.abc import Callable, Collection, Iterator, Mapping
from pathlib import Path

from psycopg import errors

from pgarchive.names import Segment, is_segment
from pgarchive.system.durability import sync
from pgarchive.system.waiting import within
from pgherd_instance.postgres import logical_slots, sessions
from pgherd_instance.postgres.data_directory import delete_scratch
from pgherd_instance.postgres.logical_slots import DIRECTORY, WAL_HOLD, LogicalSlot, Mark
from pgherd_instance.system import disk_space
from pgherd_instance.system.errors import InstanceError
from pgherd_instance.system.volume import VolumeLayout
from pgjobs.values import format_lsn

SYNCED_WITHIN = 5.0
"""Seconds in which PostgreSQL's own copy of a slot must reach the primary's position, or it is replaced."""
REPLAYED_WITHIN = 30.0
PIECE = 16 * 1024 * 1024
LOGIN = "-c search_path=pg_catalog -c role=none -c statement_timeout=0 -c log_min_duration_statement=-1"
_DECODING_FILES = ("pg_logical/snapshots", "pg_logical/mappings")
_HOLD = """
SELECT pg_copy_logical_replication_slot(name, 'pgherd_hold_' || pg_backend_pid() || '_' || left(md5(name), 8), true)
FROM ((SELECT slot_name FROM pg_replication_slots WHERE slot_name = ANY (%(names)s) ORDER BY restart_lsn LIMIT 1) UNION
      (SELECT slot_name FROM pg_replication_slots WHERE slot_name = ANY (%(names)s)
       ORDER BY age(catalog_xmin) DESC LIMIT 1)) AS oldest (name)
"""
_OLDEST = "SELECT (min(restart_lsn - '0/0'))::bigint FROM pg_replication_slots WHERE slot_name = ANY (%s)"
_ROOM = """
SELECT current_setting('wal_level') = 'logical' AND count(*) + %s <= current_setting('max_replication_slots')::int
FROM pg_replication_slots WHERE NOT temporary AND slot_name <> ALL (%s)
"""
_DECLARABLE = """
SELECT slot_name::text, database::text, plugin::text FROM pg_replication_slots AS s
WHERE slot_name = ANY (%s) AND restart_lsn IS NOT NULL AND confirmed_flush_lsn IS NOT NULL AND NOT pg_is_in_recovery()
    AND to_jsonb(s) ->> 'failover' IS DISTINCT FROM 'true'
"""
_KEEP_WAL = "SELECT (lsn - '0/0')::bigint FROM pg_create_physical_replication_slot(%s, true)"
_DROP = "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = %s"
_SEGMENT_SIZE = "SELECT pg_size_bytes(current_setting('wal_segment_size'))"

Restart = Callable[[Callable[[], None]], None]
"""Stops the replica's server, calls its argument, and starts the server again. Raises InstanceError."""


class SlotCopies:
    """The copies on the replica with ``data``. All methods raise InstanceError, psycopg.Error and OSError."""

    def __init__(self, data: Path, primary: sessions.Session, restart: Restart) -> None:
        self._data, self._primary, self._restart = data, primary, restart
        self._staging = VolumeLayout(data).directory / "slots"
        self._sessions: dict[str, sessions.Session] = {}
        self._copied: set[str] = set()
        self._left_to_postgresql: set[str] = set()

    def close(self) -> None:
        while self._sessions:
            self._sessions.popitem()[1].close()

    def follow(self, declared: Collection[str]) -> Collection[str]:
        """Bring the copies up to date, except Patroni's of the ``declared`` slots. Return the primary's slots."""
        present = logical_slots.by_name(self._primary.execute(logical_slots.QUERY))
        slots = {name: one for name, one in present.items() if one.is_usable and (one.failover or name not in declared)}
        for name in self._copied - present.keys():
            self._local().execute(_DROP, (name,))
            self._copied.remove(name)
        if missing := self._missing(slots):
            self._copy(missing)
            self._copied.update(missing)
        for name, copy in self._read().items():
            if name in self._copied & slots.keys() and not copy.synced and not copy.has_reached(slots[name].confirmed):
                position = format_lsn(slots[name].confirmed or 0)
                self._local(copy.database).execute("SELECT pg_replication_slot_advance(%s, %s)", (name, position))
        return present.keys()

    def absent(self, names: Collection[str]) -> set[str]:
        """Return the names of which the replica has no logical slot."""
        return set(names) - self._read().keys()

    def copy_declared(self, declared: Mapping[str, Mapping[str, str]]) -> list[str]:
        """Copy the slots that the primary has as they are declared, and return their names. Patroni advances them."""
        rows = self._primary.execute(_DECLARABLE, (list(declared),)).fetchall()
        wanted = {(name, one.get("database"), one.get("plugin")) for name, one in declared.items()}
        if names := sorted(row[0] for row in rows if row in wanted):
            self._copy(names)
        return names

    def _local(self, database: str = "postgres") -> sessions.Session:
        if database not in self._sessions:
            self._sessions[database] = sessions.connect(sessions.local(), database, options=LOGIN)
        return self._sessions[database]

    def _read(self) -> dict[str, LogicalSlot]:
        return logical_slots.by_name(self._local().execute(logical_slots.QUERY))

    def _missing(self, slots: Mapping[str, LogicalSlot]) -> list[str]:
        new = slots.keys() - self._copied - self._left_to_postgresql
        synced = {name for name, copy in self._read().items() if copy.synced} & new

        def lagging() -> set[str]:
            return synced - {name for name, copy in self._read().items() if copy.has_reached(_position(slots, name))}

        if synced:
            within(SYNCED_WITHIN, lambda: not lagging())
            self._left_to_postgresql |= synced - lagging()
        return sorted(new - self._left_to_postgresql)

    def _copy(self, names: list[str]) -> None:
        if not sessions.value(self._local(), _ROOM, len(names), [*names, WAL_HOLD]):
            raise InstanceError("its wal_level is not logical, or its max_replication_slots is too low")
        # Without a free slot, the copies have the short risk that Patroni's copies have.
        with contextlib.suppress(errors.ConfigurationLimitExceeded, errors.DuplicateObject):
            self._primary.execute(_HOLD, {"names": names})
        self._local().execute(_DROP, (WAL_HOLD,))
        kept_from = sessions.value(self._local(), _KEEP_WAL, WAL_HOLD)
        try:
            self._stage(names, kept_from)
            # After a failover, a slot that is ahead of the WAL would skip the first commits.
            end = sessions.value(self._primary, "SELECT pg_current_wal_flush_lsn()")
            replayed = "SELECT pg_last_wal_replay_lsn() >= %s::pg_lsn"
            if not within(REPLAYED_WITHIN, lambda: sessions.value(self._local(), replayed, end)):
                raise InstanceError(f"it lags more than {REPLAYED_WITHIN:.0f} s behind the primary")
            self.close()
            self._restart(lambda: self._install(names))
        finally:
            delete_scratch(self._staging)

    def _stage(self, names: list[str], kept_from: int) -> None:
        """Fetch the files. The replica has the WAL from ``kept_from`` on."""
        delete_scratch(self._staging)
        size = sessions.value(self._primary, _SEGMENT_SIZE)
        needed = range(sessions.value(self._primary, _OLDEST, names) // size * size, kept_from // size * size)
        for name in names:
            if not self._fetch(f"{DIRECTORY}/{name}/state"):
                raise InstanceError(f"the slot {name} was dropped during its copy")
            Mark.OF_PRIMARY.put_on(self._staging, name)
        segments = [one for one in self._list("pg_wal") if is_segment(one) and Segment.parse(one, size).start in needed]
        for directory in (self._data, self._data / "pg_wal"):
            if segments and not disk_space.measure(directory).has_space_for(len(segments) * size):
                raise InstanceError(f"it has no space for {len(segments) * size >> 20} MiB of unread WAL")
        for segment in segments:
            if not self._fetch(f"pg_wal/{segment}"):
                raise InstanceError(f"the primary has removed {segment}")
        for folder in _DECODING_FILES:
            for name in self._list(folder):
                self._fetch(f"{folder}/{name}")

    def _list(self, folder: str) -> list[str]:
        names = self._primary.execute("SELECT pg_ls_dir(%s)", (folder,))
        return [name for (name,) in names if not name.endswith(".tmp")]

    def _fetch(self, name: str) -> bool:
        """Stage a file of the primary. Return False if it is gone."""
        target = self._staging / name
        target.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        target.touch(mode=0o600)
        with target.open("wb") as file:
            while True:
                arguments = (name, file.tell(), PIECE)
                read = self._primary.execute("SELECT pg_read_binary_file(%s, %s, %s, true)", arguments, binary=True)
                ((piece,),) = read.fetchall()
                if piece is None:
                    target.unlink()
                    return False
                if file.write(piece) < PIECE:
                    break
        sync(target)
        return True

    def _install(self, names: list[str]) -> None:
        """Move the files into the stopped data. The slots come last, each in one rename."""
        for folder in ("pg_wal", *_DECODING_FILES):
            for file in self._staged(folder):
                if not (target := self._data / folder / file.name).exists():
                    if folder == "pg_wal":
                        # The replica has removed the file before, so it does not owe it to the archive.
                        (target.parent / "archive_status" / f"{file.name}.done").touch(mode=0o600)
                    sync(shutil.move(file, target))
            sync(self._data / folder)
        slots = self._data / DIRECTORY
        for name in (WAL_HOLD, *names):
            if (slots / name).exists():
                # PostgreSQL would delete a directory with this suffix at its start.
                shutil.rmtree((slots / name).rename(slots / f"{name}.tmp"))
        for name in names:
            sync(self._staging / DIRECTORY / name)
            (self._staging / DIRECTORY / name).rename(slots / name)
        sync(slots)

    def _staged(self, folder: str) -> Iterator[Path]:
        return (self._staging / folder).glob("*")


def _position(slots: Mapping[str, LogicalSlot], name: str) -> int | None:
    return slots[name].confirmed if name in slots else None
