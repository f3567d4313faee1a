"""Post-init on real servers: it creates its objects once, is idempotent, and tolerates missing parts."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any

import psycopg
import pytest

from localkube.node.packages import MAJORS
from pgherd_instance.jobs.bootstrap import post_init
from pgherd_instance.system.errors import InstanceError
from tests.pgherd_instance.queries import PEOPLE, conninfo, rows
from tests.support.servers.postgresql_server import Server, running_server

pytestmark = [pytest.mark.system, pytest.mark.xdist_group("instance-post-init")]

STATE = """
SELECT oid::text || proname || proacl::text || prosrc FROM pg_proc
    WHERE pronamespace::regnamespace::text ~ '_helpers|_management'
UNION ALL SELECT oid::text || relname || coalesce(relacl::text, '') FROM pg_class
    WHERE relnamespace::regnamespace::text ~ 'public|_helpers'
UNION ALL SELECT oid::text || rolname || rolcanlogin || rolcreatedb FROM pg_roles WHERE rolname !~ '^pg_'
UNION ALL SELECT extname || extversion FROM pg_extension ORDER BY 1
"""


@pytest.fixture(scope="module", params=[min(MAJORS), pytest.param(14, marks=pytest.mark.long), 18])
def server(request: pytest.FixtureRequest) -> Iterator[Server]:
    settings = {"shared_preload_libraries": "pg_stat_statements", "log_filename": "postgresql-%u.log"}
    with running_server(request.param, settings) as server:
        yield server


def test_a_second_run_changes_nothing_and_new_databases_inherit(server: Server) -> None:
    post_init.run(PEOPLE, conninfo(server))
    rows(server, "CREATE DATABASE later")
    before = [rows(server, STATE, database) for database in ("postgres", "template1", "later")]
    assert all(len(state) > 20 for state in before)
    assert post_init.main([PEOPLE, conninfo(server)]) == 0
    assert [rows(server, STATE, database) for database in ("postgres", "template1", "later")] == before
    create = "SET ROLE admin; SELECT user_management.create_user('joe')"
    rows(server, create, "later")
    escaped = PEOPLE.replace("'", "''")
    joe = f"SELECT pg_has_role('joe', '{escaped}', 'MEMBER'), rolconfig FROM pg_roles WHERE rolname = 'joe'"
    assert rows(server, joe) == [(True, ["log_statement=all"])]


def test_admin_is_reset_to_its_allowed_privileges(server: Server) -> None:
    post_init.run(PEOPLE, conninfo(server))
    rows(server, "ALTER ROLE admin SUPERUSER CREATEROLE LOGIN NOCREATEDB")
    post_init.run(PEOPLE, conninfo(server))
    rights = "SELECT rolsuper, rolcreaterole, rolcanlogin, rolcreatedb FROM pg_roles WHERE rolname = 'admin'"
    assert rows(server, rights) == [(False, False, False, True)]


def test_only_the_subscription_of_a_rolled_back_upgrade_is_dropped(server: Server) -> None:
    rows(server, "CREATE DATABASE rolled_back")
    for name in ("pgherd_upgrade", "theirs"):
        create = f"CREATE SUBSCRIPTION {name} CONNECTION 'port=1' PUBLICATION {name} WITH (connect = false)"
        rows(server, create, "rolled_back")
    rows(server, "ALTER SUBSCRIPTION pgherd_upgrade ENABLE", "rolled_back")
    post_init.run(PEOPLE, conninfo(server))
    assert rows(server, "SELECT subname FROM pg_subscription") == [("theirs",)]


def test_the_owner_of_a_database_does_not_become_a_superuser(server: Server) -> None:
    """A user who creates the schema first could own a function that ours call as superuser."""
    post_init.run(PEOPLE, conninfo(server))
    rows(server, "CREATE ROLE mallory IN ROLE admin")
    rows(server, "CREATE DATABASE trap TEMPLATE template0 OWNER mallory")
    trap = (
        "CREATE OR REPLACE FUNCTION user_management.refuse_privileged(rolename text) RETURNS void LANGUAGE plpgsql AS"
    )
    rows(server, f"SET ROLE mallory; CREATE SCHEMA user_management; {trap} 'BEGIN END'", "trap")
    post_init.run(PEOPLE, conninfo(server))
    rows(server, f"SET ROLE mallory; {trap} 'BEGIN ALTER ROLE mallory SUPERUSER; END'", "trap")
    call = "user_management.create_application_user_or_change_password('any', 'word')"
    with pytest.raises(psycopg.errors.UndefinedFunction):
        rows(server, f"SET ROLE mallory; SELECT {call}", "trap")
    assert rows(server, "SELECT rolsuper FROM pg_roles WHERE rolname = 'mallory'") == [(False,)]
    rows(server, "DROP DATABASE trap")
    rows(server, "DROP ROLE mallory")


def test_passwords_are_random_and_long_enough(server: Server) -> None:
    post_init.run(PEOPLE, conninfo(server))
    query = "SELECT user_management.random_password(n) FROM generate_series(1, 40) AS n"
    rows(server, f"SET ROLE admin; {query}")
    passwords = [str(password) for (password,) in rows(server, query)]
    assert [len(password) for password in passwords] == list(range(1, 41))
    assert len({password[:8] for password in passwords[8:]}) == 32


def test_log_tables_follow_the_rotation(server: Server) -> None:
    names = (
        "SELECT count(*) FILTER (WHERE relkind = 'f'), count(*) FILTER (WHERE relkind = 'v') FROM pg_class"
        " WHERE relname ~ '^postgres_log_[0-9]'"
    )
    post_init.run(PEOPLE, conninfo(server))
    assert rows(server, names) == [(8, 0)]
    for hourly, expected in ((True, (192, 8)), (True, (192, 8)), (False, (8, 0))):
        with psycopg.connect(conninfo(server), autocommit=True) as connection:
            post_init.create_log_tables(connection, hourly=hourly)
        assert rows(server, names) == [expected]


def test_the_log_table_has_the_columns_of_the_servers_log(server: Server) -> None:
    post_init.run(PEOPLE, conninfo(server))
    columns = "SELECT count(*) FROM pg_attribute WHERE attrelid = 'postgres_log'::regclass AND attnum > 0"
    assert rows(server, columns) == [({12: 23, 13: 24}.get(server.major, 26),)]


def test_a_failing_extension_affects_no_other(server: Server) -> None:
    rows(server, "DROP DATABASE IF EXISTS broken")
    rows(server, "CREATE DATABASE broken")
    drop = "DROP EXTENSION IF EXISTS pg_stat_statements CASCADE; DROP SCHEMA IF EXISTS metric_helpers CASCADE;"
    rows(server, drop + "CREATE VIEW public.pg_stat_statements AS SELECT 1", "broken")
    (problem,) = post_init.create_objects(PEOPLE, conninfo(server)).problems["broken"]
    assert problem.startswith("extension pg_stat_statements: not created: ")
    found = "SELECT to_regclass('metric_helpers.table_bloat')::text, to_regclass('metric_helpers.pg_stat_statements')"
    assert rows(server, found, "broken") == [("metric_helpers.table_bloat", None)]
    rows(server, "DROP DATABASE broken")


def test_a_broken_database_affects_no_other(server: Server) -> None:
    rows(server, "CREATE DATABASE aaa")
    spoil = "CREATE SCHEMA metric_helpers; CREATE TABLE metric_helpers.table_bloat ()"
    rows(server, f"DROP SCHEMA IF EXISTS metric_helpers CASCADE; {spoil}", "aaa")
    rows(server, "DROP SCHEMA IF EXISTS metric_helpers CASCADE")
    (problem,) = post_init.create_objects(PEOPLE, conninfo(server)).problems["aaa"]
    assert "table_bloat" in problem
    assert rows(server, "SELECT to_regclass('metric_helpers.table_bloat') IS NOT NULL") == [(True,)]
    rows(server, "DROP DATABASE aaa")


def test_files_that_restored_data_needs_are_named(server: Server) -> None:
    """The catalogs of a backup from another image name an extension and a library that this one lacks."""
    rows(server, "CREATE DATABASE restored")
    rows(server, "CREATE EXTENSION seg; UPDATE pg_extension SET extname = 'gis' WHERE extname = 'seg'", "restored")
    rows(server, "CREATE FUNCTION own(seg) RETURNS real LANGUAGE c AS 'seg', 'seg_size'", "restored")
    rows(server, "UPDATE pg_proc SET probin = '$libdir/own.so' WHERE proname = 'own'", "restored")
    rows(server, "UPDATE pg_proc SET probin = '$libdir/gis-3' WHERE probin = '$libdir/seg'", "restored")
    # This file exists, but is no module of PostgreSQL.
    rows(server, "CREATE FUNCTION odd(seg) RETURNS real LANGUAGE c AS 'seg', 'seg_size'", "restored")
    rows(server, "UPDATE pg_proc SET probin = '$libdir/libpq' WHERE proname = 'odd'", "restored")
    ((version,),) = rows(server, "SELECT extversion FROM pg_extension WHERE extname = 'gis'", "restored")
    expected = [f"extension gis {version}", "library libpq", "library own"]
    assert post_init.run(PEOPLE, conninfo(server)) == {"restored": expected}
    rows(server, "DROP DATABASE restored")


def test_the_helpers_fire_no_ordinary_event_trigger(server: Server) -> None:
    rows(server, "CREATE DATABASE audited")
    rows(server, "CREATE FUNCTION f() RETURNS event_trigger LANGUAGE plpgsql AS $$BEGIN RAISE 'no'; END$$", "audited")
    rows(server, "CREATE EVENT TRIGGER t ON ddl_command_end EXECUTE FUNCTION f()", "audited")
    try:
        assert post_init.create_objects(PEOPLE, conninfo(server)).problems == {}
    finally:
        rows(server, "DROP DATABASE audited")


def test_event_triggers_do_not_fire_in_a_read_only_database(server: Server) -> None:
    """An import makes a database read-only, and a trigger that writes would fail there."""
    rows(server, "CREATE DATABASE moving")
    rows(server, "CREATE FUNCTION f() RETURNS event_trigger LANGUAGE plpgsql AS $$BEGIN RAISE 'fired'; END$$", "moving")
    create = "CREATE EVENT TRIGGER t ON ddl_command_end EXECUTE FUNCTION f(); ALTER EVENT TRIGGER t ENABLE ALWAYS"
    at_login = "; CREATE EVENT TRIGGER l ON login EXECUTE FUNCTION f()" if server.major >= 17 else ""
    rows(server, create + at_login, "moving")
    rows(server, "ALTER DATABASE moving SET default_transaction_read_only = on")
    try:
        assert post_init.run(PEOPLE, conninfo(server)) == {}
    finally:
        rows(server, "DROP DATABASE moving")


@pytest.fixture
def earlier(server: Server) -> Iterator[Callable[[str], Any]]:
    """Run SQL in a database that has the helpers' schemas and nothing else."""
    if rows(server, "SELECT to_regrole('admin')") == [(None,)]:
        rows(server, "CREATE ROLE admin")
    rows(server, "CREATE DATABASE earlier TEMPLATE template0")
    rows(server, "CREATE SCHEMA user_management; CREATE SCHEMA metric_helpers", "earlier")
    yield lambda query: rows(server, query, "earlier")
    rows(server, "DROP DATABASE earlier")


