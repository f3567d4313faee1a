"""The planner's statistics after a promotion or an upgrade."""

from __future__ import annotations

import os

import psycopg
import pytest

from pgarchive.system.progress import Progress
from pgherd_instance.jobs.upgrade.finish import TABLES
from pgherd_instance.postgres.statistics import analyze_databases
from tests.support.servers.postgresql_server import SUPERUSER_PASSWORD, binaries, running_server

pytestmark = pytest.mark.system

# Like the table postgres_log, when a log file has the lines of an older version.
UNREADABLE = """
CREATE EXTENSION file_fdw;
CREATE SERVER files FOREIGN DATA WRAPPER file_fdw;
CREATE TABLE log (line text, number integer);
CREATE FOREIGN TABLE today () INHERITS (log) SERVER files OPTIONS (filename 'PG_VERSION', format 'csv');
"""


def test_a_database_that_fails_does_not_keep_later_ones_without_statistics(monkeypatch, caplog):
    monkeypatch.setenv("PATH", f"{binaries(18) / 'bin'}:{os.environ['PATH']}")
    with running_server(18, {"autovacuum": "off"}) as running:
        server = {"host": running.host, "port": str(running.port), "user": "postgres", "dbname": "postgres"}
        server["password"] = SUPERUSER_PASSWORD.reveal()
        with psycopg.connect(**server, autocommit=True) as session:
            session.execute(UNREADABLE)
            session.execute('CREATE DATABASE "shop=1"')
        with psycopg.connect(**server | {"dbname": "shop=1"}, autocommit=True) as shop:
            shop.execute("CREATE TABLE orders AS SELECT generate_series(1, 100) AS number")
            assert analyze_databases(server, ["--analyze-only"]) == ["postgres"]
            assert shop.execute("SELECT count(*) FROM pg_stats WHERE tablename = 'orders'").fetchone() == (1,)
        with psycopg.connect(**server, autocommit=True) as session:
            session.execute('ALTER TABLE log RENAME TO postgres_log; CREATE TABLE "a (b)" AS SELECT 1')
            assert analyze_databases(server, ["--analyze-only"]) == []
            assert session.execute("SELECT count(*) FROM pg_stats WHERE tablename = 'a (b)'").fetchone() == (1,)
    assert caplog.messages == ["statistics are incomplete in these databases: postgres"]


def test_each_analyzed_table_counts_as_progress(monkeypatch):
    monkeypatch.setenv("PATH", f"{binaries(18) / 'bin'}:{os.environ['PATH']}")
    with running_server(18, {"autovacuum": "off"}) as running:
        server = {"host": running.host, "port": str(running.port), "user": "postgres", "dbname": "postgres"}
        server["password"] = SUPERUSER_PASSWORD.reveal()
        with psycopg.connect(**server, autocommit=True) as session:
            ((tables,),) = session.execute(TABLES).fetchall()
        progress = Progress("statistics", 2 * tables, unit="tables")  # template1 has the same
        assert analyze_databases(server, ["--analyze-only"], progress) == []
    assert progress.describe(1) == f"statistics: {2 * tables} tables of {2 * tables} tables (100 %)"
