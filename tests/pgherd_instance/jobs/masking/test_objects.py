"""What a masked copy has of each kind of object, in a receiver and in a file."""

from __future__ import annotations

import gzip
import subprocess
from dataclasses import replace

import pytest
from psycopg.conninfo import make_conninfo

from pgherd_instance.jobs.bootstrap import post_init
from pgherd_instance.jobs.masking import main
from pgherd_instance.jobs.one_database import load
from pgherd_instance.system.errors import InstanceError
from pgjobs.dumps.protocol import LoadArguments
from pgjobs.masking.protocol import FILLED, Extension, Locale, MaskedDump
from tests.support.safety import planted
from tests.support.servers.masking_pair import Pair, running_pair
from tests.support.servers.postgresql_server import running_server

pytestmark = pytest.mark.system

SECRET = planted.value()
SHOP = f"""
CREATE SCHEMA sales; CREATE SCHEMA ext; CREATE EXTENSION citext SCHEMA ext;
ALTER DATABASE shop SET search_path = "$user", sales, public;
SET search_path = sales, public;
CREATE FUNCTION inner_part(text) RETURNS text IMMUTABLE LANGUAGE sql AS 'SELECT lower($1)';
CREATE TABLE users (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, mail ext.citext, price money,
  loud text GENERATED ALWAYS AS (upper(mail::text)) STORED, note text DEFAULT 'a default');
COMMENT ON TABLE users IS 'a comment';
CREATE INDEX ON users (inner_part(note));
CREATE STATISTICS together ON id, note FROM users;
CREATE TABLE visits (n serial, visitor int REFERENCES users, place text) PARTITION BY RANGE (n);
CREATE TABLE visits_1 PARTITION OF visits FOR VALUES FROM (0) TO (2);
CREATE TABLE visits_2 (place text, visitor int, n int NOT NULL);
ALTER TABLE visits ATTACH PARTITION visits_2 DEFAULT;
CREATE TABLE spread (n int) PARTITION BY LIST (n);
CREATE TABLE notes (text text); CREATE TABLE old_notes (extra text) INHERITS (notes);
CREATE TABLE bare (); INSERT INTO bare DEFAULT VALUES;
CREATE TABLE audit (entry text);
CREATE FUNCTION audited() RETURNS trigger LANGUAGE plpgsql
  AS 'BEGIN INSERT INTO sales.audit VALUES (new); RETURN new; END';
CREATE TRIGGER audited BEFORE INSERT ON users FOR EACH ROW EXECUTE FUNCTION audited();
INSERT INTO users (mail, note, price) VALUES ('{SECRET}', '{SECRET}', 1.5), ('{SECRET}2', '{SECRET}', 2);
INSERT INTO visits (visitor, place) VALUES (1, '{SECRET}'), (2, '{SECRET}');
INSERT INTO old_notes VALUES ('{SECRET}', '{SECRET}');
CREATE MATERIALIZED VIEW mails AS SELECT mail FROM users;
CREATE MATERIALIZED VIEW a_count AS SELECT count(*) FROM mails;
CREATE MATERIALIZED VIEW unfilled AS SELECT 1 WITH NO DATA;
CREATE SEQUENCE unused; ALTER SEQUENCE unused RESTART WITH 40;
ALTER TABLE users ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
ALTER TABLE notes ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
CREATE POLICY mine ON users TO app USING (id = 1);
COMMENT ON POLICY mine ON users IS 'omitted';
CREATE POLICY everyone ON notes USING (true);
GRANT SELECT ON users TO pg_monitor;
REVOKE CONNECT ON DATABASE shop FROM PUBLIC;
SELECT lo_from_bytea(0, '{SECRET}');
ANALYZE"""
OF_SUPERUSER = f"""
CREATE EXTENSION postgres_fdw; CREATE EXTENSION pg_buffercache;
CREATE SERVER other FOREIGN DATA WRAPPER postgres_fdw;
CREATE USER MAPPING FOR PUBLIC SERVER other OPTIONS (password '{SECRET}');
CREATE FOREIGN TABLE sales.remote PARTITION OF sales.spread DEFAULT SERVER other;
CREATE VIEW sales.of_remote AS TABLE sales.remote;
CREATE VIEW sales.buffers AS TABLE pg_buffercache;
CREATE PUBLICATION everything FOR TABLE sales.users;
CREATE FUNCTION noticed() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN RAISE ''no DDL''; END';
CREATE EVENT TRIGGER noticed ON ddl_command_start EXECUTE FUNCTION noticed()"""
RULES = {
    "sales.users": {"mail": "email", "note": "hash", "price": "keep"},
    "sales.visits": {"n": "keep", "place": "hash"},
    "sales.notes": {"text": "hash"},
    "sales.old_notes": {"text": "hash", "extra": "remove"},
    "sales.spread": {"n": "keep"},
    "sales.audit": "empty",
}
FACTS = {
    "SELECT count(*) FROM sales.users WHERE loud = upper(mail::text) AND price > 1::money": 2,
    "SELECT count(*) FROM sales.mails JOIN sales.users USING (mail)": 2,
    "TABLE sales.a_count": 2,
    "SELECT string_agg(matviewname, ',') FROM pg_matviews WHERE NOT ispopulated": "unfilled",
    "SELECT string_agg(tableoid::regclass::text, ',' ORDER BY n) FROM sales.visits": "sales.visits_1,sales.visits_2",
    "SELECT (SELECT count(*) FROM ONLY sales.notes) || ',' || count(*) FROM sales.notes": "0,1",
    "SELECT count(*) FROM sales.bare": 1,
    "SELECT count(*) FROM sales.audit": 0,
    "SELECT nextval('sales.unused') || ',' || nextval('sales.visits_n_seq')": "40,3",
    "SELECT obj_description('sales.users'::regclass)": "a comment",
    "SELECT string_agg(policyname, ',') FROM pg_policies": "everyone",
    "SELECT string_agg(relname, ',') FROM pg_class WHERE relforcerowsecurity": "notes",
    "SELECT count(*) FROM pg_class WHERE relnamespace = 'sales'::regnamespace AND relowner <> 'filler'::regrole": 0,
    "SELECT has_table_privilege('pg_monitor', 'sales.users', 'SELECT')": False,
    "SELECT count(*) FROM pg_views WHERE schemaname = 'sales'": 0,
    "SELECT count(*) FROM pg_largeobject_metadata FULL JOIN pg_event_trigger ON false": 0,
    "SELECT count(*) FROM pg_foreign_server FULL JOIN pg_publication ON false": 0,
    "INSERT INTO sales.users DEFAULT VALUES RETURNING id || ',' || note": "3,a default",
    "SELECT count(entry) FROM sales.audit": 1,
}
OMITTED = {"large objects": 1, "foreign servers": 1, "publications": 1, "event triggers": 1, "policies for roles": 1}


