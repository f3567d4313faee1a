"""Restoring a chain of backups into a data directory.

Invariants:

* ``pg_control`` is written last, so PostgreSQL cannot start on a partial restore.
* The directory must be empty or contain the marker of an interrupted restore. The same restore then continues with the
  parts that were not finished (:mod:`pgarchive.restore.restored_parts`).
* Each file comes from the newest backup with a full copy, patched with the blocks of later increments.
* All other files are on disk before ``pg_control`` appears.

Backups are read oldest first. Only files that still exist in the newest backup are unpacked.
"""

from __future__ import annotations

import contextlib
import os
import shutil
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import FIRST_COMPLETED, ThreadPoolExecutor, wait
from dataclasses import dataclass, field
from pathlib import Path
from tarfile import TarInfo

from pgarchive import increment, sentinel
from pgarchive.archive import Archive
from pgarchive.codec import tar
from pgarchive.codec.tar import Reader
from pgarchive.data_directory import CONTROL, SERVER_STATE
from pgarchive.errors import ArchiveError, Damaged, Missing
from pgarchive.listed_parts import SHOWN, ListedParts, list_of_files
from pgarchive.names import BackupName
from pgarchive.restore import restored_parts
from pgarchive.restore.restored_parts import MARK as MARK
from pgarchive.sentinel import Backup, Content
from pgarchive.store import StoredObject
from pgarchive.store.concurrency import both
from pgarchive.system.durability import sync, sync_tree
from pgarchive.system.memory import CONTAINER, Budget, Memory
from pgarchive.system.numbers import number
from pgarchive.system.processors import usable_cores
from pgarchive.system.progress import Progress

FEWEST_THREADS, MOST_THREADS = 2, 16
"""One thread decompresses while another waits for the store. Beyond the second number, the interpreter is the limit."""
CONTROL_ASIDE = f"{CONTROL}.new"
LAST = ("backup_label.", "pg_control.")
"""Tars that are unpacked after all others, in this order."""

_SERVER_DIRECTORIES = (
    "global",
    "pg_commit_ts",
    "pg_dynshmem",
    "pg_logical",
    "pg_multixact",
    "pg_notify",
    "pg_replslot",
    "pg_serial",
    "pg_snapshots",
    "pg_stat",
    "pg_stat_tmp",
    "pg_subtrans",
    "pg_tblspc",
    "pg_twophase",
    "pg_wal",
    "pg_wal/archive_status",
)


class NotEmpty(ArchiveError):
    """The target directory is not empty."""


class DamagedBackup(Damaged):
    """No chain that includes the backup with the name ``backup`` can be restored."""

    def __init__(self, backup: str, problem: str) -> None:
        super().__init__(problem)
        self.backup = backup


def threads_of(variables: Mapping[str, str]) -> int:
    """Return how many parts a restore unpacks at once. Raises ConfigurationError."""
    usual = min(max(usable_cores(), FEWEST_THREADS), MOST_THREADS)
    return number(variables, "WALG_DOWNLOAD_CONCURRENCY", usual) or usual


@dataclass(frozen=True)
class Options:
    """``places`` relocates tablespaces by OID. ``threads`` is the most that ``memory`` may allow.

    ``sync`` flushes all files to disk; without it, an interrupted restore starts again. ``before_write`` receives the
    size of each piece before it is unpacked, and ends the restore by raising an error.
    """

    places: Mapping[str, Path] = field(default_factory=dict)
    threads: int = field(default_factory=lambda: threads_of({}))
    sync: bool = True
    memory: Memory = CONTAINER
    before_write: Callable[[int], None] = field(default=lambda _: None)
    records_damage: bool = False
    """Lets :mod:`pgarchive.restore.fallback` write to the archive. A copy of another cluster only reads."""
    before_fallback: Callable[[Sequence[Backup]], None] = lambda _: None
    """Called with the chain that replaces a damaged one."""


@dataclass(frozen=True)
class _Selection:
    """The files to take from backup number ``position`` of a chain.

    ``sources`` has a bit for each backup that contributes to a file. The oldest has the whole file, and the others have
    changed blocks. None selects every file. Empty directories come only from the newest backup, because that of a
    dropped tablespace prevents startup.
    """

    sources: Mapping[str, int] | None = None
    position: int = 0
    directories: bool = True

    def content(self, file: str) -> Content:
        sources = 1 if self.sources is None else self.sources.get(file, 0)
        if not sources >> self.position & 1:
            return Content.UNCHANGED
        return Content.CHANGED_BLOCKS if sources % (1 << self.position) else Content.WHOLE


