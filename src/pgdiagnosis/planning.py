# ruff: noqa: S608 - only constants, quoted names and hexadecimal digits are interpolated
"""The SQL that examines a statement, for the sampler's connection and for psql in an image without a sampler.

Planning calls functions that are declared immutable, so it runs code of the application. Therefore it needs a session
of the role that runs the statement. For a superuser, names resolve only in schemas that no other role can write to.
"""

from __future__ import annotations

import re
from collections.abc import Iterable

from pgdiagnosis.indexes import MAX_PARTITIONS
from pgdiagnosis.plans import Plan, Reference, Table
from pgjobs.sql_quoting import hex_literal, qualified, readable_identifier

PLANNABLE = re.compile(r"\s*\(*\s*(SELECT|WITH|UPDATE|DELETE|INSERT|MERGE)\b", re.IGNORECASE)
TRUNCATED = 1000
"""Length from which pg_stat_activity may have cut a statement."""
OPTIONS = "-c statement_timeout=500 -c lock_timeout=100 -c default_transaction_read_only=on -c jit=off"
TRUSTED_PATH = """
SELECT set_config('search_path', 'pg_catalog, public', false) FROM pg_namespace AS n
WHERE nspname = 'public' AND NOT EXISTS (
    SELECT FROM pg_roles AS r WHERE NOT rolsuper AND rolname !~ '^pg_' AND has_schema_privilege(r.oid, n.oid, 'CREATE'))
"""
TRIGRAMS = """
SELECT coalesce(
    (SELECT nspname FROM pg_extension JOIN pg_namespace AS n ON n.oid = extnamespace WHERE extname = 'pg_trgm'),
    (SELECT 'available' FROM pg_available_extensions WHERE name = 'pg_trgm'), '')
"""
SOURCE = """
SELECT prosrc FROM pg_proc JOIN pg_language AS l ON l.oid = prolang WHERE pg_proc.oid = %s AND lanname ~ '^(plpg)?sql$'
"""
EXPLAIN = "EXPLAIN (VERBOSE, SETTINGS, FORMAT JSON"
_ROWS = """CASE WHEN pg_stat_get_live_tuples(oid) + pg_stat_get_dead_tuples(oid) > 0
    THEN greatest(pg_stat_get_live_tuples(oid), reltuples - pg_stat_get_dead_tuples(oid))
    ELSE greatest(reltuples, 0) END"""
_NAMES = """(SELECT json_build_array(s.nspname, r.relname)
    FROM pg_class AS r JOIN pg_namespace AS s ON s.oid = r.relnamespace WHERE r.oid = {})"""


def options(*, superuser: bool) -> str:
    """Return the session's options. A superuser then runs :data:`TRUSTED_PATH`."""
    return OPTIONS + " -c search_path=pg_catalog" * superuser


def login(role: str, database: str) -> str:
    """Return the query for ``[is_superuser]``, which is empty if the role must not be used.

    A template must have no sessions while it is copied, and a limited role needs all its connections.
    """
    return f"""
    SELECT coalesce(json_agg(rolsuper), '[]') FROM pg_roles, pg_database
    WHERE rolname = {hex_literal(role)} AND datname = {hex_literal(database)} AND rolcanlogin AND rolconnlimit < 0
        AND datallowconn AND NOT datistemplate AND datconnlimit = -1"""


def psql_script(text: str) -> str:
    """Return the psql commands that print the plan of a running statement, or '' if that is not safe.

    psql would execute whatever follows a semicolon, so a text that contains one is not planned.
    """
    text = text.rstrip("; \n")
    if ";" in text or len(text.encode()) >= TRUNCATED or not PLANNABLE.match(text):
        return ""
    return f"""SET plan_cache_mode = force_generic_plan;
    SELECT {hex_literal(f"PREPARE examined AS {text}")} \\gexec
    SELECT '{EXPLAIN}) EXECUTE examined' || coalesce(
        (SELECT '(' || pg_catalog.string_agg('NULL', ', ') || ')' FROM pg_catalog.unnest(parameter_types)), '')
    FROM pg_catalog.pg_prepared_statements \\gexec
    """


