"""Dumps and loads on a real server with the image's helper objects. pg_dump and psql are the judges."""

from __future__ import annotations

import bz2
import gzip
import lzma
import re
import shutil
import subprocess
from pathlib import Path

import psycopg
import pytest
from psycopg.conninfo import conninfo_to_dict, make_conninfo

from pgarchive.codec.compression import METHODS, compress
from pgherd_instance.jobs.bootstrap import post_init
from pgherd_instance.jobs.one_database import dump, load
from pgherd_instance.jobs.one_database.server import Server
from pgherd_instance.system.errors import InstanceError
from pgjobs.dumps.protocol import DumpArguments, DumpFormat, DumpNotes, LoadArguments
from tests.pgherd_instance.queries import conninfo, rows
from tests.support.servers.dumps import FOREIGN, NAMES
from tests.support.servers.postgresql_server import binaries, running_server
from tests.support.servers.spilo import running_spilo

pytestmark = pytest.mark.system

ITEMS = "SELECT name FROM items ORDER BY id"
MORE = b"""
CREATE SCHEMA "Sales";
CREATE TYPE mood AS ENUM ('good');
CREATE TYPE pair AS (a int, b mood);
CREATE TYPE span AS RANGE (subtype = float8);
CREATE TABLE "Sales".orders (id int GENERATED ALWAYS AS IDENTITY, item int REFERENCES items) PARTITION BY LIST (item);
CREATE TABLE "Sales".others PARTITION OF "Sales".orders DEFAULT;
CREATE STATISTICS together ON id, name FROM items;
CREATE AGGREGATE total (int) (sfunc = int4pl, stype = int);
CREATE MATERIALIZED VIEW names AS SELECT name FROM items;
INSERT INTO "Sales".orders (item) VALUES (1);
SELECT lo_from_bytea(7, 'large');
"""


class Shop:
    """The database ``shop``."""

    def __init__(self, server: Server) -> None:
        self.server = server

    def conninfo(self, **keywords):
        return make_conninfo(**{**self.server.superuser, "dbname": "shop", **keywords})

    def ask(self, query, **keywords):
        with psycopg.connect(self.conninfo(**keywords), autocommit=True) as session:
            cursor = session.execute(query)
            return cursor.fetchall() if cursor.description else None

    def load(self, content, report=lambda _: None, **options):
        pieces = [content[start : start + 999] for start in range(0, len(content), 999)]
        return load.load(self.server, LoadArguments(database="shop", **options), pieces, report)

    def pg_dump(self, *options):
        return subprocess.check_output([self.server.programs / "pg_dump", *options, self.conninfo()])

    def everything(self):
        roles = self.ask("SELECT rolname FROM pg_roles ORDER BY 1")
        return re.sub(r"\\(un)?restrict .*", "", self.pg_dump().decode()), roles, list(self.server.scratch.iterdir())


@pytest.fixture(scope="module", params=[18, pytest.param(12, marks=pytest.mark.long)])
def server(request, tmp_path_factory):
    with running_server(request.param, {"shared_preload_libraries": "pg_stat_statements"}, login="trust") as running:
        keywords = {"host": running.host, "port": str(running.port), "user": "postgres", "password": "unused"}
        post_init.run("humans", make_conninfo(**keywords))
        with psycopg.connect(**keywords) as session:
            session.execute("CREATE ROLE app LOGIN; CREATE ROLE reader LOGIN; CREATE ROLE boss SUPERUSER LOGIN")
        programs = binaries(request.param) / "bin"
        yield Server(keywords, programs, running.log.parent / "data", tmp_path_factory.mktemp("volume"))


@pytest.fixture
def shop(server):
    shop = Shop(server)
    shop.ask("CREATE DATABASE shop OWNER app", dbname="postgres")
    shop.ask("ALTER DEFAULT PRIVILEGES FOR ROLE app, boss GRANT SELECT ON TABLES TO reader")
    yield shop
    shop.ask("DROP DATABASE shop", dbname="postgres")
    shop.ask("DROP ROLE IF EXISTS pgherd_owner_shop", dbname="postgres")


