"""Archives of clusters with a past. One real server plays each primary in turn, and is lost without a shutdown."""

from __future__ import annotations

import shutil
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from datetime import UTC, datetime

from pgarchive.archive import Archive
from pgarchive.archiver.archived_until import archived_until
from pgarchive.archiver.tail_sender import TailSender
from pgarchive.archiver.wal_directory import WalDirectory
from pgarchive.backup import backup
from tests.pgarchive.databases import Source, source
from tests.pgarchive.servers import MAJOR
from tests.support.host.polling import eventually

AT_ONCE = 1e-9
FIRST_LINK = 48
"""Offset of ``xl_prev`` in the first record of a WAL file."""


@dataclass
class Past:
    """Each public method is an event. ``rows`` are those that a replay to the end of the archive must have."""

    source: Source
    rows: set[int] = field(default_factory=set)
    before_mistake: datetime | None = None
    _last_row: int = 0
    _rows_of_replica: frozenset[int] = frozenset()
    _rows_of_primary: set[int] = field(default_factory=set)

    @property
    def variables(self) -> dict[str, str]:
        return {"WALG_FILE_PREFIX": str(self.source.root)}

    def tail(self) -> None:
        """Commit a row that the archive has only in a tail."""
        self._commit()
        data, now = self.source.database.data, time.time()
        sender = TailSender(data, self.source.archive.wal, AT_ONCE)
        eventually(lambda: sender.step() or (archived_until(data) or 0) > now)

    def file(self) -> None:
        """Commit a row, and archive its complete segment."""
        self._commit()
        self._execute("SELECT pg_switch_wal()")
        self._await_archiver()

    def mistake(self) -> None:
        """Drop the database ``crm``, and note the time just before."""
        self._execute("CREATE DATABASE crm STRATEGY file_copy")
        self._commit()
        self.before_mistake = datetime.now(UTC)
        self._execute("DROP DATABASE crm")

    def switchover(self) -> None:
        self.source.database.stop()
        self._promote()

    def lag(self) -> None:
        """From now on, the replica receives nothing."""
        database = self.source.database
        shutil.copytree(database.data, database.folder / "replica", ignore=shutil.ignore_patterns("postmaster.pid"))
        self._rows_of_replica = frozenset(self._rows_of_primary)

    def failover(self) -> None:
        """Promote the replica without the archive."""
        database = self.source.database
        database.stop("immediate")
        if (database.folder / "replica").exists():
            shutil.rmtree(database.data)
            (database.folder / "replica").rename(database.data)
            self._rows_of_primary = set(self._rows_of_replica)
        self._promote()

    def snapshot(self) -> None:
        """Return to the volume as it was at ``lag``. It ends its WAL file in another way than the archived one does."""
        database = self.source.database
        database.stop("immediate")
        shutil.rmtree(database.data)
        (database.folder / "replica").rename(database.data)
        self._rows_of_primary = set(self._rows_of_replica)
        database.start(**self.source.archiving)
        self.switchover()

    def _promote(self) -> None:
        database = self.source.database
        (database.data / "standby.signal").touch()
        database.start(**self.source.archiving)
        self._execute("SELECT pg_promote()")
        self._execute("CHECKPOINT")
        self._await_archiver()

    def _commit(self) -> None:
        self._last_row += 1
        self._execute(f"INSERT INTO event VALUES ({self._last_row})")
        self._rows_of_primary.add(self._last_row)
        self.rows = set(self._rows_of_primary)

    def _await_archiver(self) -> None:
        eventually(lambda: not WalDirectory(self.source.database.data, "").waiting())

    def _execute(self, statement: str) -> None:
        with self.source.database.connect() as connection:
            connection.execute(statement)


@contextmanager
def lost_after(events: str) -> Iterator[Past]:
    """Take a backup, let the named events happen, and kill the last primary."""
    with source(MAJOR, "--wal-segsize=1") as original:
        past, database = Past(original), original.database
        with database.running(**original.archiving) as connection:
            connection.execute("CREATE TABLE event (n int)")
            backup.back_up(original.archive, database.data, database.conninfo, backup.Policy())
            for event in events.split():
                getattr(past, event)()
            database.stop("immediate")
        yield past


def break_link(archive: Archive, name: str) -> None:
    """Store a WAL file again, as if it continued another version of the previous one. That must end with a switch."""
    content = bytearray(b"".join(archive.wal.read(name)))
    content[FIRST_LINK] ^= 8
    stored = next(filter(archive.store.stat, archive.codec.names(f"wal_005/{name}")))
    archive.store.write(stored, archive.codec.encode([bytes(content)]))
