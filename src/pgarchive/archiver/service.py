"""The archiver's operations for one PostgreSQL server.

The daemon uses ``Service``. Without the daemon, ``push_one`` and ``fetch_one`` handle a single file.
"""

from __future__ import annotations

import contextlib
import logging
import time
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Protocol

from pgarchive.archiver import promotion, trouble
from pgarchive.archiver.archived_until import archived_until, note_answer, note_end_of_primary
from pgarchive.archiver.disk import Volume
from pgarchive.archiver.loader import Loader
from pgarchive.archiver.sender import AHEAD, Sender
from pgarchive.archiver.standby import is_settled
from pgarchive.archiver.wal_directory import WalDirectory
from pgarchive.errors import ArchiveError, ConfigurationError, Missing, Postponed, Refused, Unavailable
from pgarchive.names import STATE_DIRECTORY, Segment, is_segment
from pgarchive.ownership import heartbeat
from pgarchive.ownership.guard import NotOwner, OwnershipGuard
from pgarchive.replay_path import followed
from pgarchive.wal import WalArchive, open_archive

logger = logging.getLogger(__name__)

PATIENCE = 600.0
"""Seconds that a restore waits for an unavailable store."""
PAUSE = 5.0
NEW_CREDENTIALS = "if the credentials in a Secret have changed, delete the pods one at a time"
PATIENCE_OF_STANDBY = 5.0
"""Seconds that a standby waits for an unresponsive store.

This is short because a standby can stream instead, and requests several files before it accepts connections or is
promoted.
"""
PROBE_INTERVAL = 10.0
"""Seconds for which a standby caches the store's availability."""
LISTS_EVERY = 20
"""Heartbeats after which a primary looks for a newer one than its own."""

REQUESTED_BY_SERVER = "RECOVERYXLOG"
"""The file into which PostgreSQL fetches a segment. ``pg_rewind`` uses the segment's own name."""


def patient(load: Callable[[], None], seconds: float) -> None:
    """Retry ``load`` for up to ``seconds``, then raise Unavailable."""
    deadline = time.monotonic() + seconds
    while True:
        try:
            return load()
        except Unavailable as error:
            if time.monotonic() > deadline:
                raise
            logger.warning("%s; trying again", error)
            time.sleep(PAUSE)


@contextlib.contextmanager
def reporting(data: Path) -> Iterator[None]:
    """Record whether the block could reach the archive. A standby records no failures; the primary archives."""
    is_standby = (data / "standby.signal").exists()
    try:
        yield
    except (ArchiveError, OSError) as error:
        if not (is_standby or isinstance(error, Postponed)):
            trouble.note(data, f"{error} ({NEW_CREDENTIALS})" if isinstance(error, Refused) else error)
        raise
    trouble.end(data)


@contextlib.contextmanager
def _bounding_refused(volume: Volume, directory: WalDirectory, name: str) -> Iterator[None]:
    """Give up a file that another cluster's archive refuses, if too many are waiting."""
    try:
        yield
    except NotOwner:
        if volume.has_room_for_refused(directory.waiting()):
            raise
        volume.give_up_refused(name)


IDLE = 300.0
"""Seconds without a fetch after which the server is assumed to stream, and prefetched files are removed."""


class Heartbeats(Protocol):
    """The heartbeats of the archive's copy. ``sequence`` is the number of the last one."""

    sequence: int | None

    def follow(self, sequence: int) -> None: ...