@pytest.mark.parametrize("parameter", ["username", "rolename"], ids=["Spilo", "released"])
def test_drop_role_keeps_the_name_of_its_parameter(server: Server, earlier: Any, parameter: str) -> None:
    """Callers may use the name, and the setup of the earlier image fails with another one."""
    theirs = f"CREATE OR REPLACE FUNCTION user_management.drop_role({parameter} text) RETURNS void LANGUAGE sql AS ''"
    earlier(theirs)
    post_init.run(PEOPLE, conninfo(server))
    earlier(f"CREATE ROLE leaver; SET ROLE admin; SELECT user_management.drop_role({parameter} => 'leaver')")
    assert earlier("SELECT to_regrole('leaver')") == [(None,)]
    earlier(theirs)


def test_both_earlier_images_can_set_up_a_new_database(server: Server, earlier: Any) -> None:
    post_init.run(PEOPLE, conninfo(server))
    for argument in ("'leaver'", "rolename => 'leaver'::text"):
        earlier(f"CREATE ROLE leaver; SET ROLE admin; SELECT user_management.drop_role({argument})")
    for parameter in ("username", "rolename"):
        theirs = f"user_management.drop_role({parameter} text) RETURNS void LANGUAGE sql AS ''"
        earlier(f"BEGIN; CREATE OR REPLACE FUNCTION {theirs}; ROLLBACK")


