"""No default for sessions breaks those of pgherd or Patroni. The cases come from ``pg_settings``.

Each value is written to the configuration of a plain primary and its replica. Each kind of session must then give the
answers that it gave before, unless the trial of a client refuses the value. That trial may refuse only a value with
which an ordinary client fails too.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import os
import signal
import time
from collections.abc import Iterator
from typing import Any

import patroni.psycopg
import psycopg
import pytest
from patroni.postgresql.connection import DEFAULT_CONNECTION_OPTIONS
from psycopg.conninfo import make_conninfo

import pgarchive.server
from pgherd.errors import PgherdError
from pgherd.postgres.connection import connect, fetch
from pgherd_instance.__main__ import SESSION_OPTIONS
from pgherd_instance.patroni.features import own_sessions
from pgherd_instance.postgres import sessions
from pgherd_instance.sampler import server as sampler
from pgjobs.client_trials import judge_values, read_definitions, session_defaults, try_sessions
from tests.support.servers.postgresql_server import Server
from tests.support.servers.server_pair import Pair, psql_on, running_pair

pytestmark = pytest.mark.system

CASES = """
SELECT DISTINCT name, value FROM pg_settings, unnest(CASE vartype
    WHEN 'bool' THEN '{on,off}' WHEN 'enum' THEN enumvals WHEN 'string' THEN '{}'
    ELSE ARRAY[min_val, max_val, CASE WHEN min_val::float8 < 1 AND unit IS NOT NULL THEN '1' END] END) AS value
 WHERE context IN ('user', 'superuser', 'backend', 'superuser-backend') AND value <> setting
   AND name !~ '^transaction_(isolation|read_only|deferrable)$'  -- these are no defaults
 ORDER BY 1, 2
"""
"""The other choices, both limits, and the least amount that does not turn a limit off."""
TEXTS = [
    ("DateStyle", "German"),
    ("DateStyle", "SQL, DMY"),
    ("TimeZone", "Pacific/Chatham"),
    ("client_encoding", "LATIN1"),
    ("search_path", ""),
    ("default_tablespace", "absent"),
    ("temp_tablespaces", "absent"),
]
"""``pg_settings`` lists no choices for these."""
SAMPLE = [("DateStyle", "German"), ("exit_on_error", "on"), ("transaction_timeout", "1h")]
PROBE = r"""
SELECT timestamptz '2020-02-03 04:05+00', interval '1 day 2 s', 1.0::float8 / 3, 'a\b', 'a'::bytea::text,
       '{NULL}'::text[], 1 = NULL, quote_ident('a'), (SELECT count(*) FROM pg_roles),
       current_setting('idle_in_transaction_session_timeout'), current_setting('idle_session_timeout', true),
       current_setting('transaction_timeout', true), current_setting('statement_timeout')
"""
FAILURES = (psycopg.Error, PgherdError, pgarchive.server.ServerError, NotImplementedError)


@pytest.fixture(scope="module")
def pair() -> Iterator[Pair]:
    with running_pair(18) as running:
        yield running


def login(server: Server) -> dict[str, Any]:
    return {"host": server.host, "port": str(server.port), "user": "postgres", "dbname": "postgres"}


@contextlib.contextmanager
def configured(server: Server, name: str, value: str) -> Iterator[None]:
    """Set a default, and take it back, without a session."""
    file = server.log.parent / "data/postgresql.conf"
    original = file.read_text()
    load(server, f"{original}\n{name} = '{value}'\n")
    try:
        yield
    finally:
        load(server, original)


def load(server: Server, configuration: str) -> None:
    """The postmaster handles a pending signal before it accepts the next connection."""
    data = server.log.parent / "data"
    (data / "next.conf").write_text(configuration)
    (data / "next.conf").replace(data / "postgresql.conf")
    os.kill(int((data / "postmaster.pid").read_text().partition("\n")[0]), signal.SIGHUP)


async def operator_answer(server: Server) -> object:
    async with connect(server.address()) as session:
        with contextlib.suppress(psycopg.errors.DivisionByZero):
            await session.execute("SELECT 1 / 0")
        return await fetch(session, PROBE)


def answer(session: psycopg.Connection[Any]) -> object:
    with contextlib.closing(session):
        with contextlib.suppress(psycopg.errors.DivisionByZero):
            session.execute("SELECT 1 / 0")
        return session.execute(PROBE).fetchall()


def own_answers(server: Server) -> dict[str, object]:
    keywords, conninfo = login(server), make_conninfo(**login(server))
    of_patroni = {**keywords, "options": DEFAULT_CONNECTION_OPTIONS}
    kinds = {
        "operator": lambda: asyncio.run(operator_answer(server)),
        "Patroni": lambda: answer(own_sessions._connect(patroni.psycopg.connect, **of_patroni)),
        "job": lambda: answer(sessions.connect(conninfo, options=SESSION_OPTIONS)),
        "archiver": lambda: answer(pgarchive.server.connect(conninfo)),
        "sampler": lambda: answer(sampler.prepare(sampler.connect(keywords, ""))),
    }
    answers: dict[str, object] = {}
    for kind, ask in kinds.items():
        try:
            answers[kind] = ask()
        except FAILURES as error:
            answers[kind] = error
    return answers


def client_works(server: Server) -> bool:
    with contextlib.suppress(psycopg.Error), psycopg.connect(**login(server), autocommit=True) as session:
        for statement in ("BEGIN", "SELECT pg_sleep(0.1)", "COMMIT"):
            time.sleep(0.1)  # the client is idle
            session.execute(statement)
        return True
    return False


def defects(pair: Pair, cases: list[tuple[str, str]]) -> Iterator[str]:
    definitions = asyncio.run(read_definitions(psql_on(pair.primary)))
    usual = own_answers(pair.primary)
    assert all(isinstance(rows, list) for rows in usual.values()), usual
    for name, value in cases:
        if judge_values(definitions, {name: value}).refused:
            continue  # each login would hang
        defaults = session_defaults(definitions, {name: value})
        for role, server in vars(pair).items():
            refused = asyncio.run(try_sessions(psql_on(server), defaults, on_primary=role == "primary")).refused
            with configured(server, name, value):
                if not refused:
                    changed = {kind: rows for kind, rows in own_answers(server).items() if rows != usual[kind]}
                    yield from (f"{name} = {value}: {kind} on the {role} got {rows}" for kind, rows in changed.items())
                elif client_works(server):
                    yield f"{name} = {value} works on the {role}, but {refused[name]}"
                else:
                    logging.getLogger(__name__).info("%s = %s %s", name, value, refused[name])


def test_sample(pair: Pair) -> None:
    assert list(defects(pair, SAMPLE)) == []


@pytest.mark.long
def test_each_default(pair: Pair) -> None:
    with psycopg.connect(**login(pair.primary)) as session:
        cases = [*session.execute(CASES), *TEXTS]
    logging.getLogger(__name__).info("%d values of %d parameters", len(cases), len(dict(cases)))
    assert ("default_transaction_isolation", "serializable") in cases
    found = list(defects(pair, cases))
    assert not found, "\n".join(found)
