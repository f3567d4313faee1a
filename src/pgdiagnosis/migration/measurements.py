"""What a pod records while a tool migrates a clone. Times are seconds since 1970, by the server's clock."""

from __future__ import annotations

from typing import NamedTuple

from msgspec import Struct

MARK = "pgherd mark "
"""Starts the log record of an event trigger, which continues with a :class:`Mark`."""


class Relation(NamedTuple):
    """A relation that existed before the migration. An index has the name of its table."""

    name: str
    kind: str
    file: int | None


class Record(NamedTuple):
    """A record of the server's log. ``statement`` is set for errors."""

    at: float
    pid: int
    transaction: str
    is_error: bool
    message: str
    statement: str = ""


class Span(Struct, array_like=True):
    """A lock in the samples. It was absent at ``before`` and at ``after``, and first seen at ``first``."""

    pid: int
    transaction: str
    relation: int
    mode: str
    before: float
    first: float
    after: float


class Mark(Struct, frozen=True):
    """The start or end of a DDL command. The trigger itself ran from ``entered`` to ``left``.

    ``locks`` has relation, mode and file of each blocking lock. ``read`` counts the rows of sequential scans.
    """

    is_start: bool
    is_nested: bool
    tag: str
    entered: float
    left: float
    locks: tuple[tuple[int, str, int | None], ...]
    read: dict[int, int]


class Measurements(Struct, frozen=True, kw_only=True):
    """All but the log. ``wal`` and ``disk`` have the times at which these totals changed, with the new totals."""

    relations: dict[int, Relation]
    files: dict[int, int | None]
    """The relations' files at the end."""
    spans: list[Span]
    wal: list[tuple[float, int]]
    disk: list[tuple[float, int]]
    lockers: tuple[str, ...] = ()
    """Functions whose source has a command of :data:`UNTRIGGERED`."""
    opaque: tuple[str, ...] = ()
    """The uses that can hide a lock (:mod:`pgdiagnosis.migration.opaque`)."""
    sequences: dict[str, list[str]] = {}
    """Name of a sequence → the tables whose new rows take a value from it."""
    unseen: tuple[str, ...] = ()


UNTRIGGERED = r"LOCK\s|TRUNCATE\s|CLUSTER|VACUUM\W[^;]*FULL|REINDEX\s(?![^;]*CONCURRENTLY)|ALTER\s+DOMAIN\s"
"""Commands whose locks no event trigger sees, so that they can fall between two samples. PostgreSQL reads it too."""
