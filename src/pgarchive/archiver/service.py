"""What the archiver does for one PostgreSQL server.

``Service`` is for the process that stays; ``push_one`` does the same for a single file when there is no such process.
"""

from __future__ import annotations

import contextlib
import logging
import time
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path

from pgarchive.archiver import trouble
from pgarchive.archiver.disk import STATE, Volume
from pgarchive.archiver.loader import Loader
from pgarchive.archiver.sender import AHEAD, Sender
from pgarchive.archiver.standby import is_settled
from pgarchive.archiver.wal_directory import WalDirectory
from pgarchive.errors import ArchiveError, ConfigurationError, Postponed, Unavailable
from pgarchive.wal import WalArchive, open_archive

logger = logging.getLogger(__name__)

PATIENCE = 600.0
"""Seconds for which a restore waits for a store that does not answer, before it is given up."""
PAUSE = 5.0
PATIENCE_OF_STANDBY = 5.0
"""Seconds for which a standby waits for a silent store. It can stream; and PostgreSQL asks for several files before it
takes connections, or is promoted."""
BELIEVED = 10.0
"""Seconds until a standby has the store asked again whether it answers."""


def patient(load: Callable[[], None], seconds: float) -> None:
    """Repeat until the store answers, for that long; then raise Unavailable."""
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
    """Note for others how a try to reach the archive ended. A standby says nothing: the primary archives."""
    is_standby = (data / "standby.signal").exists()
    try:
        yield
    except (ArchiveError, OSError) as error:
        if not (is_standby or isinstance(error, Postponed)):
            trouble.note(data, error)
        raise
    trouble.end(data)


IDLE = 300.0
"""Seconds without a question for WAL after which what was loaded ahead goes: the server streams."""


class Service:
    """For the server with this data folder, which need not exist yet."""

    def __init__(self, data: Path, archive: WalArchive, volume: Volume) -> None:
        self._folder = WalDirectory(data, str(archive))
        self._folder.forget_all()
        self._data, self._archive = data, archive
        self._volume = volume
        self._sender = Sender(archive, self._folder)
        self._loader = Loader(archive, data.parent / STATE / "ahead")
        self._fetched = time.monotonic()
        self._asked = -BELIEVED
        self._silence: Unavailable | None = None

    @classmethod
    def of(cls, data: Path, variables: Mapping[str, str]) -> Service:
        """With the archive and the policy that ``variables`` name. Raises ConfigurationError."""
        return cls(data, open_archive(variables), Volume.of(data, variables))

    def push(self, name: str) -> None:
        """Returns when PostgreSQL may forget this file of its ``pg_wal``. Raises ArchiveError or OSError."""
        if len(self._folder.waiting()) > AHEAD and self._volume.gives_up(standby=self._folder.is_standby()):
            self._volume.give_up(name, "the store takes WAL more slowly than it is written")
            return
        try:
            with reporting(self._data):
                if not is_settled(self._archive, self._folder, name):
                    self._sender.push(name)
        except Unavailable as error:
            # It may have been promoted meanwhile.
            if not self._volume.gives_up(standby=self._folder.is_standby()):
                raise
            self._volume.give_up(name, error)

    def look(self) -> None:
        """Remove what was loaded ahead for nothing. Notice a dead archive although nobody asks: an idle server may
        write no WAL for half an hour."""
        if time.monotonic() > self._fetched + IDLE:
            self._loader.clear()
        if (self._data / "postmaster.pid").exists() and not self._folder.is_standby() and not self._folder.waiting():
            with contextlib.suppress(ArchiveError, OSError), reporting(self._data):
                self._archive.has_backups()

    def fetch(self, name: str, target: Path, *, patiently: bool) -> None:
        """Put an archived file in place of ``target``. Raises Missing, another ArchiveError, or OSError."""
        self._fetched = time.monotonic()
        if not patiently:
            self._require_answer()
        patient(lambda: self._loader.fetch(name, target), PATIENCE if patiently else 0)

    def _require_answer(self) -> None:
        if time.monotonic() > self._asked + BELIEVED:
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
        with reporting(data):
            volume = Volume.of(data, variables)
            archive = open_archive(variables)
            if not is_settled(archive, WalDirectory(data, str(archive)), file.name):
                archive.push(file)
    except (ConfigurationError, Unavailable) as error:
        if volume is None or not volume.gives_up(standby=(data / "standby.signal").exists()):
            raise
        volume.give_up(file.name, error)


def fetch_one(name: str, target: Path, variables: Mapping[str, str], *, patiently: bool) -> None:
    """``Service.fetch`` without loading others ahead."""
    archive = open_archive(variables)
    patient(lambda: archive.fetch(name, target), PATIENCE if patiently else 0)
