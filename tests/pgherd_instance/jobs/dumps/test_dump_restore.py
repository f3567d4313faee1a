"""A logical restore outlasts outages of the store, and fails if the dump breaks off."""

from __future__ import annotations

import json
import uuid
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from typing import Any

import psycopg
import pytest

from pgarchive.errors import Unavailable
from pgarchive.store import open_store
from pgherd_instance.jobs.dumps import dump_files, dump_restore
from pgjobs.remote_access import DisabledAccess, read_record
from tests.pgarchive.databases import Database, source
from tests.support.servers.postgresql_server import binaries
from tests.support.stores.object_stores import Servers
from tests.support.stores.scripted_store import RESET, SLOW_DOWN, Fault, ScriptedStore, method, scripted_store

pytestmark = [pytest.mark.cluster, pytest.mark.xdist_group("instance-dump-restore")]

ROWS = 100_000
TARGET_TIME = 1_766_000_000
Connection = psycopg.Connection[Any]


@pytest.fixture(scope="module")
def server() -> Iterator[tuple[Database, Connection]]:
    """PostgreSQL 15. Its ``psql`` waits forever after an aborted COPY, unlike later versions."""
    with source(15) as original, original.database.running() as connection:
        connection.execute(f"CREATE TABLE event AS SELECT n, gen_random_uuid() AS id FROM generate_series(1, {ROWS}) n")
        yield original.database, connection


@pytest.fixture(scope="module")
def proxy() -> Iterator[tuple[ScriptedStore, dict[str, str]]]:
    with Servers() as servers:
        variables = servers.variables("s3", uuid.uuid4().hex)
        with scripted_store(variables["AWS_ENDPOINT"]) as proxy:
            yield proxy, proxy.in_front_of(variables)


