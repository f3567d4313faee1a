"""New databases with a locale and first SQL, on real servers."""

from __future__ import annotations

import subprocess
from dataclasses import replace

import psycopg
import pytest

from pgherd.act import initialization
from pgherd.act.sql import run_sql_step
from pgherd.api.manifest.database_options import InitSql
from pgherd.errors import DatabaseError, PgherdError
from pgherd.facts.databases.catalogs import DONE, PENDING, DatabaseLocale
from pgherd.plan.databases.initialization import InitializeDatabase
from pgherd.plan.databases.sql_steps import CreateDatabase
from pgherd.postgres.catalogs import read_catalogs
from pgherd.postgres.connection import connect, fetch
from tests.pgherd.postgres.databases import drop_database
from tests.support.servers.dumps import FOREIGN, NAMES
from tests.support.servers.postgresql_server import binaries

pytestmark = pytest.mark.system

TABLE = "CREATE TABLE notes (id int PRIMARY KEY, parent int REFERENCES notes DEFERRABLE); INSERT INTO notes VALUES (1)"


@pytest.fixture(autouse=True)
async def owner(conn):
    await conn.execute("CREATE ROLE shop_owner LOGIN PASSWORD 'owner'")
    yield
    for name in ("shop", "copy"):
        if await fetch(conn, "SELECT FROM pg_database WHERE datname = %s", name):
            await drop_database(conn, name)
    await conn.execute("DROP ROLE shop_owner")


async def create(conn, database="shop", **locale):
    step = CreateDatabase(reason="", database=database, owner="shop_owner", locale=DatabaseLocale(**locale))
    await run_sql_step(conn, replace(step, is_closed=True))


async def initialize(server, *texts, database="shop"):
    scripts = tuple(InitSql(sql=text) for text in texts)
    step = InitializeDatabase(reason="", namespace="", database=database, owner="shop_owner", scripts=scripts)
    await initialization.run(None, server.address(), step)


async def ask(server, query, database="shop"):
    async with connect(replace(server.address(), database=database)) as conn:
        return await fetch(conn, query)


async def state(conn):
    catalogs = await read_catalogs(conn, ())
    return catalogs.creations["shop"].initialization, catalogs.databases["shop"].owner


def as_owner(server):
    return psycopg.connect(host=server.host, port=server.port, user="shop_owner", password="owner", dbname="shop")


async def test_the_sql_runs_once_as_the_owner_and_then_clients_may_enter(conn, server):
    await create(conn)
    assert await state(conn) == (PENDING, "postgres")
    with pytest.raises(psycopg.OperationalError, match="too many connections"):
        as_owner(server)
    for _ in range(2):
        await initialize(server, f"BEGIN; {TABLE}; COMMIT;", "INSERT INTO notes VALUES (2, 1); SELECT '100%s'")
        await create(conn)
    assert await state(conn) == (DONE, "shop_owner")
    with as_owner(server) as session:
        assert session.execute("SELECT count(*) FROM notes").fetchone() == (2,)
        with pytest.raises(psycopg.errors.InsufficientPrivilege):
            session.execute("ALTER DATABASE shop SET pgherd.initialization = pending")
    assert await ask(server, "SELECT tableowner::text FROM pg_tables WHERE tablename = 'notes'") == [("shop_owner",)]
    assert not await fetch(conn, "SELECT FROM pg_database WHERE starts_with(datname, 'pgherd_new')")


async def test_a_failure_names_its_place_leaves_nothing_and_can_be_corrected(conn, server):
    await create(conn)
    for script, error in {
        "COMMIT;\nSELECT nothing": r'initSql\[1\]: line 2: column "nothing" does not exist',
        "INSERT INTO notes VALUES (2, 9)": "line 1: .* violates foreign key",
        "SET CONSTRAINTS ALL DEFERRED; INSERT INTO notes VALUES (2, 9)": "^initSql: .* violates foreign key",
        "DO $$ BEGIN COMMIT; END $$": "invalid transaction termination",
        "ROLLBACK; CREATE TABLE outside ()": "line 1: all scripts run in one transaction",
        # The splitting is wrong for these strings, and the server notices. PostgreSQL 19 refuses the setting.
        "SET standard_conforming_strings = off; SELECT 'a\\''; COMMIT; --'": "multiple commands|non-standard string",
        "RESET SESSION AUTHORIZATION; CREATE ROLE intruder": "line 1: the scripts must run as shop_owner",
        "CREATE ROLE intruder": "permission denied.* To fix: declare the role in spec.users",
        "CREATE EXTENSION file_fdw": "To fix: .* spec.databaseOptions.NAME.extensions",
        "GRANT ALL ON notes TO misspelled": "To fix: add the role to spec.users",
        "CREATE INDEX CONCURRENTLY ON notes (parent)": "cannot run inside a transaction block",
        "COPY notes FROM stdin;\nx\t1\n\\.\n": "line 1: invalid input syntax",
    }.items():
        with pytest.raises(PgherdError, match=error):
            await initialize(server, TABLE, script)
        assert await state(conn) == (PENDING, "postgres"), script
        assert await ask(server, "SELECT to_regclass('public.notes')") == [(None,)], script
    await initialize(server, TABLE)
    assert await state(conn) == (DONE, "shop_owner")