def tables(plan: Plan) -> str:
    """Return the query for the list of the plan's tables, and of those that they are partitions of."""
    schemas, names = _array(scan.schema for scan in plan.scans), _array(scan.table for scan in plan.scans)
    used = _array(index for scan in plan.scans for index in scan.indexes)
    compared = _array(term.columns[0] for scan in plan.scans for term in (*scan.terms, *scan.joined))
    return f"""
    WITH scanned AS (
        SELECT c.oid FROM pg_class AS c JOIN pg_namespace AS n ON n.oid = relnamespace
        WHERE relname = ANY({names}) AND nspname = ANY({schemas})),
    chosen AS (SELECT oid FROM scanned UNION SELECT pg_partition_root(oid)::oid FROM scanned),
    indexes AS (
        SELECT indrelid, indisvalid, relname, CASE WHEN indpred IS NULL THEN amname ELSE 'partial' END AS method,
            pg_get_indexdef(indexrelid) AS definition,
            ARRAY(SELECT coalesce(attname::text, pg_get_indexdef(indexrelid, place, false))
                FROM generate_series(1, indnkeyatts) AS place
                LEFT JOIN pg_attribute ON attrelid = indrelid AND attnum = indkey[place - 1] ORDER BY place) AS keys
        FROM pg_index JOIN pg_class AS i ON i.oid = indexrelid JOIN pg_am ON pg_am.oid = relam
        WHERE indrelid IN (SELECT oid FROM chosen))
    SELECT coalesce(json_agg(t), '[]') FROM (
        SELECT nspname AS schema, relname AS name, dead AS dead_rows, pg_relation_size(oid) AS size,
            CASE WHEN relkind = 'p' THEN (SELECT coalesce(sum({_ROWS}), 0) FROM pg_partition_tree(c.oid)
                JOIN pg_class ON pg_class.oid = relid WHERE isleaf) ELSE {_ROWS} END AS rows,
            -- A session reports its writes late, even after its own ANALYZE. Writes leave dead rows or new pages.
            CASE WHEN dead > 0 OR pg_relation_size(oid) <> relpages * 8192::bigint OR relkind = 'p'
                OR greatest(pg_stat_get_last_vacuum_time(oid), pg_stat_get_last_autovacuum_time(oid))
                    > greatest(pg_stat_get_last_analyze_time(oid), pg_stat_get_last_autoanalyze_time(oid), 'epoch')
            THEN pg_stat_get_mod_since_analyze(oid) ELSE 0 END AS changed_rows, greatest(reltuples, 0) AS counted_rows,
            extract(epoch FROM greatest(pg_stat_get_last_vacuum_time(oid), pg_stat_get_last_autovacuum_time(oid)))
                AS vacuumed,
            extract(epoch FROM greatest(pg_stat_get_last_analyze_time(oid), pg_stat_get_last_autoanalyze_time(oid)))
                AS analyzed,
            coalesce(reloptions::text !~* 'autovacuum_enabled=(f|of|n|0)', true) AS autovacuum,
            {_of_indexes("keys", "indisvalid")} AS indexes, {_of_indexes("keys", "NOT indisvalid")} AS invalid,
            {_of_indexes("method", "method <> 'btree'")} AS special,
            {_of_indexes("definition", f"relname = ANY({used})")} AS definitions,
            (SELECT coalesce(json_object_agg(attname, atttypid::regtype), '{{}}') FROM pg_attribute
                WHERE attrelid = c.oid AND attname = ANY({compared})) AS types,
            CASE WHEN relispartition THEN {_NAMES.format("pg_partition_root(c.oid)")} END AS root,
            ARRAY(SELECT {_NAMES.format("relid")} FROM pg_partition_tree(oid) WHERE isleaf AND relkind = 'p'
                LIMIT {MAX_PARTITIONS + 1}) AS partitions
        FROM chosen JOIN pg_class AS c USING (oid) JOIN (SELECT oid AS space, nspname FROM pg_namespace) AS n
            ON space = relnamespace, pg_stat_get_dead_tuples(oid) AS dead) AS t"""


def _of_indexes(value: str, condition: str) -> str:
    found = f"FROM indexes WHERE indrelid = c.oid AND {condition}"
    return f"(SELECT coalesce(json_object_agg(relname, {value}), '{{}}') {found})"


def references(schema: str, table: str) -> str:
    """Return the query for the foreign keys that a deletion from the table checks, also through cascades."""
    return f"""
    WITH RECURSIVE keys AS (
        SELECT k.oid, conrelid, confdeltype FROM pg_constraint AS k
        WHERE contype = 'f' AND conparentid = 0 AND confrelid = to_regclass({hex_literal(qualified(schema, table))})
        UNION SELECT k.oid, k.conrelid, k.confdeltype FROM keys JOIN pg_constraint AS k ON confrelid = keys.conrelid
        WHERE contype = 'f' AND conparentid = 0 AND keys.confdeltype = 'c')
    SELECT coalesce(json_agg(r), '[]') FROM (
        SELECT conname AS name, nspname AS schema, relname AS table,
            ARRAY(SELECT attname FROM pg_attribute WHERE attrelid = c.oid AND attnum = ANY(conkey)) AS columns
        FROM pg_constraint AS k JOIN pg_class AS c ON c.oid = conrelid JOIN pg_namespace AS n ON n.oid = relnamespace
        WHERE k.oid IN (SELECT oid FROM keys) AND NOT EXISTS (
            SELECT FROM pg_index WHERE indrelid = c.oid AND indisvalid AND indpred IS NULL AND indkey[0] = ANY(conkey))
        ORDER BY relpages DESC LIMIT 3) AS r"""


def lookup(reference: Reference) -> str:
    """Return the statement that PostgreSQL runs for each deleted row."""
    conditions = (f"{readable_identifier(column)} = ${number}" for number, column in enumerate(reference.columns, 1))
    return f"SELECT FROM {qualified(reference.schema, reference.table)} WHERE {' AND '.join(conditions)}"


def contradiction(table: Table, expression: str) -> str:
    """Return a query whose plan reads no table, provided that PostgreSQL can index the expression.

    With ``constraint_exclusion``, the planner notices a contradiction only among immutable expressions.
    """
    return f"SELECT FROM {table.sql} WHERE ({expression}) IS NULL AND ({expression}) IS NOT NULL"


def _array(names: Iterable[str]) -> str:
    return f"ARRAY[{', '.join(map(hex_literal, dict.fromkeys(names)))}]::name[]"
