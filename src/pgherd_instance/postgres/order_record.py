"""The record of the sort order in which the unique indexes are written.

It is the comment of the tablespace ``pg_global``. So WAL takes it to standby clusters and into the archive, while dumps
and upgrades leave it behind. Data of Spilo and of earlier releases has none. All functions raise psycopg.Error.
"""

from __future__ import annotations

import json
import platform
from collections.abc import Mapping
from dataclasses import asdict, dataclass, field, replace

from psycopg import sql

from pgherd_instance.postgres.gate import Query
from pgherd_instance.postgres.sessions import Session
from pgjobs.sort_order import COLLATIONS, IN_USE, RECORD, Collation

_PREFIX = "pgherd's record of the sort order: "
_ICU = """
SELECT pg_catalog.max(pg_catalog.pg_collation_actual_version(oid)) FROM pg_catalog.pg_collation
WHERE collname = 'und-x-icu'
"""
_DEFAULT = f"""
SELECT name, provider, locale, rules, getdatabaseencoding() = 'UTF8' FROM ({COLLATIONS}) AS collations WHERE oid = 100
"""  # noqa: S608


@dataclass(frozen=True)
class Record:
    """``digests`` tell how the writer has sorted the sample, with the ``libraries`` of its image.

    ``is_complete`` is false while other indexes than the unique ones may still have another order.
    ``digests`` also has the :func:`~pgjobs.sort_order.skipped_key` of each database that the record does not cover.
    """

    libraries: str = ""
    digests: Mapping[str, str] = field(default_factory=dict)
    is_complete: bool = False


UNCHECKED = "unchecked"
"""A key of ``digests`` while the check after a restore is due.

Pods of earlier versions ignore a record with another field.
"""
MIXED = Record()
"""A repair has begun, so the unique indexes may have different orders."""


def read(query: Query) -> Record | None:
    """Return the record; None if there is none, or if a user has replaced the comment."""
    ((comment,),) = query(RECORD)
    try:
        return Record(**json.loads((comment or "").removeprefix(_PREFIX)))
    except (ValueError, TypeError):
        return None


def write(server: Session, record: Record) -> None:
    if read(server.execute) != record:
        server.execute(sql.SQL("COMMENT ON TABLESPACE pg_global IS {}").format(_PREFIX + json.dumps(asdict(record))))


def libraries(query: Query) -> str:
    """Return the versions of this server's libraries. They are reliable, because pgherd's image changes no locale."""
    ((icu,),) = query(_ICU)
    return f"{' '.join(platform.libc_ver())}, ICU {icu or 'missing'}"


def begin(server: Session) -> None:
    """Give a new cluster its record."""
    comparison = Comparison(server, is_foreign=False)
    if comparison.recorded is None:
        comparison.unproven(server)
        write(server, replace(comparison.own, is_complete=True))


class Comparison:
    """Compares this server's order with the recorded one, and collects the record that it would write.

    With other libraries than the record's, a collation needs its digest: the check of the image may have relied on this
    comparison. Without a record, that check is trusted, unless the data ``is_foreign`` and has not passed one.
    """

    def __init__(self, server: Session, *, is_foreign: bool) -> None:
        self._digests: dict[str, str] = {}
        self.recorded = read(server.execute)
        self.own = Record(libraries(server.execute), self._digests)
        self.has_same_libraries = self.recorded is not None and self.recorded.libraries == self.own.libraries
        self._needs_digest = (is_foreign or self.recorded is not None) and not self.has_same_libraries

    def unproven(self, database: Session) -> list[str]:
        """Return the names of the collations in use that may have had another order. This also works on a replica."""
        for row in database.execute(_DEFAULT):
            self._digest(database, Collation(*row))  # for the indexes that are created later
        in_use = [Collation(*row) for row in database.execute(IN_USE)]
        return [collation.name for collation in in_use if not self._is_proven(database, collation)]

    def _is_proven(self, database: Session, collation: Collation) -> bool:
        own = self._digest(database, collation)
        recorded = self.recorded.digests.get(collation.key) if self.recorded else None
        return own == recorded if recorded else not self._needs_digest

    def _digest(self, database: Session, collation: Collation) -> str:
        if (key := collation.key) not in self._digests:
            ((digest, _),) = database.execute(collation.sorting().encode())
            self._digests[key] = digest[:16]
        return self._digests[key]