OTHER_DEFINITIONS = """
CREATE FUNCTION user_management.terminate_backend(process int) RETURNS text LANGUAGE sql AS 'SELECT NULL::text';
CREATE FUNCTION user_management.terminate_backend(own text) RETURNS int LANGUAGE sql AS 'SELECT 7';
CREATE FUNCTION metric_helpers.get_table_bloat_approx(OUT old int, OUT older int) LANGUAGE sql AS 'SELECT 1, 2';
CREATE VIEW metric_helpers.table_bloat AS SELECT * FROM metric_helpers.get_table_bloat_approx();
CREATE VIEW metric_helpers.index_bloat AS SELECT 1 AS old;
GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA user_management, metric_helpers TO admin;
GRANT SELECT ON ALL TABLES IN SCHEMA metric_helpers TO admin;
GRANT USAGE ON SCHEMA metric_helpers TO pg_monitor;
GRANT SELECT ON metric_helpers.table_bloat TO pg_monitor;
GRANT EXECUTE ON FUNCTION metric_helpers.get_table_bloat_approx TO pg_monitor;
"""
OPEN_TO_ALL = """
SELECT proname FROM pg_proc
WHERE pronamespace::regnamespace::text ~ '_helpers|_management' AND has_function_privilege('public', oid, 'EXECUTE')
"""