class Service:
    """Archives and fetches WAL for a data directory, which need not exist yet."""

    def __init__(self, data: Path, archive: WalArchive, volume: Volume, copy: Heartbeats | None = None) -> None:
        self._copy = copy
        self._directory = WalDirectory(data, str(archive))
        self._directory.clear_all_marks()
        self._data, self._archive = data, archive
        self._volume = volume
        self._sender = Sender(archive, self._directory)
        self._loader = Loader(archive, data.parent / STATE_DIRECTORY / "ahead")
        self._fetched = time.monotonic()
        self._asked = -PROBE_INTERVAL
        self._silence: Unavailable | None = None
        self._sequence: int | None = None
        """The heartbeat that the previous check has sent or read."""
        self._sent_at = 0.0

    @classmethod
    def of(cls, data: Path, variables: Mapping[str, str]) -> Service:
        """Create the service that ``variables`` configure. Raises ConfigurationError."""
        return cls(data, open_archive(variables), Volume.of(data, variables))

    def push(self, name: str) -> None:
        """Return once PostgreSQL may recycle this file. Raises ArchiveError or OSError."""
        if len(self._directory.waiting()) > AHEAD and self._volume.gives_up(standby=self._directory.is_standby()):
            self._volume.give_up(name, "the store takes WAL more slowly than it is written")
            return
        try:
            with _bounding_refused(self._volume, self._directory, name), reporting(self._data):
                if not is_settled(self._archive, self._directory, name):
                    self._sender.push(name)
                    note_answer(self._data)
        except Unavailable as error:
            # It may have been promoted meanwhile.
            if not self._volume.gives_up(standby=self._directory.is_standby()):
                raise
            self._volume.give_up(name, error)

    def check(self) -> None:
        """Remove unused prefetched files, make forgotten segments ready, and probe the archive and its owner.

        An idle server may write no WAL for half an hour, so an outage would otherwise go unnoticed.
        """
        known, self._sequence = self._sequence, None
        if time.monotonic() > self._fetched + IDLE:
            self._loader.clear()
        if not (self._data / "postmaster.pid").exists():
            return
        with contextlib.suppress(OSError, ValueError):  # the data is being replaced
            for name in self._directory.forgotten():
                self._directory.make_ready(name)
        is_idle_primary = not self._directory.is_standby() and not self._directory.waiting()
        report = reporting(self._data) if is_idle_primary else contextlib.nullcontext()
        with contextlib.suppress(ArchiveError, OSError), report:
            guard = self._archive.guard
            if not (guard and self._exchange_heartbeat(guard, known)):
                self._archive.has_backups()
            note_answer(self._data)

    def _exchange_heartbeat(self, guard: OwnershipGuard, known: int | None) -> bool:
        """Send it on a primary, and read it on a standby. Return False if the bucket's policy denies that."""
        guard.require(fresh=True)
        exchange = self._send_heartbeat if self._directory.accepts_writes() else self._read_heartbeat
        try:
            self._sequence = exchange(guard, known)
        except Refused:
            return False
        return True

    def _send_heartbeat(self, guard: OwnershipGuard, known: int | None) -> int:
        # After any interruption, another primary may have sent heartbeats.
        is_uninterrupted = time.time() < self._sent_at + 2 * heartbeat.INTERVAL
        previous = known if is_uninterrupted and known and known % LISTS_EVERY else None
        self._sent_at = time.time()
        least = self._copy.sequence + 1 if self._copy and self._copy.sequence else 0
        sequence = heartbeat.send(guard.root, archived_until(self._data), guard.cluster.incarnation, previous, least)
        if self._copy:
            self._copy.follow(sequence)
        return sequence

    def _read_heartbeat(self, guard: OwnershipGuard, known: int | None) -> int | None:
        self._sent_at = 0
        last = heartbeat.read_after(guard.root, known)
        if last and last.archived_until:
            note_end_of_primary(self._data, last.archived_until)
        return last.sequence if last else None

    def server_state(self) -> object:
        """Return a value that changes when the server starts, stops or is promoted."""
        return self._directory.is_running(), self._directory.accepts_writes()

    def fetch(self, name: str, target: Path, *, patiently: bool) -> None:
        """Put an archived file in place of ``target``. Raises Missing, another ArchiveError, or OSError.

        ``patiently`` is for a recovery that ends with the archive. It waits for the store, and gets the last tail.
        """
        self._fetched = time.monotonic()
        if not patiently:
            self._require_answer()
            _require_on_path(self._archive, name, target)
        patient(lambda: self._loader.fetch(name, target, or_tail=patiently), PATIENCE if patiently else 0)

    def may_lack_tail(self) -> bool:
        """False if the standby has all WAL of the archive's tails. Raises ArchiveError or OSError."""
        self._require_answer()
        return promotion.may_lack_tail(self._archive, self._data)

    def _require_answer(self) -> None:
        if time.monotonic() > self._asked + PROBE_INTERVAL:
            try:
                self._archive.require_answer(PATIENCE_OF_STANDBY)
                self._silence = None
            except Unavailable as error:
                self._silence = error
            self._asked = time.monotonic()
        if self._silence:
            raise self._silence


def push_one(file: Path, variables: Mapping[str, str]) -> None:
    """``Service.push`` for a file of ``pg_wal``, without sending others."""
    data = file.absolute().parent.parent
    volume: Volume | None = None
    try:
        with _bounding_refused(Volume(data, may_give_up=False), WalDirectory(data, ""), file.name), reporting(data):
            volume = Volume.of(data, variables)
            archive = open_archive(variables)
            if not is_settled(archive, WalDirectory(data, str(archive)), file.name):
                archive.push(file)
                note_answer(data)
    except (ConfigurationError, Unavailable) as error:
        if volume is None or not volume.gives_up(standby=(data / "standby.signal").exists()):
            raise
        volume.give_up(file.name, error)


def fetch_one(name: str, target: Path, variables: Mapping[str, str], *, patiently: bool) -> None:
    """``Service.fetch`` without prefetching."""
    archive = open_archive(variables)
    if not patiently:
        _require_on_path(archive, name, target)
    patient(lambda: archive.fetch(name, target, or_tail=patiently), PATIENCE if patiently else 0)


def _require_on_path(archive: WalArchive, name: str, target: Path) -> None:
    """Raise Missing if a standby asks for a segment that a later timeline has replaced. Raises Unavailable, OSError.

    While that timeline has only a tail, PostgreSQL would take the old primary's file, and replay past the promotion.

    This keeps the standby on the timeline that :mod:`pgarchive.replay_path` chooses.
    """
    if target.name != REQUESTED_BY_SERVER or not is_segment(name):
        return
    directory = WalDirectory(target.parent.parent, "")
    latest, size = directory.latest_timeline(), directory.segment_size()
    if size is None:
        return
    asked = Segment.parse(name, size)
    if latest.segment(asked.number, size) <= asked:
        return
    replacement = followed(latest, asked.timeline, archive.has_wal).segment(asked.number, size)
    if replacement > asked:
        raise Missing(f"{name} is replaced by {replacement} in {archive}")
