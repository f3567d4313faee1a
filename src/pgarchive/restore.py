"""From a chain of backups to a data directory.

Invariants:

* ``pg_control`` appears last, so that PostgreSQL cannot start on half a directory;
* only an empty directory is written to, or one that an interrupted restore left, which a mark in it tells;
* a file comes from the newest backup that has it whole, and then gets the changed blocks of the younger ones;
* all else is on the disk before ``pg_control`` appears. It is synced at the end, when the kernel has written much of it
  already: a sync after each file takes longer.

The older backups of a chain are read first. Of each only the files are unpacked that the newest backup still has.
"""

from __future__ import annotations

import contextlib
import os
import shutil
from collections.abc import Collection, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path
from tarfile import TarInfo

from pgarchive import increment, sentinel, tar
from pgarchive.archive import Archive
from pgarchive.data_directory import CONTROL, SERVER_STATE
from pgarchive.durability import sync, sync_tree
from pgarchive.errors import ArchiveError, Damaged, Missing
from pgarchive.names import BackupName
from pgarchive.progress import Progress
from pgarchive.sentinel import Backup, Content
from pgarchive.store import StoredObject
from pgarchive.tar import Reader

MARK = "pgarchive.unfinished"
"""In a directory that is being restored."""

LAST = ("backup_label.", "pg_control.")
"""Tars that are unpacked after all others, in this order."""

_SERVER_FOLDERS = (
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
    """There are files where the backup should go."""


@dataclass(frozen=True)
class Options:
    """``places``: oid of a tablespace → its new folder; those not named go where they were. ``sync``: whether the
    files are on the disk when the restore returns."""

    places: Mapping[str, Path] = field(default_factory=dict)
    threads: int = min(4, os.cpu_count() or 1)
    sync: bool = True


@dataclass(frozen=True)
class _Selection:
    """Which files one backup of the chain gives: ``whole`` (None for all) and ``changed``, of which it has some
    blocks. Empty folders come from the newest one only: PostgreSQL does not start with one of a dropped tablespace."""

    whole: Collection[str] | None = None
    changed: Collection[str] = ()
    directories: bool = True


def restore(archive: Archive, chain: Sequence[Backup], data: Path, options: Options) -> None:
    """Unpack a chain, the full backup first, into ``data``. What recovery needs besides is ``pgarchive.recovery``'s.

    :raises NotEmpty: ``data`` or the place of a tablespace has files.
    :raises Damaged: an object cannot be read; ``data`` cannot be started then.
    :raises Missing: a part of a backup is gone.
    :raises Unavailable: the store does not answer.
    """
    newest = chain[-1]
    _prepare(data, newest, options.places)
    progress = Progress(f"restoring {newest.name}", sum(backup.compressed_size for backup in chain))
    unpacking = _Unpacking(data, progress)
    for backup, selection in zip(chain, _select(archive, chain), strict=True):
        stored = archive.store.listing(f"{BackupName.parse(backup.name).folder}/tar_partitions").objects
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
    """So that ``pg_verifybackup`` can prove the directory. WAL-G wrote none, and that of an increment lists changed
    blocks."""
    with contextlib.suppress(Missing):
        pieces = archive.store.read(f"{BackupName.parse(backup.name).folder}/backup_manifest")
        with (data / "backup_manifest").open("wb") as file:
            file.writelines(pieces)


def _is_last(part: StoredObject) -> bool:
    return part.name.rpartition("/")[2].startswith(LAST)


def _order(part: StoredObject) -> int:
    return next(number for number, start in enumerate(LAST) if f"/{start}" in part.name)


def _prepare(data: Path, backup: Backup, places: Mapping[str, Path]) -> None:
    """An empty data directory with links to empty tablespaces, and the mark."""
    data.mkdir(mode=0o700, parents=True, exist_ok=True)
    unfinished = (data / MARK).exists()
    directories = {space.oid: places.get(space.oid, Path(space.location)) for space in backup.tablespaces}
    # What the earlier try wrote to. Another folder of a tablespace may belong to a living server.
    ours = [data.resolve(), *(link.resolve() for link in (data / "pg_tblspc").glob("*"))]
    # The data directory last: the mark in it is all that allows to empty the others.
    for folder in (*directories.values(), data):
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        if unfinished and folder.resolve() in ours:
            _empty(folder)
        elif any(folder.iterdir()):
            raise NotEmpty(f"{folder} is not empty; move away what is in it, or restore to another place")
    (data / MARK).touch()
    for name in _SERVER_FOLDERS:
        (data / name).mkdir(mode=0o700, exist_ok=True)
    for oid, folder in directories.items():
        (data / "pg_tblspc" / oid).symlink_to(folder)


def _empty(folder: Path) -> None:
    """The mark goes last."""
    for entry in sorted(folder.iterdir(), key=lambda entry: entry.name == MARK):
        if entry.is_dir() and not entry.is_symlink():
            shutil.rmtree(entry)
        else:
            entry.unlink()


def _select(archive: Archive, chain: Sequence[Backup]) -> Sequence[_Selection]:
    """For each backup of the chain the files to take from it. A full backup alone gives all that it has."""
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
        raise Damaged(f"{chain[0].name} is no full backup")
    return selections


def _files(archive: Archive, backup: Backup) -> Iterator[tuple[str, Content]]:
    name = BackupName.parse(backup.name)
    return sentinel.read_files(
        archive.store.read(name.sentinel if backup.version < 2 else f"{name.folder}/files_metadata.json")
    )


class _Unpacking:
    """Writes what tars have into a data directory. ``part`` may be called by several threads.

    ``control`` is the content of ``pg_control``, which archives from the replication protocol have among all other
    files.
    """

    def __init__(self, data: Path, progress: Progress) -> None:
        self._data, self._progress = data, progress
        self.control = b""

    def part(self, archive: Archive, name: str, selection: _Selection) -> None:
        reader = Reader(name, archive.codec.decode(name, self._progress.counted(archive.store.read(name))))
        for member in tar.members(reader):
            file = member.name.strip("/").removeprefix("./")
            if ".." in file.split("/"):
                raise Damaged(f"{name} has a file outside of the data directory: {member.name}")
            if member.isdir():
                if selection.directories:
                    self._folder(self._data / file, member.mode)
            elif file == CONTROL:
                self.control = reader.exactly(member.size)
            elif file in SERVER_STATE:
                continue
            elif file in selection.changed:
                self._patch(self._data / file, reader)
            elif member.isreg() and (selection.whole is None or file in selection.whole):
                self._write(self._data / file, reader, member)

    def _folder(self, folder: Path, mode: int) -> None:
        folder.mkdir(parents=True, exist_ok=True)
        folder.chmod(mode & 0o777 | 0o700)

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
    """``pg_control``, and the mark goes."""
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
        for folder in (control.parent, data):
            sync(folder)