@pytest.fixture
def shop(pair):
    pair.source.ask(SHOP)
    pair.source.ask(OF_SUPERUSER, "postgres")
    return pair


def facts(side):
    return {query: side.ask(query)[0][0] for query in FACTS}


def dumped(pair, rules, **options):
    with main.dumped(pair.source.server, MaskedDump(masking=pair.masking(rules), **options)) as (notes, content):
        return notes, b"".join(content)


def test_a_receiver_gets_a_working_database_and_no_planted_value(shop):
    survey = shop.survey(RULES)
    assert (survey.search_path, survey.locale, survey.omitted) == (("sales", "public"), Locale(), OMITTED)
    assert [one for one in survey.extensions if one.is_needed] == [
        Extension(name="citext", schema="ext", is_needed=True)
    ]
    assert shop.survey(RULES | {"sales.notes": "empty"}).size < survey.size
    privileges = shop.source.ask("SELECT datacl::text FROM pg_database WHERE datname = 'shop'")

    result = shop.refresh(RULES)
    assert (result.tables, result.rows, result.omitted) == (5, 6, OMITTED | {"objects that need an omitted one": 3})
    assert shop.target.ask("SELECT count(*) > 0 FROM pg_stats WHERE tablename = 'users'") == [(True,)]
    assert shop.target.ask(
        "SELECT shobj_description(oid, 'pg_database') FROM pg_database WHERE datname = 'template'"
    ) == [(FILLED,)]
    assert facts(shop.target) == FACTS
    assert shop.source.ask("SELECT datacl::text FROM pg_database WHERE datname = 'shop'") == privileges
    shop.target.ask("CHECKPOINT", "postgres")
    assert planted.in_files([shop.target.data, shop.target.running.log, shop.source.running.log], [SECRET]) == []
    assert planted.in_files([shop.source.data], [SECRET]), "the judge finds raw rows"


