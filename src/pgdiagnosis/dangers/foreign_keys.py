# ruff: noqa: S608 - only constants of this module are interpolated
"""Finds foreign keys whose check reads a large table, because no index finds the referring rows. It locks no table."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from msgspec import Struct

from pgdiagnosis.care import Advice
from pgdiagnosis.causes import Fix
from pgdiagnosis.units import counted
from pgjobs.sql_quoting import qualified, readable_identifier

LARGE = 10_000
"""Rows without an index from which a check takes more than a millisecond."""
FEW = 100
"""Rows per value up to which an index on only a part of the key is good enough."""

# The check implies a predicate that only says IS NOT NULL of the key's columns. Printing one would lock the table, so
# its node tree is read instead.
_IS_IMPLIED = r"""
    indpred::text !~ '\{(?!(NULLTEST|VAR|BOOLEXPR) )|:nulltesttype 0|:boolop (or|not)'
    AND ARRAY(SELECT (regexp_matches(indpred::text, ':varattno (\d+)', 'g'))[1]::int2) <@ numbers
"""
# "usable" counts the index's leading columns that belong to the key and have its collation.
_HAS_INDEX = f"""
    SELECT FROM pg_index, LATERAL (
        SELECT coalesce(min(place), indnkeyatts) AS usable FROM generate_series(0, indnkeyatts - 1) AS place
        WHERE NOT EXISTS (SELECT FROM pg_attribute WHERE attrelid = indrelid AND attnum = indkey[place]
            AND attnum = ANY (numbers) AND attcollation = indcollation[place])) AS prefix
    WHERE indrelid = leaf.oid AND indisvalid AND usable > 0 AND (indpred IS NULL OR {_IS_IMPLIED})
        AND (numbers <@ (indkey::int2[])[:usable - 1] OR indisunique AND usable = indnkeyatts OR EXISTS (
            SELECT FROM pg_attribute JOIN pg_statistic ON starelid = attrelid AND staattnum = attnum
            WHERE attrelid = indrelid AND attnum = ANY ((indkey::int2[])[:usable - 1])
                AND greatest(stadistinct, -stadistinct * rows) * {FEW} >= rows))
"""
UNINDEXED = f"""
SELECT coalesce(json_agg(k ORDER BY rows DESC, schema, "table", name), '[]') FROM (
    SELECT conname AS name, n.nspname AS schema, t.relname AS "table", t.relkind = 'p' AS partitioned, columns, rows,
        target_schema.nspname AS target_schema, target.relname AS target
    FROM pg_constraint JOIN pg_class AS t ON t.oid = conrelid JOIN pg_namespace AS n ON n.oid = t.relnamespace
        JOIN pg_class AS target ON target.oid = confrelid
        JOIN pg_namespace AS target_schema ON target_schema.oid = target.relnamespace,
        LATERAL (SELECT array_agg(attname ORDER BY array_position(conkey, attnum)) AS columns
            FROM pg_attribute WHERE attrelid = conrelid AND attnum = ANY (conkey)) AS named,
        LATERAL (
            WITH RECURSIVE tree (oid) AS (
                SELECT conrelid UNION ALL
                SELECT inhrelid FROM tree JOIN pg_inherits ON inhparent = tree.oid WHERE t.relkind = 'p')
            SELECT sum(rows) AS rows FROM (
                SELECT oid, greatest(reltuples, pg_stat_get_live_tuples(oid)) AS rows,
                    ARRAY(SELECT attnum FROM pg_attribute WHERE attrelid = oid AND attname = ANY (columns)) AS numbers
                FROM tree JOIN pg_class USING (oid) WHERE relkind = 'r' OFFSET 0) AS leaf
            WHERE rows > 0 AND NOT EXISTS ({_HAS_INDEX} OFFSET 0)) AS scanned
    WHERE contype = 'f' AND conparentid = 0 AND t.relpersistence <> 't' AND rows >= {LARGE}
        AND (t.relkind = 'p' OR greatest(t.reltuples, pg_stat_get_live_tuples(t.oid)) >= {LARGE})
        AND conrelid NOT IN (SELECT relid FROM pg_stat_progress_create_index WHERE datname = current_database())) AS k
"""


class ForeignKey(Struct, frozen=True):
    """A row of :data:`UNINDEXED`. ``rows`` counts those of the table, or of its partitions, that lack an index."""

    name: str
    schema: str
    table: str
    columns: tuple[str, ...]
    target_schema: str
    target: str
    rows: float
    partitioned: bool = False


def on_foreign_keys(database: str, keys: Iterable[ForeignKey]) -> Iterator[Advice]:
    """Yield advice for each missing index. Keys that one index serves get one piece of advice."""
    planned: set[tuple[str, frozenset[str]]] = set()
    for key in sorted(keys, key=lambda key: -len(key.columns)):
        table = qualified(key.schema, key.table)
        if (table, frozenset(key.columns)) in planned:
            continue
        planned.update((table, frozenset(key.columns[: last + 1])) for last in range(len(key.columns)))
        sentence = (
            f"The foreign key {readable_identifier(key.name)} has no usable index. Deleting one row of "
            f"{qualified(key.target_schema, key.target)} reads {counted(key.rows, 'row')} of {table}."
        )
        index = f"ON {table} ({', '.join(map(readable_identifier, key.columns))})"
        if key.partitioned:
            note = "blocks writes while it runs, unless you first create this index CONCURRENTLY on each partition"
            yield Advice("indexes", sentence, Fix(f"CREATE INDEX {index}", note, database))
        else:
            note = "blocks no reads or writes; the index needs space and slows writes a little"
            yield Advice("indexes", sentence, Fix(f"CREATE INDEX CONCURRENTLY {index}", note, database))