@pytest.mark.parametrize("form", ["sql", "databases"])
def test_an_outage_never_ends_in_a_false_success(
    server: tuple[Database, Connection],
    proxy: tuple[ScriptedStore, dict[str, str]],
    form: str,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    (database, connection), (script, variables) = server, proxy
    monkeypatch.setenv("PATH", str(binaries(database.major) / "bin"), prepend=":")
    monkeypatch.setenv("PGUSER", "postgres")
    host, place = str(database.folder), {**variables, "WALG_S3_PREFIX": f"{variables['WALG_S3_PREFIX']}/{form}"}
    store = open_store(place)
    files = (
        dump_files.whole(host, store, TARGET_TIME)
        if form == "sql"
        else dump_files.by_database(host, store, TARGET_TIME, 1)
    )
    dump_files.describe(store, TARGET_TIME, host, files)
    connection.execute("DROP TABLE event")

    largest = max(files, key=lambda file: file.size).name
    script.meet(Fault(cut=1 << 20), when=lambda call: call.path.endswith(largest), times=1)
    with script.meeting(RESET, when=lambda call: "range" in call.headers), pytest.raises(Unavailable):
        dump_restore.restore(open_store(place, patience=0.5), "latest", host)
    if connection.execute("SELECT to_regclass('event')").fetchone() != (None,):
        assert connection.execute("SELECT count(*) FROM event").fetchone() == (0,)
        connection.execute("DROP TABLE event")

    for start in range(3):
        script.meet(Fault(cut=1 << 20), when=lambda call: call.path.endswith(largest), times=1)
        script.meet(SLOW_DOWN, when=method("GET"), times=start)
    dump_restore.restore(store, "latest", host)
    assert connection.execute("SELECT count(*), count(DISTINCT id) FROM event").fetchone() == (ROWS, ROWS)
    script.recover()


@pytest.mark.parametrize("form", ["sql", "databases"])
def test_a_restored_subscription_does_not_own_the_slot_of_the_original(
    server: tuple[Database, Connection], form: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Subscriptions that the target already had are its own."""
    database, connection = server
    monkeypatch.setenv("PATH", str(binaries(database.major) / "bin"), prepend=":")
    monkeypatch.setenv("PGUSER", "postgres")
    host, store = str(database.folder), open_store({"WALG_FILE_PREFIX": str(tmp_path)})
    for name in ("dumped", "existing"):
        options = f"connect = false, slot_name = {name}"
        connection.execute(f"CREATE SUBSCRIPTION {name} CONNECTION 'host={host}' PUBLICATION p WITH ({options})")
    dump = dump_files.whole if form == "sql" else partial(dump_files.by_database, jobs=1)
    dump_files.describe(store, TARGET_TIME, host, dump(host, store, TARGET_TIME))
    connection.execute("ALTER SUBSCRIPTION dumped SET (slot_name = NONE); DROP SUBSCRIPTION dumped")

    dump_restore.restore(store, "latest", host)
    found = connection.execute("SELECT subname, subenabled, subslotname FROM pg_subscription ORDER BY 1").fetchall()
    for name in ("dumped", "existing"):
        connection.execute(f"ALTER SUBSCRIPTION {name} SET (slot_name = NONE); DROP SUBSCRIPTION {name}")
    assert found == [("dumped", False, None), ("existing", False, "existing")]
    with psycopg.connect(host=host, dbname="postgres") as session:
        ((record,),) = session.execute("SHOW pgherd.disabled_subscriptions")
    assert {"database": "postgres", "name": "dumped", "slot": "dumped"} in json.loads(record)


def test_only_restored_foreign_tables_are_disabled(
    server: tuple[Database, Connection], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    database, connection = server
    monkeypatch.setenv("PATH", str(binaries(database.major) / "bin"), prepend=":")
    monkeypatch.setenv("PGUSER", "postgres")
    host, store = str(database.folder), open_store({"WALG_FILE_PREFIX": str(tmp_path)})
    for name in ("dumped", "existing"):
        connection.execute(f"CREATE DATABASE {name}")
        with psycopg.connect(host=host, dbname=name) as session:
            session.execute("CREATE EXTENSION postgres_fdw")
    dump_files.describe(store, TARGET_TIME, host, dump_files.by_database(host, store, TARGET_TIME, jobs=1))
    connection.execute("DROP DATABASE dumped")

    dump_restore.restore(store, "latest", host)
    found = []
    for name in ("dumped", "existing"):
        with psycopg.connect(host=host, dbname=name) as session:
            found += session.execute("SELECT fdwhandler::regproc::text FROM pg_foreign_data_wrapper").fetchall()
        connection.execute(f"DROP DATABASE {name}")
    assert found == [("-",), ("postgres_fdw_handler",)]


REACHING = """
CREATE EXTENSION dblink;
CREATE EXTENSION postgres_fdw;
CREATE SERVER billing FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '{host}', dbname 'billing');
CREATE USER MAPPING FOR PUBLIC SERVER billing OPTIONS (user 'postgres');
CREATE FOREIGN TABLE calls (n bigint) SERVER billing;
CREATE MATERIALIZED VIEW by_table AS TABLE calls;
CREATE MATERIALIZED VIEW by_view AS TABLE by_table;
CREATE MATERIALIZED VIEW by_link AS SELECT * FROM dblink('billing', 'TABLE calls') AS one (n bigint);
CREATE MATERIALIZED VIEW of_its_own AS SELECT 1 AS n;
CREATE FUNCTION linked() RETURNS text BEGIN ATOMIC SELECT dblink_exec('billing', 'TABLE calls'); SELECT 'it'; END;
CREATE TABLE audit (tag text);
CREATE FUNCTION audit() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO public.audit VALUES (tg_tag); END';
CREATE EVENT TRIGGER audit ON ddl_command_end EXECUTE FUNCTION audit();
ALTER DATABASE shop SET default_transaction_read_only = on"""


@pytest.mark.parametrize("form", ["sql", "databases"])
def test_a_copy_reaches_no_server_of_its_source_while_it_is_loaded(
    server: tuple[Database, Connection],
    form: str,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    caplog: pytest.LogCaptureFixture,
) -> None:
    """The copy's manifest has created the database and the extension. Each read of ``calls`` counts."""
    database, connection = server
    monkeypatch.setenv("PATH", str(binaries(database.major) / "bin"), prepend=":")
    monkeypatch.setenv("PGUSER", "postgres")
    host, store = str(database.folder), open_store({"WALG_FILE_PREFIX": str(tmp_path)})

    def create(name: str, script: str) -> None:
        connection.execute(f"DROP DATABASE IF EXISTS {name} (FORCE)")
        connection.execute(f"CREATE DATABASE {name}")
        with psycopg.connect(host=host, dbname=name) as session:
            session.execute(script.format(host=host))

    def ask(name: str, query: str) -> Any:
        with psycopg.connect(host=host, dbname=name) as session:
            return session.execute(query).fetchall()[0][0]

    counter = "CREATE SEQUENCE counter; CREATE VIEW calls AS SELECT nextval('public.counter') AS n"
    create("billing", counter)
    create("shop", REACHING)
    connection.execute("DROP DATABASE billing (FORCE)")
    dump = dump_files.whole if form == "sql" else partial(dump_files.by_database, jobs=1)
    dump_files.describe(store, TARGET_TIME, host, dump(host, store, TARGET_TIME))
    create("billing", counter)
    create("shop", "CREATE EXTENSION postgres_fdw")
    try:
        dump_restore.restore(store, "latest", host, is_copy=True)
        assert not ask("billing", "SELECT is_called FROM counter")
        assert ask("shop", "SELECT array_agg(matviewname::text) FROM pg_matviews WHERE ispopulated") == ["of_its_own"]
        assert ask("shop", "SELECT count(*) FROM audit") == 0
        assert ask("shop", "SHOW default_transaction_read_only") == "on"
        record = read_record(ask("postgres", "SHOW pgherd.disabled_remote_access"))
        assert record["shop"] == DisabledAccess({"postgres_fdw": "public.postgres_fdw_handler"}, has_dblink=True)
        for view in ("by_table", "by_view", "by_link"):
            assert f"materialized view public.{view} in database shop is empty" in caplog.text
    finally:
        for name in ("shop", "billing"):
            connection.execute(f"DROP DATABASE {name} (FORCE)")
        connection.execute("ALTER DATABASE postgres RESET pgherd.disabled_remote_access")