@pytest.mark.parametrize("program", ["pgherd", "psql"])
def test_a_file_has_the_same_copy(shop, program, tmp_path):
    notes, content = dumped(shop, RULES, is_compressed=True)
    script = gzip.decompress(content)
    assert "large objects (1)" in notes.omitted
    assert SECRET.encode() not in script
    if program == "psql":
        login = make_conninfo(**shop.target.keywords())
        subprocess.run(
            [shop.target.running.programs / "psql", "-Xq1", "-vON_ERROR_STOP=1", login], input=script, check=True
        )
    else:
        server, arguments = replace(shop.target.server, scratch=tmp_path), LoadArguments(database="template")
        with pytest.raises(InstanceError, match="cut off"):
            load.load(server, arguments, [script[: script.index(b"SELECT pg_catalog.setval")]], lambda _: None)
        load.load(server, arguments, [content], lambda _: None)
    assert facts(shop.target) == FACTS


def test_a_table_that_needs_another_extension_stops_the_refresh(pair):
    pair.source.ask("CREATE EXTENSION dblink; CREATE TABLE a (b dblink_pkey_results)", "postgres")
    with pytest.raises(
        InstanceError, match=r"needs the extension dblink\. To fix: add it to spec\.tenants\.extensions"
    ):
        pair.refresh({"public.a": "empty"})
    assert "runs PostgreSQL" in next(pair.survey({"public.a": "empty"}).obstacles_for(14, ["dblink"]))


def test_no_function_of_the_application_runs_as_a_superuser_or_decides_a_result(pair):
    pair.source.ask(f"""
        CREATE FUNCTION checked() RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$ BEGIN
          IF (SELECT rolsuper FROM pg_roles WHERE rolname = session_user) THEN RAISE 'superuser'; END IF;
          RETURN 1; END $$;
        CREATE FUNCTION unqualified(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT $1 + checked()';
        CREATE FUNCTION format(text, VARIADIC text[]) RETURNS text LANGUAGE sql AS $$ SELECT 'overridden' $$;
        CREATE DOMAIN words AS text;
        CREATE TABLE a (id int PRIMARY KEY, b words);
        CREATE INDEX ON a ((id + checked()));
        CREATE STATISTICS s ON (unqualified(id)) FROM a;
        INSERT INTO a VALUES (1, '{SECRET}')""")
    _, script = dumped(pair, {"public.a": {"b": "digits"}})
    assert script.partition(b"FROM stdin;\n1\t")[2][: len(SECRET)].isdigit()


@pytest.mark.long
def test_the_helpers_of_the_image_stay_behind():
    with running_pair(settings={"shared_preload_libraries": "pg_stat_statements"}) as pair:
        post_init.run("humans", make_conninfo(**pair.source.server.superuser))
        replace(pair.source, database="postgres").ask("CREATE DATABASE usual OWNER app", "postgres")
        for database in ("usual", "postgres"):
            pair.target.renew()
            source = replace(pair.source, database=database)
            source.ask("CREATE TABLE a AS SELECT 1 AS b", "postgres")
            assert Pair(source, pair.target).refresh({"public.a": {"b": "keep"}}).rows == 1
            assert pair.target.ask("SELECT nspname FROM pg_namespace WHERE nspname !~ '^pg_|^inf'") == [("public",)]


@pytest.mark.long
@pytest.mark.parametrize(("major", "standby", "text"), [(14, False, "needs PostgreSQL 15"), (18, True, "is a standby")])
def test_an_old_server_and_a_standby_are_refused(pair, major, standby, text):
    with running_server(major, standby=standby) as running:
        source = replace(pair.source, running=running, database="postgres")
        assert text in Pair(source, pair.target).survey({}).obstacles[0]