@pytest.mark.parametrize("role", ["app", "boss"])
def test_the_roles_can_use_a_foreign_dump_and_no_file_reaches_the_pod(shop, role):
    result = shop.load(FOREIGN.encode(), role=role, replace=True)
    assert (result.tables, result.rows) == (1, 2)
    assert result.skipped["privileges of the unknown role rds_superuser"] == 1
    assert shop.ask(ITEMS, user="reader") == NAMES
    assert shop.ask("INSERT INTO items DEFAULT VALUES RETURNING id", user=role) == [(3,)]
    assert shop.ask("SELECT has_function_privilege('reader', 'secret(int, int)', 'EXECUTE')") == [(False,)]
    assert shop.ask("SELECT rolsuper FROM pg_class JOIN pg_roles r ON r.oid = relowner AND relname = 'items'") == [
        (False,)
    ]
    for script, error in {
        b"\\! true": "commands of psql",
        b"RESET SESSION AUTHORIZATION; SET ROLE NONE; COPY items FROM PROGRAM 'true'": "cannot use the pod's files",
        b"SELECT set_config('role', 'boss', false)": "permission denied",
        b"ALTER TABLE pg_class DISABLE TRIGGER ALL": "must be owner",
        b"CREATE EXTENSION dblink": "create the extension first",
        b"CREATE EXTENSION bloom": "could call public.secret",
    }.items():
        with pytest.raises(InstanceError, match=error):
            shop.load(script, role=role)


@pytest.mark.long
def test_each_format_gives_the_same_database(shop, tmp_path):
    shop.load(FOREIGN.encode())
    assert shop.load(MORE).unsearched == ('"Sales"',)
    expected = shop.everything()
    plain = shop.pg_dump("--clean", "--create", "--quote-all-identifiers")
    shop.pg_dump("--format=directory", f"--file={tmp_path}/shop")
    for content in (
        gzip.compress(bz2.compress(lzma.compress(plain))),
        b"".join(compress(METHODS["zstd"], None, [shop.pg_dump("--format=custom")])),
        shop.pg_dump("--format=tar"),
        shop.pg_dump("--inserts", "--encoding=LATIN1"),
        Path(shutil.make_archive(f"{tmp_path}/packed", "zip", tmp_path, "shop")).read_bytes(),
        plain.decode().replace("\n", "\r\n").encode("utf-16"),
    ):
        shop.ask("DELETE FROM items WHERE id = 2; CREATE TABLE outdated ()")
        shop.load(content, replace=True)
        assert shop.everything() == expected
    mixed = FOREIGN.replace("größe\n", "größe\r\n")
    shop.load(mixed.encode("cp1252"), replace=True, encoding="WIN1252", skip=("public.secret",))
    assert shop.ask(ITEMS) == NAMES
    assert shop.ask("SELECT to_regproc('secret')") == [(None,)]


def test_a_failure_names_its_cure_and_changes_nothing(shop):
    whole = FOREIGN.encode()
    shop.load(whole)
    before = shop.everything()
    for content, replace, error in (
        (whole, False, 'line 33: relation "items" already exists. To fix: .* --replace'),
        (b"DROP TABLE items; COMMIT; CREATE TABLE items ()", False, "would overwrite public.items"),
        (b"DO $$ BEGIN DELETE FROM items; END $$", False, "would overwrite public.items"),
        (b"DROP FUNCTION secret", False, "would overwrite public.secret"),
        (b"SELECT pg_catalog.setval('public.items_id_seq', 9, true); SELECT x", False, "--skip 'SELECT x'"),
        (whole.partition(b"2\ta")[0], True, "cut off"),
        (whole.partition(b"REVOKE")[0], True, "cut off"),
        (gzip.compress(whole)[:-4], True, "cut off"),
        (shop.pg_dump("--format=custom")[:-20], True, "cut off"),
        (FOREIGN.encode("cp1252"), True, "line 39: .* --encoding windows-1252"),
        (whole + b"\\connect other\nCREATE TABLE more ()", True, "a second database"),
        ("PGDMP\x01".encode("utf-16"), True, "PowerShell"),
        (
            b"SET check_function_bodies = 0; CREATE FUNCTION f() RETURNS void LANGUAGE sql AS 'TABLE x'; SELECT f()",
            True,
            "inside the function f",
        ),
        (b"DO $$ BEGIN PERFORM setval('items_id_seq', 1); END $$; SELECT 1 / 0", False, "division by zero"),
        (
            b"CREATE EXTENSION pg_graphql; CREATE EXTENSION citext; CREATE EXTENSION pgjwt",
            True,
            "not available: pg_graphql, pgjwt. .* --skip 'CREATE EXTENSION pgjwt'",
        ),
        (b"", True, "nothing to load"),
        (b"SELECT 1", True, "would leave no table"),
    ):
        with pytest.raises(InstanceError, match=error):
            shop.load(content, replace=replace)
    assert shop.everything() == before


