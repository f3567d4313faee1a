"""A full base backup: the files of the data directory, read by several threads while the server is in backup mode.

Each thread fills tar archives from a shared queue of files. The copy becomes consistent only with the archived WAL from
the backup's start to its end. ``pg_control`` is read last, as a backup of a replica requires.
"""

from __future__ import annotations

import os
import threading
from collections.abc import Callable, Collection, Generator, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import dataclass, field
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import Any

from google_crc32c import extend as crc32c

from pgarchive import server
from pgarchive.archive import Archive
from pgarchive.archiver.standby import recall_wal
from pgarchive.archiver.wal_directory import WalDirectory
from pgarchive.backup.draft import Draft
from pgarchive.backup.ledger import Packed
from pgarchive.backup.page_check import PageCheck
from pgarchive.codec import tar
from pgarchive.codec.compression import Piece
from pgarchive.data_directory import CONTROL, Found, walk
from pgarchive.increment import PAGE
from pgarchive.names import BackupName
from pgarchive.sentinel import Backup
from pgarchive.store import CHUNK
from pgarchive.system.memory import CONTAINER, PATIENCE, Budget, Memory
from pgarchive.system.processors import usable_cores
from pgarchive.system.progress import Progress


@dataclass(frozen=True)
class Options:
    """``part_size`` in bytes before compression; a restore works on as many parts at once as it has threads.
    ``no_increment`` as in :class:`pgarchive.sentinel.Backup`. ``threads`` is the most that ``memory`` may allow,
    and ``patience`` the seconds to wait for it.
    """

    threads: int = min(4, usable_cores())
    part_size: int = 256 << 20
    permanent: bool = False
    user_data: Any = None
    no_increment: str = ""
    memory: Memory = CONTAINER
    patience: float = PATIENCE
    after_claim: Callable[[BackupName], None] = field(default=lambda _: None)
    """Runs when other members can see the backup, and ends it by raising an error."""
    maker: str = ""
    """The writer's name in the backup's claim and sentinel. The default is the host's name."""

    def budget(self) -> Budget:
        return Budget(self.memory, self.patience)


def back_up(archive: Archive, data: Path, conninfo: str, options: Options) -> Backup:
    """Take a full backup. Its WAL may not be archived yet: see ``backup.await_wal``.

    :raises ServerError: the server refuses, or the session with it ended.
    :raises AlreadyStored: a replica that replayed no checkpoint since its last backup would start at the same place.
    :raises NoMemory: PostgreSQL needs the memory.
    :raises Unavailable: the upload failed. Whatever was stored is removed.
    """
    started = datetime.now(UTC)
    with closing(server.connect(conninfo)) as connection:
        check = PageCheck(data, has_checksums=server.has_checksums(connection))
        identity = server.identify(connection)
        start = server.start(connection, identity, "pgarchive")
        known = server.tablespace_links(connection)
        with Draft(archive, BackupName(str(start.segment)), options.budget(), options.maker) as draft:
            options.after_claim(draft.name)
            if identity.in_recovery:
                # The next restartpoint would remove these segments.
                recall_wal(archive.wal, WalDirectory(data, ""), start.segment, server.received(connection))
            progress = Progress(f"storing {draft.name}", server.size(connection))
            files = _without_new_tablespaces(walk(data), known)
            _store_files(draft, _Queue(files), options, progress, check)
            control = _read_control(data)
            stopped = server.stop(connection, identity, start)
            # From PostgreSQL 19, checksums can be turned off meanwhile.
            corrupt_pages = check.corrupt_pages(start.lsn, stopped.lsn) if server.has_checksums(connection) else ()
            backup = Backup(
                name=str(draft.name),
                start_lsn=start.lsn,
                finish_lsn=stopped.lsn,
                started=started,
                finished=datetime.now(UTC),
                server_version=identity.version,
                system_identifier=identity.system_identifier,
                data_directory=str(data),
                hostname=draft.maker,
                tablespaces=server.tablespaces(stopped.tablespace_map),
                corrupt_pages=corrupt_pages,
                unchecked=check.unchecked,
                permanent=options.permanent,
                user_data=options.user_data,
                no_increment=options.no_increment,
            )
            return draft.complete(backup, control, stopped)


def _without_new_tablespaces(files: Iterator[Found], known: Collection[str]) -> Iterator[Found]:
    """Skip tablespaces created during the backup. Recovery recreates them, and fails if they already exist."""
    for found in files:
        if not found.name.startswith("pg_tblspc/") or found.name.split("/", 2)[1] in known:
            yield found