def restore(archive: Archive, chain: Sequence[Backup], data: Path, options: Options) -> None:
    """Unpack a chain, the full backup first, into ``data``. ``pgarchive.recovery`` adds the recovery settings.

    :raises NotEmpty: ``data`` or the place of a tablespace has files.
    :raises DamagedBackup: an object is gone or cannot be read; ``data`` cannot be started then.
    :raises NoMemory: the container has no memory to spare.
    :raises Unavailable: the store does not answer.
    """
    newest = chain[-1]
    identity = " ".join(
        [str(archive.store), *(f"{one.name} {one.finish_lsn} {one.system_identifier}" for one in chain)]
    )
    identity += "".join(f" {oid}={place}" for oid, place in sorted(options.places.items()))
    if not (finished := restored_parts.read(data, identity)):
        _prepare(data, newest, options.places, identity)
    listed, stored = [], []
    for backup in chain:
        with _blaming(backup):
            own, parts = _parts(archive, backup)
        listed.append(own)
        stored.append(parts)
    left = [[part for part in parts if part.name not in finished] for parts in stored]
    title = f"restoring {newest.name}" + (f" after {len(finished)} finished parts" if finished else "")
    unpacking = _Unpacking(data, Progress(title, sum(part.size for parts in left for part in parts)), options)
    with _blaming(newest):
        selections = _select(archive, chain)
    for backup, parts, selection, own in zip(chain, left, selections, listed, strict=True):
        with _blaming(backup):
            unpacking.parts(archive, [part for part in parts if not _is_last(part)], selection, own)
    with _blaming(newest):
        for part in sorted(filter(_is_last, stored[-1]), key=_order):
            unpacking.part(archive, part.name, _Selection(), listed[-1])
        if len(chain) == 1:
            _write_manifest(archive, newest, data)
        _finish(data, options)


@contextlib.contextmanager
def _blaming(backup: Backup) -> Iterator[None]:
    try:
        yield
    except (Damaged, Missing) as error:
        raise DamagedBackup(backup.name, str(error)) from None


def _parts(archive: Archive, backup: Backup) -> tuple[ListedParts, Sequence[StoredObject]]:
    directory = f"{BackupName.parse(backup.name).directory}/tar_partitions"
    listed, stored = both(lambda: ListedParts(archive, backup), lambda: archive.store.listing(directory).objects)
    if not stored:
        raise Damaged(f"{backup.name} has no files in the archive")
    if missing := listed.missing(stored):
        raise Damaged(f"{backup.name} lacks {', '.join(missing[:SHOWN])} in the archive")
    return listed, stored


def _write_manifest(archive: Archive, backup: Backup, data: Path) -> None:
    """Restore a full backup's manifest for ``pg_verifybackup``. WAL-G's backups have none."""
    with contextlib.suppress(Missing):
        pieces = archive.store.read(f"{BackupName.parse(backup.name).directory}/backup_manifest")
        with (data / "backup_manifest").open("wb") as file:
            file.writelines(pieces)


def _is_last(part: StoredObject) -> bool:
    return part.name.rpartition("/")[2].startswith(LAST)


def _order(part: StoredObject) -> int:
    return next(number for number, start in enumerate(LAST) if f"/{start}" in part.name)


def _prepare(data: Path, backup: Backup, places: Mapping[str, Path], identity: str) -> None:
    """Create an empty data directory with the marker and links to empty tablespaces."""
    data.mkdir(mode=0o700, parents=True, exist_ok=True)
    unfinished = (data / MARK).exists()
    directories = {space.oid: places.get(space.oid, Path(space.location)) for space in backup.tablespaces}
    # Only the interrupted restore's directories may be emptied. Others may belong to a running server.
    ours = [data.resolve(), *(link.resolve() for link in (data / "pg_tblspc").glob("*"))]
    # The data directory comes last, because its marker is the permission to empty the others.
    for directory in (*directories.values(), data):
        directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        if unfinished and directory.resolve() in ours:
            _empty(directory)
        elif any(directory.iterdir()):
            raise NotEmpty(f"{directory} is not empty; empty it or restore to another directory")
    restored_parts.begin(data, identity)
    for name in _SERVER_DIRECTORIES:
        (data / name).mkdir(mode=0o700, exist_ok=True)
    for oid, directory in directories.items():
        (data / "pg_tblspc" / oid).symlink_to(directory)
    sync(data / "pg_tblspc")


def _empty(directory: Path) -> None:
    """Empty a directory, removing the marker last."""
    for entry in sorted(directory.iterdir(), key=lambda entry: entry.name == MARK):
        if entry.is_dir() and not entry.is_symlink():
            shutil.rmtree(entry)
        else:
            entry.unlink()


def _select(archive: Archive, chain: Sequence[Backup]) -> Sequence[_Selection]:
    """Return the files to take from each backup of the chain. A full backup alone provides all its files."""
    if len(chain) == 1:
        return [_Selection()]
    sources: dict[str, int] = {}
    needed: set[str] | None = None
    for position, backup in reversed(list(enumerate(chain))):
        older = set()
        for name, content in _files(archive, backup):
            if needed is None or name in needed:
                sources[name] = sources.get(name, 0) | (content is not Content.UNCHANGED) << position
                (needed or set()).discard(name)
                if content is not Content.WHOLE:
                    older.add(name)
        if needed:
            more = len(needed) - 1
            raise Damaged(f"{backup.name} lacks {min(needed)} and {more} more files that newer backups refer to")
        needed = older
    if needed:
        raise Damaged(f"{chain[0].name} is not a full backup")
    return [_Selection(sources, position, backup is chain[-1]) for position, backup in enumerate(chain)]


