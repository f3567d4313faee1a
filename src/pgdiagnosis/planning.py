# ruff: noqa: S608 - only hexadecimal digits are interpolated
"""The SQL that examines a statement, for the sampler's connection and for psql in an image without a sampler.

Planning calls functions that are declared immutable, so it runs code of the application. Therefore it needs a session
of the role that runs the statement. For a superuser, names resolve only in schemas that no other role can write to.
"""

from __future__ import annotations

import re

from pgdiagnosis.plans import Plan

PLANNABLE = re.compile(r"\s*\(*\s*(SELECT|WITH|UPDATE|DELETE|INSERT|MERGE)\b", re.IGNORECASE)
TRUNCATED = 1000
"""Length from which pg_stat_activity may have cut a statement."""
OPTIONS = "-c statement_timeout=500 -c lock_timeout=100 -c default_transaction_read_only=on -c jit=off"
TRUSTED_PATH = """
SELECT set_config('search_path', 'pg_catalog, public', false) FROM pg_namespace AS n
WHERE nspname = 'public' AND NOT EXISTS (
    SELECT FROM pg_roles AS r WHERE NOT rolsuper AND rolname !~ '^pg_' AND has_schema_privilege(r.oid, n.oid, 'CREATE'))
"""


def options(*, superuser: bool) -> str:
    """Return the session's options. A superuser then runs :data:`TRUSTED_PATH`."""
    return OPTIONS + " -c search_path=pg_catalog" * superuser


def login(role: str, database: str) -> str:
    """Return the query for ``[is_superuser]``, which is empty if the role must not be used.

    A template must have no sessions while it is copied, and a limited role needs all its connections.
    """
    return f"""
    SELECT coalesce(json_agg(rolsuper), '[]') FROM pg_roles, pg_database
    WHERE rolname = {_literal(role)} AND datname = {_literal(database)} AND rolcanlogin AND rolconnlimit < 0
        AND datallowconn AND NOT datistemplate AND datconnlimit = -1"""


def psql_script(text: str) -> str:
    """Return the psql commands that print the plan of a running statement, or '' if that is not safe.

    psql would execute whatever follows a semicolon, so a text that contains one is not planned.
    """
    text = text.rstrip("; \n")
    if ";" in text or len(text.encode()) >= TRUNCATED or not PLANNABLE.match(text):
        return ""
    return f"""SET plan_cache_mode = force_generic_plan;
    SELECT {_literal(f"PREPARE examined AS {text}")} \\gexec
    SELECT 'EXPLAIN (VERBOSE, FORMAT JSON) EXECUTE examined' || coalesce(
        (SELECT '(' || pg_catalog.string_agg('NULL', ', ') || ')' FROM pg_catalog.unnest(parameter_types)), '')
    FROM pg_catalog.pg_prepared_statements \\gexec
    """


def tables(plan: Plan) -> str:
    """Return the query for the list of the plan's tables."""
    schemas = ", ".join(_literal(scan.schema) for scan in plan.scans)
    names = ", ".join(_literal(scan.table) for scan in plan.scans)
    return f"""
    SELECT coalesce(pg_catalog.json_agg(t), '[]') FROM (
        SELECT s.schemaname AS schema, s.relname AS name, n_dead_tup AS dead_rows,
            pg_catalog.pg_relation_size(relid) AS size,
            CASE WHEN n_live_tup + n_dead_tup > 0 THEN greatest(n_live_tup, reltuples - n_dead_tup)
                ELSE greatest(reltuples, 0) END AS rows,
            extract(epoch FROM greatest(last_vacuum, last_autovacuum)) AS vacuumed,
            extract(epoch FROM greatest(last_analyze, last_autoanalyze)) AS analyzed,
            coalesce(reloptions::text !~* 'autovacuum_enabled=(f|of|n|0)', true) AS autovacuum,
            (SELECT coalesce(pg_catalog.json_object_agg(i.relname, ARRAY(
                    SELECT attname FROM pg_catalog.unnest(indkey) WITH ORDINALITY AS k (attnum, place)
                    JOIN pg_catalog.pg_attribute USING (attnum) WHERE attrelid = indrelid ORDER BY place)), '{{}}')
                FROM pg_catalog.pg_index JOIN pg_catalog.pg_class AS i ON i.oid = indexrelid
                WHERE indrelid = relid AND indisvalid AND indexprs IS NULL) AS indexes
        FROM pg_catalog.pg_stat_all_tables AS s JOIN pg_catalog.pg_class AS c ON c.oid = relid
        WHERE s.schemaname = ANY(ARRAY[{schemas}]::name[]) AND s.relname = ANY(ARRAY[{names}]::name[])) AS t"""


def _literal(text: str) -> str:
    """Encode a text so that neither psql nor any setting of the session can interpret it."""
    return f"pg_catalog.convert_from(pg_catalog.decode('{text.encode().hex()}', 'hex'), 'UTF8')"
