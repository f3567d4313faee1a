"""Reads the plan of a statement and the state of its tables, without running the statement.

Planning calls functions that are declared immutable, so it runs code of the application. Therefore the examination logs
in as the role that runs the statement. For a superuser, names resolve only in schemas that no other role can write to.
"""

from __future__ import annotations

import contextlib
import re
import threading
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

import msgspec
import psycopg
from psycopg.pq import ExecStatus

from pgdiagnosis.plans import Plan, Table, create_index, outline
from pgherd_instance.sampler.server import Connection, connect

PER_FRAME = 2
PATIENCE = 1.0
"""Seconds for which a frame waits for its plans. Later ones go into the next frame."""
SUSPECT_AGE, USUAL_AGE, TIMED_OUT_AGE, FAILED_AGE = 8.0, 86400.0, 18.0, 600.0
"""Seconds until a statement is examined again."""
REMEMBERED = 300
TIMED_OUT = "planning timed out"

_PLANNABLE = re.compile(r"\s*\(*\s*(SELECT|WITH|UPDATE|DELETE|INSERT|MERGE)\b", re.IGNORECASE)
_OPTIONS = "-c statement_timeout=500 -c lock_timeout=100 -c default_transaction_read_only=on -c jit=off"
# A template must have no sessions while it is copied, and a limited role needs all its connections.
_LOGIN = """
SELECT coalesce(json_agg(rolsuper), '[]') FROM pg_roles, pg_database
WHERE rolname = %s AND datname = %s AND rolcanlogin AND rolconnlimit < 0
    AND datallowconn AND NOT datistemplate AND datconnlimit = -1
"""
_TRUSTED_PATH = """
SELECT set_config('search_path', 'pg_catalog, public', false) FROM pg_namespace AS n
WHERE nspname = 'public' AND NOT EXISTS (
    SELECT FROM pg_roles AS r WHERE NOT rolsuper AND rolname !~ '^pg_' AND has_schema_privilege(r.oid, n.oid, 'CREATE'))
"""
_TABLES = """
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
                JOIN pg_catalog.pg_attribute USING (attnum) WHERE attrelid = indrelid ORDER BY place)), '{}')
            FROM pg_catalog.pg_index JOIN pg_catalog.pg_class AS i ON i.oid = indexrelid
            WHERE indrelid = relid AND indisvalid AND indexprs IS NULL) AS indexes
    FROM pg_catalog.pg_stat_all_tables AS s JOIN pg_catalog.pg_class AS c ON c.oid = relid
    WHERE s.schemaname = ANY(%s) AND s.relname = ANY(%s)) AS t
"""
_HYPOPG = "SELECT extnamespace::regnamespace::text FROM pg_catalog.pg_extension WHERE extname = 'hypopg'"


@dataclass(frozen=True)
class Subject:
    """A statement to examine. ``texts`` are tried in order. The first may contain constants."""

    key: str
    database: str
    role: str
    texts: tuple[str, ...] = field(repr=False)


class Examiner:
    """Keeps the latest plan of each statement. One thread examines, so there is at most one more connection."""

    def __init__(self, server: Connection, login: Mapping[str, str]) -> None:
        self._server, self._login = server, login
        self._thread: threading.Thread | None = None
        self.plans: dict[str, Plan] = {}

    def examine(self, suspects: Sequence[Subject], others: Sequence[Subject]) -> None:
        """Examine the first few statements that are due. Raises Unavailable."""
        if self._thread is not None and self._thread.is_alive():
            return
        if len(self.plans) > REMEMBERED:
            self.plans = {one.key: self.plans[one.key] for one in (*suspects, *others) if one.key in self.plans}
        due = {one.key: one for one in suspects if self._is_due(one, SUSPECT_AGE)}
        due |= {one.key: one for one in others if self._is_due(one, USUAL_AGE)}
        jobs = [
            (one, self._server.read(_LOGIN, list[bool], one.role, one.database)) for one in [*due.values()][:PER_FRAME]
        ]
        if jobs:
            self._thread = threading.Thread(target=self._run, args=(jobs,), name="examination", daemon=True)
            self._thread.start()
            self._thread.join(PATIENCE)

    def _is_due(self, subject: Subject, age: float) -> bool:
        plan = self.plans.get(subject.key)
        if plan is not None and plan.problem:
            age = TIMED_OUT_AGE if plan.problem == TIMED_OUT else max(age, FAILED_AGE)
        return (plan is None or time.time() - plan.at > age) and any(map(_PLANNABLE.match, subject.texts))

    def _run(self, jobs: Sequence[tuple[Subject, list[bool]]]) -> None:
        for subject, superuser in jobs:
            if superuser:
                self.plans[subject.key] = examine(self._login, subject, superuser=superuser[0])
            else:
                self.plans[subject.key] = Plan(time.time(), problem=f"role {subject.role} has no connection to spare")


