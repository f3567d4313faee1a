"""Tablespaces of a data directory. Each location has one subdirectory per version, such as ``PG_17_202406281``.

Versions share the locations, so removing a data directory must remove exactly its own subdirectories. ``pg_basebackup``
requires empty locations.

A copy of the data shares even the subdirectory. If it replays ``CREATE TABLESPACE``, it links to the original's files
and overwrites them. :func:`confined` prevents that.
"""

from __future__ import annotations

import contextlib
import shutil
from collections.abc import Collection, Iterator
from pathlib import Path

from pgherd_instance.system.errors import InstanceError
from pgherd_instance.system.volume import major_of


class SharedTablespace(InstanceError):
    """A copy of the data needs a location that the original may use."""

    def __init__(self) -> None:
        super().__init__("a tablespace was created after the backup began")


def exist(data: Path) -> bool:
    """Return True if there are tablespaces other than the two built-in ones."""
    links = data / "pg_tblspc"
    return links.is_dir() and any(links.iterdir())


def remove(data: Path, major: str) -> None:
    """Remove this major version's subdirectories from the tablespaces of ``data``.

    Those that another data directory on the volume uses remain.
    """
    neighbors = (other for other in data.parent.glob("*") if other.resolve() != data.resolve())
    used = {directory for other in neighbors for directory in _subdirectories(other, major_of(other))}
    for directory in _subdirectories(data, major) - used:
        shutil.rmtree(directory)


def _subdirectories(data: Path, major: str) -> set[Path]:
    return {directory.resolve() for directory in data.glob(f"pg_tblspc/*/PG_{major}_*")} if major else set()


@contextlib.contextmanager
def confined(copy: Path, own: Collection[Path]) -> Iterator[None]:
    """Let a server on ``copy`` use no tablespace except those in the locations ``own``.

    A check before the start is not enough, because the original can create a tablespace at any time. So the directory
    of the links is read-only during the block, and PostgreSQL exits when it has to add one (:func:`is_refusal`).

    :raises SharedTablespace: the copy already links to another location.
    """
    links = copy / "pg_tblspc"
    linked = {link.resolve() for link in links.iterdir() if link.is_symlink()}
    if linked - {location.resolve() for location in own}:
        raise SharedTablespace
    confine(copy)
    try:
        yield
    finally:
        end_confinement(copy)


def confine(copy: Path) -> None:
    """Make a server on ``copy`` unable to add a tablespace."""
    with contextlib.suppress(FileNotFoundError):
        (copy / "pg_tblspc").chmod(0o500)


def end_confinement(copy: Path) -> None:
    """Make the links writable again. After a crash, they cannot be deleted otherwise."""
    with contextlib.suppress(FileNotFoundError):
        (copy / "pg_tblspc").chmod(0o700)


def is_refusal(line: str) -> bool:
    """True if this line of a failed server's log names a replayed ``CREATE TABLESPACE``. The name is not translated."""
    return "Tablespace/CREATE" in line