def _files(archive: Archive, backup: Backup) -> Iterator[tuple[str, Content]]:
    return sentinel.read_files(list_of_files(archive, backup))


class _Unpacking:
    """Writes what tars have into a data directory. ``part`` may be called by several threads.

    ``pg_control`` gets another name, because archives from the replication protocol have it among all other files.
    """

    def __init__(self, data: Path, progress: Progress, options: Options) -> None:
        self._data, self._progress, self._options = data, progress, options
        self._budget = Budget(options.memory)

    def parts(
        self, archive: Archive, parts: Iterable[StoredObject], selection: _Selection, listed: ListedParts
    ) -> None:
        """Unpack in parallel. This thread flushes and records each part while the others continue."""
        with ThreadPoolExecutor(self._options.threads, "restore") as threads, self._budget.failing_together():
            # The largest first, so that no thread is left with it at the end.
            ordered = sorted(parts, key=lambda part: part.size, reverse=True)
            running = {threads.submit(self.part, archive, part.name, selection, listed): part.name for part in ordered}
            while running:
                ended = wait(running, return_when=FIRST_COMPLETED).done
                finished = {running.pop(one): one.result() for one in ended if not one.exception()}
                if finished and self._options.sync:
                    restored_parts.add(self._data, finished, self._options.threads)
                for one in ended:
                    one.result()

    def part(self, archive: Archive, name: str, selection: _Selection, listed: ListedParts) -> list[str]:
        """Return the names of the files and directories that were written."""
        with self._budget.transfer():
            stored = self._progress.counted(archive.store.read(name))
            content = archive.codec.decode(name, stored)
            try:
                found = dict(self._unpack(Reader(name, self._checked(content)), selection))
            except (ValueError, OverflowError, OSError):
                # Changed bytes are unpacked before the checksum at the end shows them.
                deque(content, maxlen=0)
                raise
        listed.check(name, frozenset(found))
        return [written for written in found.values() if written is not None]

    def _checked(self, pieces: Iterator[bytes]) -> Iterator[bytes]:
        for piece in pieces:
            self._budget.check()
            self._options.before_write(len(piece))
            yield piece

    def _unpack(self, reader: Reader, selection: _Selection) -> Iterator[tuple[str, str | None]]:
        """Yield each entry's name, with the name under which it was written, if it was."""
        for member in tar.members(reader):
            file = member.name.strip("/").removeprefix("./")
            if ".." in file.split("/"):
                raise Damaged(f"{reader.name} has a file outside of the data directory: {member.name}")
            content = Content.UNCHANGED if file in SERVER_STATE else selection.content(file)
            written: str | None = file
            if member.isdir() and selection.directories:
                self._directory(self._data / file, member.mode)
            elif file == CONTROL:
                self._write(self._data / (written := CONTROL_ASIDE), reader, member)
            elif member.isreg() and content is Content.CHANGED_BLOCKS:
                self._patch(self._data / file, reader)
            elif member.isreg() and content is Content.WHOLE:
                self._write(self._data / file, reader, member)
            else:
                written = None
            yield file, written

    def _directory(self, directory: Path, mode: int) -> None:
        directory.mkdir(parents=True, exist_ok=True)
        directory.chmod(mode & 0o777 | 0o700)

    def _write(self, file: Path, reader: Reader, member: TarInfo) -> None:
        file.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        descriptor = os.open(file, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, member.mode & 0o777 | 0o600)
        try:
            for piece in reader.pieces(member.size):
                _write_all(descriptor, piece)
        finally:
            os.close(descriptor)

    def _patch(self, file: Path, reader: Reader) -> None:
        size, count = increment.parse_start(reader.exactly(increment.STORED_START_LENGTH))
        blocks = increment.parse_blocks(reader.exactly(4 * count))
        descriptor = os.open(file, os.O_RDWR)
        try:
            os.ftruncate(descriptor, size)
            for block in blocks:
                os.pwrite(descriptor, reader.exactly(increment.PAGE), block * increment.PAGE)
        finally:
            os.close(descriptor)


def _write_all(descriptor: int, piece: memoryview) -> None:
    while piece:
        piece = piece[os.write(descriptor, piece) :]


def _finish(data: Path, options: Options) -> None:
    """Give ``pg_control`` its name and remove the marker."""
    control, aside = data / CONTROL, data / CONTROL_ASIDE
    if not (aside.exists() and aside.stat().st_size):
        raise Damaged("the backup has no pg_control, without which PostgreSQL does not start")
    if options.places:
        # The server would put the old links back from it.
        (data / "tablespace_map").unlink(missing_ok=True)
    aside.chmod(0o600)
    if options.sync:
        sync_tree(data, options.threads)
    # From here on, a server may change the files.
    restored_parts.begin(data, "")
    aside.rename(control)
    (data / MARK).unlink()
    if options.sync:
        for directory in (control.parent, data):
            sync(directory)
