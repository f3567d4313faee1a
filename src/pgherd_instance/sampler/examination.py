"""Reads the plan of a statement and the state of its tables, without running the statement."""

from __future__ import annotations

import contextlib
import threading
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

import msgspec
import psycopg
from psycopg.pq import ExecStatus

from pgdiagnosis import planning
from pgdiagnosis.plans import Plan, Table, create_index, outline
from pgherd_instance.sampler.server import Connection, connect

PER_FRAME = 2
PATIENCE = 1.0
"""Seconds for which a frame waits for its plans. Later ones go into the next frame."""
SUSPECT_AGE, USUAL_AGE, TIMED_OUT_AGE, FAILED_AGE = 8.0, 86400.0, 18.0, 600.0
"""Seconds until a statement is examined again."""
REMEMBERED = 300
TIMED_OUT = "planning timed out"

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
        first = [*due.values()][:PER_FRAME]
        jobs = [(one, self._server.read(planning.login(one.role, one.database), list[bool])) for one in first]
        if jobs:
            self._thread = threading.Thread(target=self._run, args=(jobs,), name="examination", daemon=True)
            self._thread.start()
            self._thread.join(PATIENCE)

    def _is_due(self, subject: Subject, age: float) -> bool:
        plan = self.plans.get(subject.key)
        if plan is not None and plan.problem:
            age = TIMED_OUT_AGE if plan.problem == TIMED_OUT else max(age, FAILED_AGE)
        return (plan is None or time.time() - plan.at > age) and any(map(planning.PLANNABLE.match, subject.texts))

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
        with contextlib.closing(connect(keywords, planning.options(superuser=superuser))) as connection:
            if superuser:
                connection.execute(planning.TRUSTED_PATH)
            problem = "the statement cannot be planned outside its session"
            for text in filter(planning.PLANNABLE.match, subject.texts):
                with contextlib.suppress(psycopg.ProgrammingError, psycopg.DataError):
                    return _with_tables(connection, text)
    except (psycopg.errors.LockNotAvailable, psycopg.errors.QueryCanceled, psycopg.errors.ConnectionTimeout):
        problem = TIMED_OUT
    except psycopg.Error:
        pass
    return Plan(time.time(), problem=problem)


def _with_tables(connection: psycopg.Connection[Any], text: str) -> Plan:
    plan = _explain(connection, text)
    tables = msgspec.convert(connection.execute(planning.tables(plan).encode()).fetchall()[0][0], tuple[Table, ...])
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