async def test_the_output_of_pg_dump_runs_as_it_is(conn, server):
    await create(conn)
    body = "CREATE FUNCTION one() RETURNS text LANGUAGE plpgsql AS $$ BEGIN RETURN ';'; END $$"
    await initialize(server, TABLE, body, "CREATE TABLE words AS SELECT E'größe\\n\\\\.\\t''' AS word")
    login = f"host={server.host} port={server.port} user=shop_owner dbname=shop password=owner"
    major = conn.info.server_version // 10000
    dump = subprocess.check_output([binaries(major) / "bin/pg_dump", login], text=True)  # noqa: ASYNC221
    await create(conn, "copy")
    await initialize(server, dump, "INSERT INTO notes VALUES (2)", database="copy")
    query = "SELECT word, public.one(), (SELECT count(*) FROM public.notes) FROM public.words"
    assert await ask(server, query, "copy") == [("größe\n\\.\t'", ";", 2)]


async def test_a_dump_needs_no_comments_and_any_script_may_repeat_an_extension(conn, server):
    await create(conn)
    async with connect(server.address("shop")) as inside:
        await inside.execute("CREATE EXTENSION pg_trgm SCHEMA public")
    bare = "\n".join(line for line in FOREIGN.splitlines() if not line.startswith("--"))
    await initialize(server, "CREATE EXTENSION pg_trgm; COMMENT ON EXTENSION pg_trgm IS 'text'", bare)
    assert await ask(server, "SELECT name FROM public.items ORDER BY id") == NAMES


async def test_the_dump_of_another_server_runs_without_its_owners_and_helpers(conn, server):
    await create(conn)
    await initialize(server, FOREIGN)
    with as_owner(server) as session:
        assert session.execute("SELECT name FROM items ORDER BY id").fetchall() == NAMES
        assert session.execute("SELECT earth() > 0, to_regnamespace('pooler')").fetchone() == (True, None)


async def test_a_database_gets_its_encoding_and_locale(conn, server):
    with pytest.raises(DatabaseError, match=r"xx_XX\.UTF-8"):
        await create(conn, collate="xx_XX.UTF-8")
    await create(conn, encoding="LATIN1", collate="C", ctype="C")
    await initialize(server)
    creation = (await read_catalogs(conn, ())).creations["shop"]
    assert (creation.locale, creation.initialization) == (DatabaseLocale("LATIN1", "C", "C"), "")


@pytest.mark.parametrize(
    ("locale", "order"), [({"icu": "de-u-kn"}, ["ä", "b2", "b10"]), ({"builtin": "C.UTF-8"}, ["b10", "b2", "ä"])]
)
async def test_a_database_sorts_with_its_provider(conn, server, locale, order):
    if conn.info.server_version < 180000:
        pytest.skip("this build lacks the provider")
    await create(conn, encoding="UTF8", **locale)
    found = (await read_catalogs(conn, ())).creations["shop"].locale
    assert found == replace(found, **locale)
    assert await ask(server, "SELECT array_agg(x ORDER BY x) FROM unnest('{b10,ä,b2}'::text[]) x") == [(order,)]


@pytest.mark.parametrize(
    "locale", [{"icu": "xx-YY"}, {"collate": "xx_YY.UTF-8"}, {"encoding": "LATIN1", "ctype": "C.UTF-8"}]
)
async def test_an_unusable_locale_creates_nothing_and_names_the_field(conn, locale):
    with pytest.raises(PgherdError, match=r"To fix: .* spec\.databaseOptions\.shop"):
        await create(conn, **locale)
    assert "shop" not in (await read_catalogs(conn, ())).creations


async def test_only_the_owner_creates_objects_in_a_database_with_guests(conn, server):
    await conn.execute("CREATE ROLE shop_guest")
    guests = frozenset({"shop_guest", "missing", "public"})
    await run_sql_step(
        conn, CreateDatabase(reason="", database="shop", owner="shop_owner", is_closed=True, guests=guests)
    )
    await initialize(server, TABLE)
    rights = """
    SELECT has_database_privilege(name, 'shop', 'CONNECT'), has_schema_privilege(name, 'public', 'CREATE')
      FROM unnest('{shop_owner,shop_guest,public}'::name[]) name"""
    found = await ask(server, rights)
    await drop_database(conn, "shop")
    await conn.execute("DROP ROLE shop_guest")
    assert found == [(True, True), (True, False), (False, False)]


async def test_an_interrupted_creation_leaves_no_open_database(conn):
    """A missing owner ends the step after ``CREATE DATABASE``, as a killed operator does."""
    step = CreateDatabase(reason="", database="shop", owner="shop_owner", guests=frozenset())
    new = "SELECT datname = 'shop', datallowconn, has_database_privilege('public', oid, 'CONNECT') FROM pg_database"
    new += " WHERE datname = 'shop' OR starts_with(datname, 'pgherd_new')"
    with pytest.raises(DatabaseError, match="missing"):
        await run_sql_step(conn, replace(step, owner="missing"))
    assert await fetch(conn, new) == [(False, False, True)]
    await run_sql_step(conn, step)
    assert await fetch(conn, new) == [(True, True, False)]