@pytest.mark.parametrize(("files", "name"), [("toc.dat", rb"\d{4}(?=\.dat)"), ("*.toc", rb"\Z")])
def test_a_directory_cannot_name_other_files(shop, tmp_path, files, name):
    shop.ask("CREATE TABLE items (id int); SELECT lo_create(7)")
    shop.pg_dump("--format=directory", f"--file={tmp_path}/shop")
    [file] = (tmp_path / "shop").glob(files)
    file.write_bytes(re.sub(name, b"../x", file.read_bytes()))
    packed = Path(shutil.make_archive(f"{tmp_path}/packed", "tar", tmp_path, "shop"))
    with pytest.raises(InstanceError, match="not as pg_dump writes it"):
        shop.load(packed.read_bytes(), replace=True)


def test_a_dump_may_end_with_a_statement_that_pg_dump_never_writes(shop):
    shop.load(FOREIGN.encode().partition(b"REVOKE")[0] + b"COMMIT;\nANALYZE public.items;\n")
    assert shop.ask(ITEMS) == NAMES


def test_added_rows_never_move_a_sequence_back(shop):
    shop.load(FOREIGN.encode())
    for position, following in ((9, 10), (4, 11)):
        shop.load(b"SELECT pg_catalog.setval('public.items_id_seq', %d, true);" % position)
        assert shop.ask("SELECT nextval('items_id_seq')") == [(following,)]
    result = shop.load(b"select setval('items_id_seq', 1); ALTER SEQUENCE items_id_seq RESTART")
    assert result.skipped == {"moving the existing sequence public.items_id_seq back": 1}
    assert shop.ask("SELECT nextval('items_id_seq')") == [(12,)]


def test_a_trigger_never_moves_a_sequence_back(shop):
    shop.load(b"""
        CREATE SEQUENCE numbers START 50; CREATE TABLE notes (id int); INSERT INTO notes VALUES (1);
        CREATE FUNCTION follow() RETURNS trigger LANGUAGE plpgsql
          AS $$BEGIN PERFORM setval('public.numbers', NEW.id); RETURN NEW; END$$;
        CREATE TRIGGER follow BEFORE INSERT ON notes FOR EACH ROW EXECUTE FUNCTION follow()""")
    shop.load(shop.pg_dump("--data-only", "--table=notes"))
    assert shop.ask("SELECT count(*), nextval('numbers') FROM notes") == [(2, 50)]


@pytest.mark.long
def test_a_server_with_one_database_loads_although_a_function_needs_its_search_path(shop):
    shop.ask("""
        CREATE EXTENSION unaccent;
        CREATE FUNCTION slug(text) RETURNS text IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN unaccent($1); END';
        CREATE TABLE words (word text, slug text GENERATED ALWAYS AS (slug(word)) STORED);
        INSERT INTO words VALUES ('é')""")
    command = [shop.server.programs / "pg_dumpall", "--clean", "--exclude-database=elsewhere", "-d", shop.conninfo()]
    assert shop.load(subprocess.check_output(command), replace=True).tables == 1
    assert shop.ask("SELECT slug FROM words") == [("e",)]


@pytest.mark.parametrize("last", [b"SELECT pg_sleep(600)", b""])
def test_nothing_is_committed_after_the_caller_has_left(shop, last):
    def leave(state):
        if state.is_ready or "pg_sleep" in state.activity:
            raise InstanceError("gone")

    before = shop.everything()
    with pytest.raises(InstanceError, match="gone"):
        shop.load(FOREIGN.encode() + last, leave, role="boss")
    assert shop.everything() == before