class _Queue:
    """Files for several threads. ``take`` gives None when there is none left, or ``close`` was called."""

    def __init__(self, files: Iterator[Found]) -> None:
        self._files = files
        self._lock = threading.Lock()

    def take(self) -> Found | None:
        with self._lock:
            return next(self._files, None)

    def close(self) -> None:
        with self._lock:
            self._files = iter(())


def _store_files(draft: Draft, queue: _Queue, options: Options, progress: Progress, check: PageCheck) -> None:
    def tar_of(share: _Share, packed: list[Packed]) -> Iterator[Piece]:
        return progress.counted(_tar(share, options.part_size, packed, check))

    def fill_parts() -> None:
        try:
            while first := queue.take():
                draft.part(partial(tar_of, _Share(first, queue)), repeatable=True)
        except BaseException:
            queue.close()
            raise

    with ThreadPoolExecutor(options.threads, "backup") as threads:
        for result in [threads.submit(fill_parts) for _ in range(options.threads)]:
            result.result()


class _Share:
    """The files of one tar. ``files`` are those that were taken so far."""

    def __init__(self, first: Found, queue: _Queue) -> None:
        self.files, self._queue = [first], queue

    def take(self) -> Found | None:
        found = self._queue.take()
        if found:
            self.files.append(found)
        return found


def _tar(share: _Share, size: int, packed: list[Packed], check: PageCheck) -> Iterator[Piece]:
    """Generate a tar archive until it reaches ``size`` bytes or no file is left.

    A retry includes all files of the first attempt, even if they have grown.
    """
    buffer, total = _Buffer(), 0
    for found in tuple(share.files):
        total += yield from _pack(found, buffer, packed, check)
    while total < size and (following := share.take()):
        total += yield from _pack(following, buffer, packed, check)
    yield buffer.take()
    yield tar.END


def _pack(found: Found, buffer: _Buffer, packed: list[Packed], check: PageCheck) -> Generator[Piece, None, int]:
    """Returns the size of the entry. A file that was removed since the walk is left out."""
    name = f"/{found.name}"
    if found.is_directory:
        yield from buffer.add(tar.header(name, found.state))
        packed.append(Packed(found.name, found.state.st_mtime_ns, is_directory=True))
        return tar.BLOCK
    try:
        descriptor = os.open(found.path, os.O_RDONLY)
    except FileNotFoundError:
        return 0
    try:
        state = os.fstat(descriptor)
        yield from buffer.add(tar.header(name, state))
        left, checksum = state.st_size, 0
        while left:
            if buffer.is_full:
                yield buffer.take()
            piece = buffer.read(descriptor, left)
            checksum = crc32c(checksum, piece)
            check.inspect(found.name, state.st_size - left, piece)
            left -= len(piece)
        yield from buffer.add(bytes(tar.padding(state.st_size)))
    finally:
        os.close(descriptor)
    packed.append(Packed(found.name, state.st_mtime_ns, size=state.st_size, checksum=checksum))
    return tar.BLOCK + state.st_size


class _Buffer:
    """Batches small files for compression.

    The memory is reused because page faults on new buffers cost more than the compression.
    """

    def __init__(self) -> None:
        self._view = memoryview(bytearray(CHUNK))
        self._used = 0

    @property
    def is_full(self) -> bool:
        return self._used + PAGE > len(self._view)

    def add(self, content: bytes) -> Iterator[Piece]:
        """Append content shorter than the buffer. If it does not fit, yield the buffered data first."""
        if self._used + len(content) > len(self._view):
            yield self.take()
        self._view[self._used : self._used + len(content)] = content
        self._used += len(content)

    def read(self, descriptor: int, limit: int) -> memoryview:
        """Read at least one byte. A file that has shrunk is padded with zeros; WAL replay truncates it again."""
        whole_pages = (len(self._view) - self._used) // PAGE * PAGE
        free = self._view[self._used : self._used + min(limit, whole_pages)]
        count = os.readv(descriptor, [free])
        if not count:
            free[:] = bytes(len(free))
            count = len(free)
        self._used += count
        return free[:count]

    def take(self) -> memoryview:
        """Return the buffered data, which is valid only until more is added."""
        taken, self._used = self._view[: self._used], 0
        return taken


def _read_control(data: Path) -> bytes:
    """Read until two reads match, because the server may be writing the file."""
    file = data / CONTROL
    content = file.read_bytes()
    while (again := file.read_bytes()) != content:
        content = again
    return content
