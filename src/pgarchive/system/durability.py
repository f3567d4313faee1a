"""Replacing files atomically, and flushing them to disk."""

from __future__ import annotations

import ctypes
import os
import re
from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from threading import Lock, get_ident

ASIDE = "pgsql_tmp."
"""Prefix of an unfinished file. Base backups and pg_rewind skip such names."""
REPORTS_ERRORS_SINCE = (5, 8)
"""The first version of Linux whose ``syncfs`` fails if a write has failed."""


def write_whole(file: Path, content: str | bytes, mode: int | None = None, *, synced: bool = False) -> None:
    """Replace a file, even while others do. If ``synced``, a crash leaves its old or its new content. Raises OSError.

    The new file is private until it has its ``mode``. Without one, the umask applies.
    """
    aside = file.with_name(f"{ASIDE}{file.name}.{os.getpid()}.{get_ident()}.new")
    try:
        aside.unlink(missing_ok=True)
        with open(os.open(aside, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600 if mode else 0o666), "wb") as stream:
            stream.write(os.fsencode(content))
            stream.flush()
            if mode:
                aside.chmod(mode)
            if synced:
                os.fsync(stream.fileno())
        aside.replace(file)
    finally:
        aside.unlink(missing_ok=True)


def sync(path: str | Path) -> None:
    """Call fsync on a file or directory."""
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def sync_tree(data: Path, threads: int) -> None:
    """Flush a data directory with its tablespaces. It must not change in the meantime."""
    sync_files(data, _tree(data), threads)


def sync_files(data: Path, paths: Iterable[str | Path], threads: int) -> None:
    """Flush these files and directories of a data directory: with one call for each file system, if that is safe."""
    if has_syncfs(data):
        for directory in {directory.stat().st_dev: directory for directory in _roots(data)}.values():
            _syncfs(directory)
        return
    left, lock = iter(paths), Lock()

    def sync_some() -> None:
        while True:
            with lock:
                path = next(left, None)
            if path is None:
                return
            sync(path)

    with ThreadPoolExecutor(threads, "sync") as executor:
        for result in [executor.submit(sync_some) for _ in range(threads)]:
            result.result()


def has_syncfs(data: Path) -> bool:
    """True if ``syncfs`` is as reliable as ``fsync`` for this data directory.

    That needs a block device. A network or FUSE file system may not pass the call on to its server.
    """
    system = os.uname()
    version = tuple(map(int, re.findall(r"\d+", system.release)[:2]))
    is_recent = system.sysname == "Linux" and version >= REPORTS_ERRORS_SINCE
    return is_recent and all(os.major(directory.stat().st_dev) for directory in _roots(data))


def _roots(data: Path) -> list[Path]:
    """Return the directories that may be on different file systems."""
    return [directory for directory in (data, data / "pg_wal", *data.glob("pg_tblspc/*")) if directory.exists()]


def _syncfs(directory: Path) -> None:
    descriptor = os.open(directory, os.O_RDONLY)
    try:
        if ctypes.CDLL(None, use_errno=True).syncfs(descriptor):
            raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()), str(directory))
    finally:
        os.close(descriptor)


def _tree(directory: Path) -> Iterator[str]:
    for place, _, files in os.walk(directory, followlinks=True):
        yield from (os.path.join(place, file) for file in files)
        yield place