def test_a_dump_omits_the_helpers_but_nothing_of_the_application(shop):
    def dumped(database="shop", **options):
        return b"".join(dump.content(shop.server, DumpArguments(database=database, **options)))

    shop.load(FOREIGN.encode())
    plain = gzip.decompress(dumped(format=DumpFormat.GZIP))
    unwanted = rb"metric_helpers|user_management|pg_stat_statements|postgres_log|transaction_timeout|OWNER TO|GRANT"
    assert not re.findall(unwanted, plain + dumped("postgres"))
    shop.ask("CREATE DATABASE elsewhere TEMPLATE template0")
    psql = [shop.server.programs / "psql", "-Xq", "-vON_ERROR_STOP=1", shop.conninfo(dbname="elsewhere")]
    subprocess.run(psql, input=plain, check=True)
    assert shop.ask(ITEMS, dbname="elsewhere") == NAMES

    shop.ask("CREATE TABLE user_management.people (); CREATE VIEW slow AS SELECT query FROM pg_stat_statements")
    assert re.search(rb"(?s)CREATE EXTENSION IF NOT EXISTS pg_stat_statements.*TABLE user_management.people", dumped())
    shop.ask("CREATE TABLE events (n int) PARTITION BY LIST (n); CREATE TABLE rest PARTITION OF events DEFAULT")
    assert b"COPY public.rest " in dumped(tables=("even*",))
    with pytest.raises(InstanceError, match="no matching tables"):
        dumped(tables=("items", "misspelled"))
    with pytest.raises(InstanceError, match="choose one of elsewhere, postgres, shop"):
        dumped("host=shop")


def test_a_dump_names_what_a_load_cannot_do(shop):
    def notes(**options):
        return dump.with_notes(shop.server, DumpArguments(database="shop", **options))[0]

    shop.load(FOREIGN.encode() + MORE)
    assert dump.with_notes(shop.server, DumpArguments(database="postgres"))[0] == DumpNotes()
    assert notes() == DumpNotes(omitted=("the rows of materialized views (a load refreshes them)",))
    shop.ask('CREATE EXTENSION postgres_fdw SCHEMA "Sales"')
    assert notes().extensions == ("postgres_fdw",)
    assert 'AUTHORIZATION app; CREATE EXTENSION IF NOT EXISTS postgres_fdw SCHEMA "Sales"' in notes().preparation
    shop.ask("CREATE SERVER other FOREIGN DATA WRAPPER postgres_fdw")
    assert (notes().for_superuser, notes(tables=("items",))) == (("servers of postgres_fdw",), DumpNotes())
    with pytest.raises(InstanceError, match="only a superuser can load this"):
        shop.load(b"CREATE SERVER another FOREIGN DATA WRAPPER postgres_fdw")
    assert b"OWNER TO app" in b"".join(dump.content(shop.server, DumpArguments(database="shop", owners=True)))


@pytest.mark.long
def test_postgis_arrives_with_its_added_reference_systems(shop):
    if not shop.ask("SELECT 1 FROM pg_available_extensions WHERE name = 'postgis'"):
        pytest.skip("this build lacks PostGIS")
    shop.ask("CREATE EXTENSION postgis; INSERT INTO spatial_ref_sys VALUES (990001)")
    shop.ask("CREATE TABLE places AS SELECT 'SRID=990001;POINT(1 2)'::geometry AS place")
    content = b"".join(dump.content(shop.server, DumpArguments(database="shop", format=DumpFormat.CUSTOM)))
    shop.ask("DROP TABLE places; DROP EXTENSION postgis")
    shop.load(content)
    shop.load(content, replace=True)
    shop.load(b"CREATE SCHEMA tiger; CREATE EXTENSION postgis_tiger_geocoder SCHEMA tiger; CREATE EXTENSION vector")
    assert shop.ask("SELECT st_y(place) FROM places JOIN spatial_ref_sys ON srid = st_srid(place)", user="app") == [
        (2,)
    ]


def test_the_monitoring_of_spilo_is_neither_dumped_nor_loaded(shop, tmp_path):
    with running_spilo(15) as spilo:
        rows(spilo, "CREATE TABLE items AS SELECT 1 AS id, 'kept' AS name")
        source = Server(conninfo_to_dict(conninfo(spilo)), binaries(15) / "bin", spilo.log.parent / "data", tmp_path)
        ours = b"".join(dump.content(source, DumpArguments(database="postgres", format=DumpFormat.PLAIN)))
        theirs = subprocess.check_output([source.programs / "pg_dump", conninfo(spilo)])
    assert re.findall(rb"^CREATE .*", ours, re.MULTILINE) == [b"CREATE TABLE public.items ("]
    shop.load(theirs)
    assert shop.ask("SELECT name, to_regnamespace('zmon_utils') FROM items") == [("kept", None)]
