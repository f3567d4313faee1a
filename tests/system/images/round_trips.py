"""Dumps a database in the image, loads it as ``pgherd dump`` says, and compares the result with pg_dump."""

from __future__ import annotations

import re
import shlex
import subprocess
from collections.abc import Sequence

import msgspec
import pytest

from pgherd.cli.dumps.dump import way_to_load
from pgjobs.dumps.protocol import DumpArguments, DumpNotes
from tests.system.images.containers import Container
from tests.system.images.postgres_pods import sql

FILE = "/tmp/source.sql"
WITH_DATA = {
    "timescaledb": (
        "SET ROLE app; CREATE TABLE m (at date NOT NULL, n int PRIMARY KEY); SELECT create_hypertable('m', 'n', "
        "chunk_time_interval => 10); INSERT INTO m SELECT '2020-01-01', generate_series(1, 25)",
        "SET ROLE app; INSERT INTO m VALUES ('2020-01-01', 99); SELECT count(*) = 4 FROM show_chunks('m')",
    ),
    "pg_partman": (
        "CREATE TABLE p (n int NOT NULL) PARTITION BY RANGE (n); SELECT create_parent('public.p', 'n', '10')",
        "SELECT run_maintenance(); SELECT count(*) = 1 FROM part_config",
    ),
    "pgq": (
        "SELECT pgq.create_queue('q'), pgq.register_consumer('q', 'c'), pgq.insert_event('q', 'a', 'b')",
        "SELECT pgq.insert_event('q', 'a', 'c') = 2",
    ),
    "pgq_node": ("SELECT pgq_node.register_location('q', 'n', 'dbname=x', false)", ""),
    "pgl_ddl_deploy": ("", ""),
    "address_standardizer_data_us": ("", ""),
    "pgfaceting": (
        "CREATE TABLE d (id int PRIMARY KEY, c text); INSERT INTO d VALUES (1, 'a'); "
        "SELECT faceting.add_faceting_to_table('d', key => 'id', facets => ARRAY[faceting.plain_facet('c')])",
        "",
    ),
    "postgis_topology": ("SELECT topology.CreateTopology('roads', 4326)", ""),
    "postgres_fdw": ("CREATE SERVER s FOREIGN DATA WRAPPER postgres_fdw; CREATE FOREIGN TABLE f (n int) SERVER s", ""),
    "plproxy": ("CREATE FUNCTION f() RETURNS int LANGUAGE plproxy AS $$CONNECT 'dbname=x';$$", ""),
}
"""Extension → statements that use it, and a query that must be true in the copy."""
_IN_THE_POD = f"""
import sys, msgspec
from pgherd_instance.jobs.one_database import dump, load, streams
from pgjobs.dumps.protocol import DumpArguments, LoadArguments
if sys.argv[1] == "load":
    load.load(streams._server(), LoadArguments(database="target"), open("{FILE}", "rb"), lambda state: None)
else:
    notes, content = dump.with_notes(streams._server(), msgspec.json.decode(sys.argv[1], type=DumpArguments))
    with open("{FILE}", "wb") as file:
        file.writelines(content)
    print(msgspec.json.encode(notes).decode())
"""


def follow_the_dump(server: Container, extensions: Sequence[str], use: str = "", query: str = "") -> DumpNotes:
    """Fail unless the copy equals its source. Return the notes of the first dump."""
    sql(server, "DROP DATABASE IF EXISTS source", "DROP DATABASE IF EXISTS target", "DROP ROLE IF EXISTS app")
    sql(server, "CREATE ROLE app", "CREATE DATABASE source OWNER app", "CREATE DATABASE target OWNER app")
    creations = [f'CREATE EXTENSION IF NOT EXISTS "{name}" CASCADE' for name in extensions]
    _psql(server, "source", *creations, use, "SET ROLE app; CREATE TABLE kept AS SELECT 1 AS n")
    notes, commands = _dump(server, DumpArguments(database="source"))
    if notes.for_superuser:
        with pytest.raises(subprocess.CalledProcessError) as raised:
            _in_the_pod(server, "load")
        assert re.search("only a superuser can load this|create the extension first", raised.value.stderr)
        assert commands[0][:7] == ["pgherd", "dump", "acid-shop", "-d", "source", "--owners", "--grants"]
        _, commands = _dump(server, DumpArguments(database="source", owners=True, grants=True))
    for command in commands:
        assert command[:5] == ["pgherd", "psql", "TARGET", "-d", "DATABASE"]
        server.exec("psql", "-X", "-d", "target", *command[5:])
    if not notes.for_superuser:
        _in_the_pod(server, "load")
    options = () if notes.for_superuser else ("--no-owner", "--no-privileges")
    assert _content(server, "target", *options) == _content(server, "source", *options), extensions
    assert _psql(server, "target", query or "SELECT true").endswith("t")
    return notes


def reload_jobs(server: Container) -> None:
    """Fail unless the database ``postgres`` can be loaded, first without a job of pg_cron, and then with one."""
    sql(server, "DROP DATABASE IF EXISTS target", "CREATE DATABASE target", "CREATE TABLE IF NOT EXISTS t (a int)")
    assert _dump(server, DumpArguments(database="postgres")) == (DumpNotes(), [])
    _in_the_pod(server, "load")
    sql(server, "SELECT cron.schedule('0 0 30 2 *', 'SELECT 42')")
    _, (command,) = _dump(server, DumpArguments(database="postgres", owners=True, grants=True))
    sql(server, "DELETE FROM cron.job", "DROP TABLE t")
    server.exec("psql", "-X", *command[5:])
    assert sql(server, "DELETE FROM cron.job RETURNING command") == "SELECT 42"


def _dump(server: Container, arguments: DumpArguments) -> tuple[DumpNotes, list[list[str]]]:
    notes = msgspec.json.decode(_in_the_pod(server, msgspec.json.encode(arguments).decode()), type=DumpNotes)
    lines = way_to_load("acid-shop", FILE, arguments, notes)
    return notes, [shlex.split(line) for line in lines if line.startswith(("pgherd dump", "pgherd psql"))]


def _in_the_pod(server: Container, argument: str) -> str:
    return server.exec("/opt/pgherd/bin/python", "-c", _IN_THE_POD, argument)


def _psql(server: Container, database: str, *statements: str) -> str:
    words = (word for text in filter(None, statements) for word in ("-c", text))
    return server.exec("psql", "-XAtq", "-v", "ON_ERROR_STOP=1", "-d", database, *words)


def _content(server: Container, database: str, *options: str) -> list[str]:
    """Return the sorted lines of pg_dump, without TimescaleDB's record of its installation."""
    lines = server.exec("pg_dump", "--exclude-table-data=_timescaledb_catalog.metadata", *options, database)
    return sorted(line for line in lines.splitlines() if line and not re.match(r"--|\\(un)?restrict", line))
