"""The SQL that reads sizes and statistics of tables and indexes, and its results. It locks none of them.

Sizes are those of the last VACUUM or ANALYZE, because measuring a table needs a lock.
"""

from __future__ import annotations

from msgspec import Struct

PARAMETERS = """
SELECT json_build_object(
    'databases', (SELECT json_agg(datname ORDER BY datname) FROM pg_database
        WHERE datallowconn AND NOT datistemplate AND datconnlimit <> -2),
    'freeze_age', current_setting('autovacuum_freeze_max_age')::bigint,
    'shared_buffers', pg_size_bytes(current_setting('shared_buffers')),
    'work_mem', pg_size_bytes(current_setting('work_mem')),
    'connections', current_setting('max_connections')::int,
    'vacuum_memory', pg_size_bytes(
        coalesce(nullif(current_setting('autovacuum_work_mem'), '-1'), current_setting('maintenance_work_mem'))),
    'vacuum_workers', current_setting('autovacuum_max_workers')::int)
"""

DATABASE = """
WITH tables AS (
    SELECT c.oid, nspname AS schema, c.relname AS name,
        greatest(n_live_tup, c.reltuples - n_dead_tup, 0) AS rows, n_dead_tup AS dead_rows,
        c.relpages * 8192.0 AS heap, (c.relpages::bigint + coalesce(toast.relpages, 0)) * 8192 AS size,
        greatest(age(c.relfrozenxid), age(toast.relfrozenxid)) AS id_age,
        extract(epoch FROM now() - greatest(last_vacuum, last_autovacuum)) AS vacuum_age,
        coalesce(c.reloptions::text !~* 'autovacuum_enabled=(f|of|n|0)', true) AS autovacuum
    FROM pg_class AS c JOIN pg_namespace AS n ON n.oid = c.relnamespace JOIN pg_stat_all_tables ON relid = c.oid
        LEFT JOIN pg_class AS toast ON toast.oid = c.reltoastrelid
    WHERE c.relkind IN ('r', 'm') AND c.relpersistence <> 't'),
chosen AS (
    (SELECT * FROM tables WHERE schema NOT IN ('pg_catalog', 'information_schema') ORDER BY size DESC LIMIT 20)
    UNION (SELECT * FROM tables WHERE dead_rows >= 10000 ORDER BY dead_rows DESC LIMIT 20)
    UNION (SELECT * FROM tables WHERE id_age > 1e8 ORDER BY id_age DESC LIMIT 5))
SELECT json_build_object(
    'name', current_database(),
    'statistics_age', (SELECT extract(epoch FROM now() - greatest(stats_reset, pg_postmaster_start_time()))
        FROM pg_stat_database WHERE datname = current_database()),
    'tables', (SELECT coalesce(json_agg(t ORDER BY size DESC), '[]') FROM (
        SELECT *, current_database() AS database,
            (SELECT coalesce(sum(relpages), 0) * 8192 FROM pg_index JOIN pg_class ON oid = indexrelid
                WHERE indrelid = chosen.oid) AS index_size,
            -- A row needs 28 bytes beside its columns.
            (SELECT greatest(0, heap - rows * (28 + sum(avg_width * (1 - null_frac)))) FROM pg_stats
                WHERE schemaname = schema AND tablename = name AND NOT inherited) AS bloat
        FROM chosen) AS t),
    'indexes', (SELECT coalesce(json_agg(i), '[]') FROM (
        SELECT schemaname AS schema, indexrelname AS name, relpages * 8192.0 AS size, idx_scan AS scans,
            s.relname AS table, indisvalid AS valid,
            indisunique OR indisexclusion OR indisreplident OR indisclustered OR relispartition AS required,
            EXISTS (SELECT FROM pg_constraint WHERE conrelid = indrelid AND contype = 'f' AND indkey[0] = ANY (conkey))
                AS serves_foreign_key,
            md5(concat_ws('/', indrelid, relam, indkey, indclass, indcollation, indoption, reloptions,
                regexp_replace(concat(indexprs, '/', indpred), ':location -?\\d+', '', 'g'))) AS definition
        FROM pg_stat_user_indexes AS s JOIN pg_index USING (indexrelid) JOIN pg_class AS c ON c.oid = indexrelid
        WHERE relpersistence <> 't' AND relid NOT IN (SELECT relid FROM pg_stat_progress_create_index)
        ORDER BY relpages DESC LIMIT 5000) AS i))
"""


class Parameters(Struct, frozen=True):
    """The result of :data:`PARAMETERS`. Memory is in bytes."""

    databases: tuple[str, ...]
    freeze_age: int
    shared_buffers: int
    work_mem: int
    connections: int
    vacuum_memory: int
    vacuum_workers: int


class TableSize(Struct, frozen=True):
    """A table. ``bloat`` estimates its unused bytes. ``vacuum_age`` is in seconds, and ``id_age`` in transactions."""

    database: str
    schema: str
    name: str
    rows: float = 0
    dead_rows: float = 0
    size: float = 0
    index_size: float = 0
    bloat: float = 0
    id_age: int = 0
    vacuum_age: float | None = None
    autovacuum: bool = True

    @property
    def dead_fraction(self) -> float:
        return self.dead_rows / max(1.0, self.rows + self.dead_rows)


class Index(Struct, frozen=True):
    """An index. Duplicates have the same ``definition``. It is ``required`` if it does more than speed up queries."""

    schema: str
    name: str
    definition: str
    size: float = 0
    scans: int = 0
    valid: bool = True
    required: bool = False
    serves_foreign_key: bool = False
    """True if deleting a referenced row may need it, however rarely that happens."""
    table: str = ""


class Database(Struct, frozen=True):
    """The result of :data:`DATABASE`. The statistics cover at least ``statistics_age`` seconds."""

    name: str
    statistics_age: float
    tables: tuple[TableSize, ...] = ()
    indexes: tuple[Index, ...] = ()
