"""The streams ``dump`` and ``load``. After the first answer, the file travels in frames: a length, then the bytes.

Invariant: a file is complete only after ``END``, so a broken connection never looks like the end of the file.

``dump`` sends the frames and a last answer. ``load`` receives them, and answers with each :class:`LoadState`. When it
is ready, it waits for a second ``END`` before it commits. So a caller that has not sent it knows that nothing changed.
"""

from __future__ import annotations

import struct
from enum import StrEnum

from msgspec import Struct

LENGTH = struct.Struct("!i")
END = LENGTH.pack(-1)
CHUNK = 1 << 18
HEARTBEAT = 10.0
"""Seconds after which a caller with nothing to send sends an empty frame."""


def frame(content: bytes) -> bytes:
    return LENGTH.pack(len(content)) + content


class DumpFormat(StrEnum):
    """``GZIP`` is compressed plain SQL."""

    PLAIN = "plain"
    GZIP = "gzip"
    CUSTOM = "custom"


class DumpArguments(Struct, frozen=True, kw_only=True):
    """The options of ``pgherd dump``. ``tables`` are patterns of pg_dump."""

    database: str
    format: DumpFormat = DumpFormat.PLAIN
    tables: tuple[str, ...] = ()
    schema_only: bool = False
    grants: bool = False
    owners: bool = False


class DumpNotes(Struct, frozen=True, kw_only=True):
    """The first answer of ``dump``: what it lacks, and what ``pgherd load`` cannot do."""

    extensions: tuple[str, ...] = ()
    """Those that must exist in the target."""
    preparation: str = ""
    """The SQL with which a superuser creates them there."""
    for_superuser: tuple[str, ...] = ()
    """The content that only a superuser can load."""
    omitted: tuple[str, ...] = ()
    """The kinds of objects that the database has, and the dump lacks."""
    skipped: tuple[str, ...] = ()
    """The kinds of objects in the dump that ``pgherd load`` skips."""

    def has_data_of(self, extension: str) -> bool:
        return data_of(extension) in self.for_superuser


def data_of(extension: str) -> str:
    """Return the entry of ``DumpNotes.for_superuser`` for an extension's tables."""
    return f"the data of {extension}"


class LoadArguments(Struct, frozen=True, kw_only=True):
    """The options of ``pgherd load``. An empty ``role`` means the owner of the database."""

    database: str
    role: str = ""
    replace: bool = False
    encoding: str = ""
    skip: tuple[str, ...] = ()


class LoadState(Struct, kw_only=True):
    """The progress of a load, and finally its result."""

    owner: str = ""
    stands_in_for: str = ""
    """The role that would own the objects if it were less powerful."""
    activity: str = ""
    tables: int = 0
    rows: int = 0
    skipped: dict[str, int] = {}
    """The number of skipped statements for each reason."""
    unsearched: tuple[str, ...] = ()
    """Schemas with new tables that are not on the owner's ``search_path``."""
    is_ready: bool = False
