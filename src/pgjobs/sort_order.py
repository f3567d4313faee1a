"""Compares the sort order of two servers by letting both sort the same sample.

Versions cannot decide this. Spilo's old locales have the version of its new ones, and most new versions of a library
sort as before. The sample has only characters that Unicode has had for long, so added ones do not count as a change.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import LiteralString

from pgjobs.sql_quoting import literal

OLD_LOCALES = "USE_OLD_LOCALES"
"""Variable with which Spilo sorts as glibc did before 2.28."""
CHECK_FIRST = "PGHERD_CHECK_INDEXES_FIRST"
"""Variable with which a restored copy checks its B-trees before the first client, even in the same order."""
DIFFERS = "the image sorts text differently"
"""The start of the check's refusal."""

INDEX_KEYS: LiteralString = """
SELECT indexrelid, CASE WHEN amname = 'btree' AND opcname IN ('jsonb_ops', 'record_ops') THEN 100 ELSE used END AS used,
    amname <> 'hash' AND opcname !~ '_(pattern|trgm)_ops$' AS is_sorted
FROM pg_index, unnest(indcollation::oid[], indclass::oid[]) AS key (used, class)
    JOIN pg_opclass ON pg_opclass.oid = class JOIN pg_am ON pg_am.oid = opcmethod
"""
"""Returns the collation of each key of an index. JSON and rows name none, and count as using the default one."""
COLLATIONS: LiteralString = """
SELECT c.oid, format('%I.%I', nspname, collname) AS name, provider, locale, coalesce(rules, '') AS rules
FROM pg_collation AS c JOIN pg_namespace AS n ON n.oid = collnamespace
    JOIN pg_database AS d ON datname = current_database(),
    -- Major versions have different columns.
    LATERAL (SELECT CASE collprovider WHEN 'd' THEN to_jsonb(d) ELSE to_jsonb(c) END) AS source (fields),
    coalesce(fields ->> 'collprovider', fields ->> 'datlocprovider', 'c') AS provider,
    coalesce(fields ->> 'colllocale', fields ->> 'colliculocale', fields ->> 'collcollate',
        fields ->> 'datlocale', fields ->> 'daticulocale', fields ->> 'datcollate') AS locale,
    coalesce(fields ->> 'collicurules', fields ->> 'daticurules') AS rules
WHERE provider <> 'b' AND locale NOT IN ('C', 'POSIX')
"""
"""Returns the collations whose order comes from a library."""
IN_USE: LiteralString = f"""
SELECT name, provider, locale, rules, getdatabaseencoding() = 'UTF8' FROM ({COLLATIONS}) AS collations
WHERE oid = ANY (ARRAY(
    SELECT used FROM ({INDEX_KEYS}) AS keys WHERE is_sorted
    UNION SELECT unnest(partcollation::oid[]) FROM pg_partitioned_table WHERE partstrat = 'r'
)) ORDER BY 1
"""  # noqa: S608
"""Returns each :class:`Collation` on whose order an index or a partitioning depends."""
RECORD: LiteralString = """
SELECT pg_catalog.shobj_description(oid, 'pg_tablespace') FROM pg_catalog.pg_tablespace WHERE spcname = 'pg_global'
"""
"""Returns the order that a primary has recorded: a prefix, then JSON with a digest for each :attr:`Collation.key`."""

_ASCII = "(32, 126)"
_SCRIPTS = {
    "Latin": (0xA0, 0x17F),
    "Vietnamese": (0x1EA0, 0x1EF9),
    "Greek": (0x3A3, 0x3CE),
    "Cyrillic": (0x400, 0x45F),
    "Hebrew": (0x5D0, 0x5EA),
    "Arabic": (0x621, 0x63A),
    "Devanagari": (0x905, 0x939),
    "Thai": (0xE01, 0xE2E),
    "punctuation": (0x2010, 0x2026),
    "Hiragana": (0x3041, 0x3093),
    "Katakana": (0x30A1, 0x30F6),
    "Han": (0x4E00, 0x4E7F),
    "Hangul": (0xAC00, 0xAC3F),
    "emoji": (0x1F601, 0x1F610),
}
_SORT = """
SELECT encode(sha256(convert_to(string_agg(word, '' ORDER BY word COLLATE {name}, word COLLATE "C"), 'UTF8')), 'hex'),
    '1-1' < '11' COLLATE {name} AND 'a' < 'B' COLLATE {name}
FROM (VALUES {ranges}) AS ranges (low, high), generate_series(low, high) AS code,
    unnest(ARRAY['?', '??', '?a', '?B', 'a?', 'c?', '1?1', 'a?b']) AS pattern, replace(pattern, '?', chr(code)) AS word
""".replace("\n", " ")
_TRIED = "pg_temp.tried"


def skipped_key(oid: int) -> str:
    """Return the key under which the record lists a database that was closed, and whose indexes it does not cover."""
    return f"skipped {oid}"


@dataclass(frozen=True)
class Collation:
    """``name`` is quoted for SQL. ``provider`` is the letter in the catalog. Other encodings sort only ASCII."""

    name: str
    provider: str
    locale: str
    rules: str
    is_utf8: bool

    def __str__(self) -> str:
        return f"the {'ICU ' if self.is_icu else ''}locale {self.locale}"

    @property
    def is_icu(self) -> bool:
        return self.provider == "i"

    @property
    def key(self) -> str:
        return f"{self.provider} {self.locale} {'UTF8' if self.is_utf8 else 'ASCII'} {self.rules}"

    def sorting(self, name: str = "") -> str:
        """Return the query for ``digest`` and ``is_new`` of :class:`SortOrder`."""
        ranges = [_ASCII, *map(str, _SCRIPTS.values())] if self.is_utf8 else [_ASCII]
        return _SORT.format(name=name or self.name, ranges=", ".join(ranges))


@dataclass(frozen=True)
class SortOrder:
    """How one server sorts the sample. ``is_new`` is true for a language of glibc 2.28 or later."""

    database: str
    collation: Collation
    digest: str
    is_new: bool
    is_recorded: bool = False

    def __str__(self) -> str:
        return f"{self.collation} of database {self.database}"

    def definition(self) -> str:
        """Return one line of SQL that prepares a session of another server for :meth:`difference`."""
        collation = self.collation
        options = f"provider = {'icu' if collation.is_icu else 'libc'}, locale = {literal(collation.locale)}"
        if collation.rules:
            options += f", rules = {literal(collation.rules)}"
        return f"DROP COLLATION IF EXISTS {_TRIED}; CREATE COLLATION {_TRIED} ({options})"

    def difference(self) -> str:
        """Return a query of one line, which names this order if its server has another one."""
        theirs = f"({self.collation.sorting(_TRIED)}) AS theirs (digest)"
        return f"SELECT {literal(str(self))} FROM {theirs} WHERE digest <> {literal(self.digest)}"  # noqa: S608
