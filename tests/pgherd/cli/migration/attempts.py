"""Runs one attempt of a tool against a real server, through the code that follows its commits."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator
from dataclasses import dataclass
from typing import Any

import psycopg
from psycopg import generators
from psycopg.pq import ExecStatus

from pgherd.cli.migration.commits.ledger import Ledger
from pgherd.cli.migration.commits.relay import Relay

SCHEMA = """
DROP SCHEMA IF EXISTS s, extra CASCADE; CREATE SCHEMA s; SET search_path = s;
CREATE SEQUENCE clock;
CREATE TABLE t (at bigint DEFAULT nextval('clock'));
CREATE TABLE django_migrations (at bigint DEFAULT nextval('clock'));
CREATE TABLE knex_migrations_lock AS SELECT 0 AS is_locked;
CREATE UNLOGGED TABLE price AS SELECT 100 AS v;
CREATE TABLE visits (n int UNIQUE DEFERRABLE INITIALLY DEFERRED);
CREATE FUNCTION run(code text) RETURNS int LANGUAGE plpgsql AS 'BEGIN EXECUTE code; RETURN 1; END';
CREATE FUNCTION writes() RETURNS int LANGUAGE sql AS 'INSERT INTO t DEFAULT VALUES RETURNING 1';
CREATE VIEW innocent AS SELECT writes();
CREATE FUNCTION cancelled() RETURNS void LANGUAGE sql AS
    'SELECT pg_cancel_backend(pg_backend_pid()); SELECT pg_sleep(600)';
CREATE PROCEDURE commits_and_fails() LANGUAGE plpgsql AS 'BEGIN PERFORM writes(); COMMIT; PERFORM 1 / 0; END'"""
CHANGE = "INSERT INTO t DEFAULT VALUES"
RECORD = "INSERT INTO django_migrations DEFAULT VALUES"
CANCEL = "SELECT cancelled()"
CANCELS_AFTER_COMMIT = """
CREATE FUNCTION s.late() RETURNS trigger LANGUAGE plpgsql AS
    'BEGIN RETURN CASE WHEN pg_cancel_backend(pg_backend_pid()) THEN NEW END; END';
CREATE CONSTRAINT TRIGGER late AFTER INSERT ON s.t INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION s.late()"""
"""With ``log_duration``, PostgreSQL notices this cancellation only when it logs the committed statement."""
TERMINATE = "SELECT pg_terminate_backend(pg_backend_pid()), pg_sleep(600)"

Step = str | list[str]
"""One simple query, or a pipeline of the extended protocol."""


@dataclass
class Attempt:
    """``keywords`` lead through the relay."""

    keywords: dict[str, Any]
    ledger: Ledger
    stack: contextlib.AsyncExitStack

    async def connect(self, **keywords: Any) -> psycopg.AsyncConnection:
        connection = await psycopg.AsyncConnection.connect(**self.keywords | keywords)
        self.stack.push_async_callback(connection.close)
        return connection


@contextlib.asynccontextmanager
async def attempt_on(
    database: dict[str, Any], chunk: int = 65536, after: Attempt | None = None
) -> AsyncIterator[Attempt]:
    """Pass on ``chunk`` bytes at a time. As in the tunnel, the end of either direction ends both."""
    ledger, served = Ledger(after and after.ledger), []

    async def copy(reader, writer, rewrite):
        with contextlib.suppress(ConnectionError), contextlib.closing(writer):
            while data := await reader.read(65536):
                writer.write(b"".join(rewrite(data[at : at + chunk]) for at in range(0, len(data), chunk)))

    async def serve(reader, writer):
        served.append(asyncio.current_task())
        relay = Relay(ledger, can_probe=True)
        answers, requests = await asyncio.open_connection(database["host"], database["port"])
        await asyncio.gather(copy(reader, requests, relay.sent), copy(answers, writer, relay.received))
        relay.close()

    async with await asyncio.start_server(serve, "127.0.0.1", 0) as proxy, contextlib.AsyncExitStack() as stack:
        yield Attempt(database | {"port": proxy.sockets[0].getsockname()[1]}, ledger, stack)
    await asyncio.gather(*served)


def send(connection: psycopg.AsyncConnection, step: Step) -> None:
    if isinstance(step, str):
        connection.pgconn.send_query(step.encode())
        return
    connection.pgconn.enter_pipeline_mode()
    for statement in step:
        connection.pgconn.send_query_params(statement.encode(), None)
    connection.pgconn.pipeline_sync()


async def execute(connection: psycopg.AsyncConnection, step: Step) -> list[tuple]:
    """Return all that the client sees of a step, including its errors."""
    pgconn, results = connection.pgconn, []
    with contextlib.suppress(psycopg.OperationalError):
        send(connection, step)
        results += await connection.wait(generators.execute(pgconn))
        while pgconn.pipeline_status and not connection.closed and results[-1].status != ExecStatus.PIPELINE_SYNC:
            results += await connection.wait(generators.fetch_many(pgconn))
        pgconn.exit_pipeline_mode()
    if connection.closed:
        return []
    return [(one.command_status, one.nfields, one.ntuples, one.error_message) for one in results]