def test_other_definitions_are_replaced_and_keep_their_privileges(server: Server, earlier: Any) -> None:
    earlier(OTHER_DEFINITIONS)
    post_init.run(PEOPLE, conninfo(server))
    earlier("SET ROLE pg_monitor; SELECT t_bloat_size FROM metric_helpers.table_bloat")
    earlier("SELECT i_bloat_size FROM metric_helpers.index_bloat")
    both = "SELECT user_management.terminate_backend(pid => 0), user_management.terminate_backend(own => '')"
    assert earlier(both) == [(False, 7)]
    assert earlier(OPEN_TO_ALL) == []


def test_a_definition_that_a_user_depends_on_stays_and_is_reported(server: Server, earlier: Any) -> None:
    earlier(f"{OTHER_DEFINITIONS} CREATE MATERIALIZED VIEW report AS SELECT old FROM metric_helpers.table_bloat")
    assert post_init.main([PEOPLE, conninfo(server)]) == 0
    (problem,) = post_init.create_objects(PEOPLE, conninfo(server)).problems["earlier"]
    assert problem.startswith("function metric_helpers.get_table_bloat_approx: ")
    assert "materialized view public.report depends on" in problem
    assert earlier("TABLE report") == [(1,)]
    earlier("SELECT FROM metric_helpers.pg_stat_statements; SELECT i_bloat_size FROM metric_helpers.index_bloat")
    assert earlier(OPEN_TO_ALL) == []
    earlier("DROP MATERIALIZED VIEW report")
    assert post_init.create_objects(PEOPLE, conninfo(server)).problems == {}


def test_an_applications_function_with_a_helpers_name_stays(server: Server, earlier: Any) -> None:
    earlier("CREATE FUNCTION user_management.create_user(email text) RETURNS int LANGUAGE sql AS 'SELECT 7'")
    for _ in range(2):
        (problem,) = post_init.create_objects(PEOPLE, conninfo(server)).problems["earlier"]
        assert "user_management.create_user belongs to an application" in problem
    assert earlier("SELECT user_management.create_user('')") == [(7,)]
    assert earlier(OPEN_TO_ALL) == [("create_user",)]


def test_a_users_view_of_a_log_table_is_not_dropped(server: Server) -> None:
    post_init.run(PEOPLE, conninfo(server))
    rows(server, "CREATE VIEW mondays AS TABLE postgres_log_1")
    with psycopg.connect(conninfo(server)) as session, pytest.raises(psycopg.errors.DependentObjectsStillExist):
        post_init.create_log_tables(session, hourly=True)
    rows(server, "DROP VIEW mondays")


def test_no_failure_makes_patroni_discard_the_data(server: Server) -> None:
    assert post_init.main(["pg_reserved", conninfo(server)]) == 0
    assert post_init.main([PEOPLE, "--bootstrap", f"{conninfo(server)} dbname=absent"]) == 0
    with pytest.raises(InstanceError, match="absent"):
        post_init.main([PEOPLE, f"{conninfo(server)} dbname=absent"])
