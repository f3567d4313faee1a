"""Restoring a chain of backups into a data directory.

Invariants:

* ``pg_control`` is written last, so PostgreSQL cannot start on a partial restore.
* The directory must be empty or contain the marker of an interrupted restore.
* Each file comes from the newest backup with a full copy, patched with the blocks of later increments.
* All other files are on disk before ``pg_control`` appears. They are synced at the end, which is faster than after each
  file.

Backups are read oldest first. Only files that still exist in the newest backup are unpacked.
"""

from __future__ import annotations

import contextlib
import os
import shutil
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path
from tarfile import TarInfo

from pgarchive import increment, sentinel, tar
from pgarchive.archive import Archive
from pgarchive.data_directory import CONTROL, SERVER_STATE
from pgarchive.durability import sync, sync_tree
from pgarchive.errors import ArchiveError, Damaged, Missing
from pgarchive.memory import CONTAINER, Budget, Memory
from pgarchive.names import BackupName
from pgarchive.progress import Progress
from pgarchive.sentinel import Backup, Content
from pgarchive.store import StoredObject
from pgarchive.tar import Reader

MARK = "pgarchive.unfinished"
"""Marks a directory whose restore has not finished."""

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


@dataclass(frozen=True)
class Options:
    """``places`` relocates tablespaces by OID. ``sync`` flushes all files to disk before the restore returns.

    ``threads`` is the most that ``memory`` may allow. ``before_write`` receives the size of each piece before it is
    unpacked, and ends the restore by raising an error.
    """

    places: Mapping[str, Path] = field(default_factory=dict)
    threads: int = min(4, os.cpu_count() or 1)
    sync: bool = True
    memory: Memory = CONTAINER
    before_write: Callable[[int], None] = field(default=lambda _: None)


@dataclass(frozen=True)
class _Selection:
    """The files to take from one backup: ``whole`` copies (None for all) and ``changed`` blocks.

    Empty directories come only from the newest backup, because that of a dropped tablespace prevents startup.
    """

    whole: Collection[str] | None = None
    changed: Collection[str] = ()
    directories: bool = True


def restore(archive: Archive, chain: Sequence[Backup], data: Path, options: Options) -> None:
    """Unpack a chain, the full backup first, into ``data``. ``pgarchive.recovery`` adds the recovery settings.

    :raises NotEmpty: ``data`` or the place of a tablespace has files.
    :raises Damaged: an object cannot be read; ``data`` cannot be started then.
    :raises Missing: a part of a backup is gone.
    :raises NoMemory: the container has no memory to spare.
    :raises Unavailable: the store does not answer.
    """
    newest = chain[-1]
    _prepare(data, newest, options.places)
    progress = Progress(f"restoring {newest.name}", sum(backup.compressed_size for backup in chain))
    unpacking = _Unpacking(data, progress, options)
    for backup, selection in zip(chain, _select(archive, chain), strict=True):
        stored = archive.store.listing(f"{BackupName.parse(backup.name).directory}/tar_partitions").objects
        if not stored:
            raise Damaged(f"{backup.name} has no files in the archive")
        parts = [part for part in stored if not _is_last(part)]
        with ThreadPoolExecutor(options.threads, "restore") as threads:
            # The largest first, so that no thread is left with it at the end.
            parts.sort(key=lambda part: part.size, reverse=True)
            for result in [threads.submit(unpacking.part, archive, part.name, selection) for part in parts]:
                result.result()
        if backup is newest:
            for part in sorted(filter(_is_last, stored), key=_order):
                unpacking.part(archive, part.name, _Selection())
    if len(chain) == 1:
        _write_manifest(archive, newest, data)
    _finish(data, unpacking, options)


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


def _prepare(data: Path, backup: Backup, places: Mapping[str, Path]) -> None:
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
    (data / MARK).touch()
    for name in _SERVER_DIRECTORIES:
        (data / name).mkdir(mode=0o700, exist_ok=True)
    for oid, directory in directories.items():
        (data / "pg_tblspc" / oid).symlink_to(directory)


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
    selections: list[_Selection] = []
    needed: set[str] | None = None
    for backup in reversed(chain):
        whole: set[str] = set()
        changed: set[str] = set()
        older: set[str] = set()
        for name, content in _files(archive, backup):
            if needed is not None and name not in needed:
                continue
            if content is not Content.UNCHANGED:
                (changed if content is Content.CHANGED_BLOCKS else whole).add(name)
            if content is not Content.WHOLE:
                older.add(name)
        if needed is not None and (lost := needed - whole - older):
            raise Damaged(f"{backup.name} lacks {min(lost)} and {len(lost) - 1} more files that newer backups refer to")
        selections.insert(0, _Selection(whole, changed, directories=backup is chain[-1]))
        needed = older
    if needed:
        raise Damaged(f"{chain[0].name} is not a full backup")
    return selections


def _files(archive: Archive, backup: Backup) -> Iterator[tuple[str, Content]]:
    name = BackupName.parse(backup.name)
    return sentinel.read_files(
        archive.store.read(name.sentinel if backup.version < 2 else f"{name.directory}/files_metadata.json")
    )


class _Unpacking:
    """Writes what tars have into a data directory. ``part`` may be called by several threads.

    ``control`` is the content of ``pg_control``, which archives from the replication protocol have among all other
    files.
    """

    def __init__(self, data: Path, progress: Progress, options: Options) -> None:
        self._data, self._progress = data, progress
        self._budget, self._before_write = Budget(options.memory), options.before_write
        self.control = b""

    def part(self, archive: Archive, name: str, selection: _Selection) -> None:
        with self._budget.transfer():
            stored = self._progress.counted(archive.store.read(name))
            self._unpack(Reader(name, self._checked(archive.codec.decode(name, stored))), selection)

    def _checked(self, pieces: Iterator[bytes]) -> Iterator[bytes]:
        for piece in pieces:
            self._budget.check()
            self._before_write(len(piece))
            yield piece

    def _unpack(self, reader: Reader, selection: _Selection) -> None:
        for member in tar.members(reader):
            file = member.name.strip("/").removeprefix("./")
            if ".." in file.split("/"):
                raise Damaged(f"{reader.name} has a file outside of the data directory: {member.name}")
            if member.isdir():
                if selection.directories:
                    self._directory(self._data / file, member.mode)
            elif file == CONTROL:
                self.control = reader.exactly(member.size)
            elif file in SERVER_STATE:
                continue
            elif file in selection.changed:
                self._patch(self._data / file, reader)
            elif member.isreg() and (selection.whole is None or file in selection.whole):
                self._write(self._data / file, reader, member)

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


def _finish(data: Path, unpacking: _Unpacking, options: Options) -> None:
    """Write ``pg_control`` and remove the marker."""
    if not unpacking.control:
        raise Damaged("the backup has no pg_control, without which PostgreSQL does not start")
    if options.places:
        # The server would put the old links back from it.
        (data / "tablespace_map").unlink(missing_ok=True)
    if options.sync:
        sync_tree(data, options.threads)
    control = data / CONTROL
    aside = control.with_suffix(".new")
    with aside.open("wb") as file:
        file.write(unpacking.control)
        file.flush()
        if options.sync:
            os.fsync(file.fileno())
    aside.chmod(0o600)
    aside.rename(control)
    (data / MARK).unlink()
    if options.sync:
        for directory in (control.parent, data):
            sync(directory)