def examine(login: Mapping[str, str], subject: Subject, *, superuser: bool) -> Plan:
    """Return the plan, or a plan with the problem. That never quotes the server, whose messages contain constants."""
    password = login.get("password", "") if subject.role == login["user"] else ""
    keywords = {**login, "dbname": subject.database, "user": subject.role, "password": password}
    problem = f"role {subject.role} cannot log in through the local socket"
    try:
        with contextlib.closing(connect(keywords, _OPTIONS + " -c search_path=pg_catalog" * superuser)) as connection:
            if superuser:
                connection.execute(_TRUSTED_PATH)
            problem = "the statement cannot be planned outside its session"
            for text in filter(_PLANNABLE.match, subject.texts):
                with contextlib.suppress(psycopg.ProgrammingError, psycopg.DataError):
                    return _with_tables(connection, text)
    except (psycopg.errors.LockNotAvailable, psycopg.errors.QueryCanceled, psycopg.errors.ConnectionTimeout):
        problem = TIMED_OUT
    except psycopg.Error:
        pass
    return Plan(time.time(), problem=problem)


def _with_tables(connection: psycopg.Connection[Any], text: str) -> Plan:
    plan = _explain(connection, text)
    names = ([scan.schema for scan in plan.scans], [scan.table for scan in plan.scans])
    tables = msgspec.convert(connection.execute(_TABLES, names).fetchall()[0][0], tuple[Table, ...])
    plan = msgspec.structs.replace(plan, tables=tables)
    if plan.missing_index and (hypopg := connection.execute(_HYPOPG).fetchone()):
        scan, table = plan.missing_index
        call = f"SELECT {hypopg[0].replace('%', '%%')}.hypopg_create_index(%s::text)"
        connection.execute(call.encode(), [create_index(table, scan.columns, concurrently=False)])
        return msgspec.structs.replace(plan, cost_with_index=_explain(connection, text).cost)
    return plan


def _explain(connection: psycopg.Connection[Any], text: str) -> Plan:
    """Parse the text first: the extended protocol rejects a text with several statements."""
    connection.execute("DEALLOCATE ALL; SET plan_cache_mode = force_generic_plan")
    parsed = connection.pgconn.prepare(b"examined", text.encode())
    if parsed.status != ExecStatus.COMMAND_OK:
        raise psycopg.errors.error_from_result(parsed)
    parameters = connection.pgconn.describe_prepared(b"examined").nparams
    if parameters and connection.info.server_version >= 160000:
        # EXECUTE would prune all partitions, because its arguments are null.
        explain = f"EXPLAIN (VERBOSE, FORMAT JSON, GENERIC_PLAN) {text}"
    else:
        arguments = f"({', '.join(['NULL'] * parameters)})" if parameters else ""
        explain = f"EXPLAIN (VERBOSE, FORMAT JSON) EXECUTE examined{arguments}"
    return outline(connection.execute(explain.encode(), prepare=False).fetchall()[0][0][0]["Plan"], time.time())
