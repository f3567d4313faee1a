"""Whatever can move, moves. Each difference that remains is listed, and the switch waits for its acceptance."""

from __future__ import annotations

import os
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

import psycopg
import pytest
from psycopg.conninfo import make_conninfo

from localkube.node.packages import MAJORS
from pgherd_instance.jobs.bootstrap import post_init
from pgherd_instance.jobs.transfer.check import preflight, survey
from pgherd_instance.jobs.transfer.differences import store
from pgherd_instance.jobs.transfer.worker.loop import Worker
from pgjobs.differences import Difference
from tests.pgherd_instance.jobs.transfer import object_zoo
from tests.pgherd_instance.jobs.transfer.servers import PASSWORD, Move, cluster, connect, managed, new_shop, run
from tests.support.platform.platforms import eventually
from tests.support.servers.postgresql_server import Server

pytestmark = pytest.mark.system

GERMAN = {"timezone": "Europe/Berlin", "datestyle": "iso, dmy", "default_text_search_config": "pg_catalog.german"}
TOTAL = "CREATE FUNCTION total() RETURNS numeric LANGUAGE sql SECURITY DEFINER AS 'SELECT sum(balance) FROM accounts'"
ROLES = "SELECT rolname FROM pg_roles WHERE rolname !~ '^pg_' ORDER BY 1"


@pytest.fixture(scope="module")
def own() -> Iterator[Server]:
    """A server whose URL names a superuser."""
    with managed(17, **GERMAN) as server:
        run(server, "postgres", "ALTER ROLE master SUPERUSER")
        yield server


def listed(move: Move) -> list[Difference]:
    comparison = store.read(move.transfer())
    assert comparison is not None
    return list(comparison.differences)


def told(differences: list[Difference], *, needs_acceptance: bool = True) -> set[tuple[str, str]]:
    return {(name, one.what) for one in differences if one.needs_acceptance == needs_acceptance for name in one.objects}


def ids(differences: list[Difference]) -> tuple[str, ...]:
    return tuple(one.id for one in differences if one.needs_acceptance)


def alter_copy(server: Server, database: str, statements: str) -> None:
    with connect(server, database) as session:
        session.execute("SET default_transaction_read_only = off")
        session.execute(statements.encode())


def test_settings_roles_and_comments_move_or_wait_for_acceptance(own: Server, local: Server, directory: Path) -> None:
    shop = new_shop(own)
    run(own, shop, f"COMMENT ON DATABASE {shop} IS 'the shop'; CREATE PUBLICATION feed FOR TABLE accounts")
    run(own, shop, "CREATE ROLE boss LOGIN SUPERUSER; CREATE ROLE dba LOGIN SUPERUSER; CREATE ROLE team")
    run(own, shop, f"SET ROLE boss; {TOTAL}")
    run(own, shop, "CREATE ROLE bob LOGIN CREATEDB PASSWORD 'old' IN ROLE team; ALTER ROLE bob SET work_mem = '9MB'")
    move = Move.of(local, own, directory, shop, method="dump")
    foreseen = preflight.run(move.transfer()).differences
    expected = {("publication feed", "missing at the target"), ("role boss", "is no superuser at the target")}
    assert told(foreseen) == expected
    assert {
        ("role boss", "has SUPERUSER only at the source"),
        ("role dba", "has SUPERUSER only at the source"),
        ("setting TimeZone", "Europe/Berlin at the source"),
    } <= told(foreseen, needs_acceptance=False)
    assert ids(survey.run(move.request).result.differences) == ids(foreseen)
    assert ("bob",) not in run(local, "postgres", ROLES)

    assert f"--accept {ids(foreseen)[0]}" in move.reach("ready")
    assert ids(listed(move)) == ids(foreseen)
    run(own, shop, f"ALTER ROLE bob NOCREATEDB PASSWORD '{PASSWORD}'; ALTER ROLE bob RESET ALL; DROP ROLE dba")
    run(own, shop, "REVOKE team FROM bob; COMMENT ON ROLE bob IS 'new'")
    (publication,) = (one.id for one in foreseen if one.object == "publication feed")
    with closing(Worker(move.transfer(stage="switch", accepted=(publication,)), move.reports.append)) as worker:
        with connect(own, shop, "app") as client:
            eventually(lambda: "role boss" in worker.round().message, "the switch waits")
            assert worker.round().phase == "blocked"
            client.execute("INSERT INTO accounts VALUES (99, 0)")
        run(own, shop, "GRANT app TO boss")
        eventually(lambda: worker.round().phase == "switched", "the switch continues by itself")
    move.reach("done", stage="confirm")

    meaning = "SELECT '03/04/2026'::date::text, current_setting('timezone'), to_tsvector('Häuser')::text"
    assert run(local, shop, meaning, "bob") == [("2026-04-03", "Europe/Berlin", "'haus':1")]
    assert run(
        local, shop, f"SELECT shobj_description(oid, 'pg_database') FROM pg_database WHERE datname = '{shop}'"
    ) == [("the shop",)]
    bob = "SELECT rolcreatedb, rolconfig, pg_has_role(oid, 'team', 'MEMBER'), shobj_description(oid, 'pg_authid')"
    assert run(local, shop, f"{bob} FROM pg_roles WHERE rolname = 'bob'") == [(False, None, False, "new")]
    assert run(local, shop, "SELECT total()", "bob") == [(0,)]
    assert not [name for (name,) in run(local, shop, ROLES) if name == "dba" or name.startswith("pgherd")]


@pytest.mark.parametrize(
    ("old", "new", "method"),
    [
        (14, 18, "logical"),
        *(pytest.param(old, 18, "logical", marks=pytest.mark.long) for old in (10, 11, 12, 13, 15, 16, 17, 18)),
        *(
            pytest.param(*case, marks=pytest.mark.long)
            for case in ((12, 13, "logical"), (14, 14, "dump"), (18, 18, "dump"))
        ),
    ],
)
def test_objects_that_moved_do_not_differ(directory: Path, old: int, new: int, method: str) -> None:
    if old < min(MAJORS) and not os.environ.get(f"POSTGRESQL_{old}"):
        pytest.skip(f"set POSTGRESQL_{old} to an installation of that version")
    with managed(old) as service, cluster(new) as local:
        run(service, "postgres", "ALTER ROLE master SUPERUSER")
        shop = new_shop(service)
        for statements in object_zoo.statements(old):
            run(service, shop, statements)
        move = Move.of(local, service, directory, shop, method=method)
        move.reach("ready")
        assert told(listed(move)) == set()
        notes = {name for name, _ in told(listed(move), needs_acceptance=False)}
        assert {name for name in notes if not name.startswith(("role ", "extension ", "setting "))} == {
            "materialized view public.totals"
        }
        move.reach("switched", stage="switch")
        assert run(local, shop, "SELECT obj_description(4711, 'pg_largeobject')") == [("a file",)]


@pytest.mark.long
def test_each_kind_of_difference_is_found_and_an_idle_import_does_not_search(directory: Path) -> None:
    with managed(18, log_statement="all") as service, cluster() as local:
        shop = new_shop(service)
        for statements in ("ALTER ROLE master SUPERUSER", *object_zoo.statements(18)):
            run(service, shop, statements)
        run(service, shop, "SET allow_in_place_tablespaces = on; CREATE FUNCTION loose() RETURNS int RETURN 1")
        run(service, shop, "ALTER EXTENSION citext ADD FUNCTION loose(); ALTER TABLE parent ADD last int")
        run(service, shop, "CREATE USER MAPPING FOR app SERVER nowhere OPTIONS (password 'hidden')")
        with connect(service, shop) as session:
            session.execute("SET allow_in_place_tablespaces = on")
            session.execute("CREATE TABLESPACE fast LOCATION ''")
            session.execute("ALTER TABLE typed SET TABLESPACE fast")
            session.execute("INSERT INTO pg_seclabel VALUES ('typed'::regclass, 'pg_class'::regclass, 2, 'anon', 'x')")
            with pytest.raises(psycopg.errors.UniqueViolation):
                session.execute("CREATE UNIQUE INDEX CONCURRENTLY broken ON accounts (balance)")
        move = Move.of(local, service, directory, shop)
        foreseen = preflight.run(move.transfer()).differences
        move.reach("ready")
        assert {one.id for one in foreseen} <= {one.id for one in listed(move)}
        alter_copy(local, shop, TAMPERING)
        with closing(Worker(move.transfer(), move.reports.append)) as worker:
            eventually(lambda: worker.round().phase == "ready" == worker.round().phase, "it is ready")
            assert told(listed(move)) == TAMPERED
            assert told(listed(move), needs_acceptance=False) >= TAMPERED_NOTES
            assert "hidden" not in str(listed(move)) + str(move.reports)
            logged = len(service.log.read_text())
            run(service, shop, "CREATE TEMPORARY TABLE scratch (); INSERT INTO accounts VALUES (99, 0)", "app")
            assert worker.round().phase == "ready"
            assert "pg_identify_object" not in service.log.read_text()[logged:]
            assert "pg_auth_members a" not in service.log.read_text()[logged:]
            run(service, shop, "CREATE PUBLICATION feed")
            missing = ("publication feed", "missing at the target")
            eventually(lambda: worker.round() and missing in told(listed(move)), "the publication is listed")


TAMPERING = """
DROP MATERIALIZED VIEW totals; DROP CAST (pair AS int); ALTER TABLE audit OWNER TO postgres;
REVOKE ALL ON down FROM app;
GRANT SELECT ON child TO PUBLIC; ALTER FUNCTION first_of SECURITY DEFINER; COMMENT ON SCHEMA extra IS NULL;
ALTER TYPE mood RENAME VALUE 'sad' TO 'blue'; ALTER SEQUENCE down NO CYCLE;
CREATE POLICY everyone ON "Kinds" USING (true);
ALTER USER MAPPING FOR app SERVER nowhere OPTIONS (SET password 'hidden too'); ALTER TABLE orders ALTER at DROP DEFAULT;
ALTER TABLE parent ALTER last SET STATISTICS 9; CREATE SCHEMA tools; CREATE VIEW tools.one AS SELECT 1
"""
TAMPERED = {
    ("materialized view public.totals", "missing at the target"),
    ("cast (public.pair AS integer)", "missing at the target"),
    ("function public.loose()", "missing at the target"),
    ("default value for public.orders.at", "missing at the target"),
    ("table column public.orders.at", "pg_attribute.atthasdef is true at the source, and false at the target"),
    ("table public.audit", "owned by app at the source, and by postgres at the target"),
    ("table column public.typed.b", "the security label is not copied"),
    ("sequence public.down", "app has USAGE only at the source"),
    ("sequence public.down", "pg_sequence.seqcycle is true at the source, and false at the target"),
    ("table public.child", "PUBLIC has SELECT only at the target"),
    ("function public.first_of(public.pair)", "pg_proc.prosecdef is false at the source, and true at the target"),
    ("type public.mood", "pg_enum.enumlabel is sad at the source, and blue at the target"),
    ('policy everyone on public."Kinds"', "only at the target"),
    ("user mapping app on server nowhere", "pg_user_mapping.umoptions differs"),
    ("table column public.child.last", "has another position at the target"),
    ("table column public.child.own", "has another position at the target"),
}
TAMPERED_NOTES = {
    ("schema extra", "the comment differs"),
    ("schema tools", "only at the target"),
    ("table public.typed", "in the tablespace fast only at the source"),
    ("index public.broken", "invalid at the source, and not copied"),
    ("table column public.parent.last", "pg_attribute.attstattarget is null at the source, and 9 at the target"),
}


@pytest.mark.long
def test_a_catalog_that_cannot_be_read_is_reported(service: Server, local: Server, directory: Path) -> None:
    shop = new_shop(service)
    run(service, shop, "CREATE FOREIGN DATA WRAPPER nothing; CREATE SERVER nowhere FOREIGN DATA WRAPPER nothing")
    run(service, shop, "CREATE USER MAPPING FOR app SERVER nowhere OPTIONS (password 'hidden')")
    move = Move.of(local, service, directory, shop, method="dump")
    foreseen = preflight.run(move.transfer()).differences
    what = "not compared, because pg_user_mapping of the source cannot be read"
    assert told(foreseen) == {("user mapping app on server nowhere", what)}
    assert ids(foreseen)[0] in move.reach("blocked", stage="switch")
    move.reach("switched", accepted=ids(foreseen))
    move.reach("done", stage="confirm")


@pytest.mark.long
def test_a_cancelled_import_takes_back_what_it_did_to_roles(directory: Path) -> None:
    everything = """
    SELECT rolname, rolconfig::text FROM pg_roles UNION ALL SELECT roleid::regrole::text, member::regrole::text
    FROM pg_auth_members UNION ALL SELECT parname, paracl::text FROM pg_parameter_acl ORDER BY 1, 2"""
    with managed(17) as service, cluster() as local:
        run(service, "postgres", "CREATE ROLE team ROLE app; GRANT pg_monitor TO app; ALTER ROLE app SET work_mem = 99")
        run(service, "postgres", "GRANT SET ON PARAMETER log_statement TO team")
        run(local, "postgres", "ALTER ROLE app SET work_mem = 77")
        before = run(local, "postgres", everything)
        move = Move.of(local, service, directory, shop := new_shop(service), new_shop(service))
        move.reach("ready")
        assert run(local, shop, "SELECT pg_has_role('team', 'USAGE'), current_setting('work_mem')", "app") == [
            (True, "99kB")
        ]
        move.reach("ready", method="dump")  # drops the copies, and makes new ones
        move.reach("cancelled", stage="end")
        assert run(local, "postgres", everything) == before


@pytest.mark.long
def test_an_import_after_a_return_updates_the_roles_of_the_first(own: Server, directory: Path) -> None:
    run(own, "postgres", "CREATE ROLE ann LOGIN; CREATE ROLE web LOGIN PASSWORD 'old' IN ROLE pg_monitor")
    with cluster() as local:
        move = Move.of(local, own, directory, shop := new_shop(own), way_back=True)
        move.reach("switched", stage="switch")
        run(local, shop, "ALTER ROLE web CREATEDB")
        move.reach("switched")
        assert ("role web", "CREATEDB has changed since the switch") in told(listed(move), needs_acceptance=False)
        assert move.reach("done", stage="back").endswith("source: role web: CREATEDB has changed since the switch")
        run(local, "postgres", f"DROP DATABASE {shop} WITH (FORCE)")
        run(own, shop, f"ALTER ROLE ann NOLOGIN; ALTER ROLE web PASSWORD '{PASSWORD}'; REVOKE pg_monitor FROM web")
        move = Move.of(local, own, directory, shop)
        move.reach("switched", stage="switch")
        move.reach("done", stage="confirm")
        asked = "SELECT rolcanlogin, pg_has_role('pg_monitor', 'MEMBER') FROM pg_roles WHERE rolname = 'ann'"
        assert run(local, shop, asked, "web") == [(False, False)]
        assert not [name for (name,) in run(local, shop, ROLES) if name.startswith("pgherd")]


@pytest.mark.long
def test_a_role_that_changes_while_writes_are_stopped_moves(own: Server, local: Server, directory: Path) -> None:
    run(own, "postgres", "CREATE ROLE leaver LOGIN")
    move = Move.of(local, own, directory, shop := new_shop(own), method="dump")
    move.reach("ready")
    with ThreadPoolExecutor(1) as pool, connect(local, shop) as blocker:
        blocker.execute("SET application_name = pgherd_transfer_test; BEGIN; LOCK TABLE audit IN SHARE MODE")
        outcome = pool.submit(move.reach, "switched", stage="switch")
        eventually(lambda: run(own, shop, "SHOW default_transaction_read_only") == [("on",)], "writes are stopped")
        run(own, "postgres", "ALTER ROLE leaver NOLOGIN")
        blocker.execute("ROLLBACK")
        outcome.result()
    assert run(local, shop, "SELECT rolcanlogin FROM pg_roles WHERE rolname = 'leaver'") == [(False,)]
    move.reach("done", stage="confirm")


@pytest.mark.long
def test_the_own_objects_of_a_cluster_need_no_acceptance(directory: Path) -> None:
    with managed(15) as old, cluster(shared_preload_libraries="pg_stat_statements") as local, managed(18) as new:
        with connect(local) as session:
            conninfo = make_conninfo(session.info.dsn, password=session.info.password)

        def prepare() -> None:
            post_init.run("zalandos", conninfo)

        prepare()
        move = Move.of(local, old, directory, shop := new_shop(old, "CREATE EXTENSION citext"))
        with closing(Worker(move.transfer(), move.reports.append, prepare)) as worker:
            eventually(lambda: worker.round().phase == "ready", "it is ready")
        assert told(listed(move)) == set()
        assert told(listed(move), needs_acceptance=False) >= {
            ("role robot_zmon", "only at the target"),
            ("schema metric_helpers", "only at the target"),
            ("extension pg_stat_statements", "only at the target"),
            ("function pg_switch_wal()", "admin has EXECUTE only at the target"),
        }
        move.reach("switched", stage="switch")
        move.reach("done", stage="confirm")

        move = Move.of(local, new, directory, shop, direction="export")
        move.reach("ready")
        assert told(listed(move)) == set()
        assert "schema metric_helpers" in {name for name, _ in told(listed(move), needs_acceptance=False)}


@pytest.mark.long
def test_an_export_names_the_memberships_that_the_target_refuses(directory: Path) -> None:
    with cluster(timezone="Asia/Tokyo") as local, managed(18) as service:
        shop = new_shop(local)
        run(local, shop, "CREATE ROLE analyst LOGIN IN ROLE pg_read_all_data; CREATE ROLE team ROLE analyst")
        before = run(service, "postgres", ROLES)
        move = Move.of(local, service, directory, shop, direction="export", method="dump")
        foreseen = preflight.run(move.transfer()).differences
        assert told(foreseen) == {("role analyst", "has the membership in pg_read_all_data only at the source")}
        assert "permission denied to grant role" in move.reach("blocked", stage="switch")
        assert ids(listed(move)) == ids(foreseen)
        move.reach("cancelled", stage="end")
        assert run(service, "postgres", ROLES) == before

        move.reach("blocked", stage="switch")
        run(service, "postgres", "GRANT pg_read_all_data TO analyst")
        move.reach("switched")
        assert run(service, shop, "SHOW timezone", "app") == [("Asia/Tokyo",)]


@pytest.mark.long
def test_what_cannot_move_with_the_database_needs_acceptance(local: Server, directory: Path) -> None:
    with managed(17, max_prepared_transactions="5", array_nulls="off", work_mem="9MB") as service:
        shop = new_shop(service)
        run(service, shop, f"ALTER DATABASE {shop} SET default_transaction_read_only = on")
        run(service, "postgres", "ALTER ROLE master SUPERUSER")
        with connect(service) as session:
            session.execute("SET app.tenant = ''")
            session.execute("ALTER SYSTEM SET app.tenant = 'north'")
            session.execute("SELECT pg_reload_conf()")
        move = Move.of(local, service, directory, shop, method="dump")
        move.reach("blocked", stage="switch")
        assert told(listed(move)) == {
            ("setting max_prepared_transactions", "turned on only at the source"),
            ("setting array_nulls", "off at the source only"),
            (f"database {shop}", "has the setting default_transaction_read_only only at the source"),
        }
        assert ("setting work_mem", "other values at the target") in told(listed(move), needs_acceptance=False)
        assert run(local, shop, "SHOW app.tenant") == [("north",)]
        move.reach("cancelled", stage="end")


def test_the_settings_and_roles_of_another_operator_stay_behind(local: Server, directory: Path) -> None:
    """The source has what was observed in a default cluster of CloudNativePG 1.30."""
    own_roles = ["cnpg_metrics_exporter", "cnpg_pooler_pgbouncer", "streaming_replica"]
    with managed(18) as source:
        shop = new_shop(source)
        run(source, "postgres", "; ".join(f"CREATE ROLE {role} LOGIN" for role in own_roles))
        run(source, "postgres", "ALTER ROLE master SUPERUSER; ALTER ROLE streaming_replica REPLICATION")
        ((file,),) = run(source, "postgres", "SHOW config_file")
        with Path(file).open("a") as configuration:
            configuration.write("allow_alter_system = off\ncnpg.config_sha256 = 'ab'\napp.tenant = 'north'\n")
        run(source, "postgres", "SELECT pg_reload_conf()")
        eventually(lambda: run(source, shop, "SHOW allow_alter_system") == [("off",)], "it has reloaded")
        move = Move.of(local, source, directory, shop, method="dump")
        foreseen = preflight.run(move.transfer())
        assert not foreseen.logins.keys() & own_roles
        assert not told(foreseen.differences)
        move.reach("switched", stage="switch")
        move.reach("done", stage="confirm")
    settings = "SELECT current_setting('app.tenant'), current_setting('cnpg.config_sha256', true)"
    assert run(local, shop, settings) == [("north", None)]
    assert not {name for (name,) in run(local, shop, "SELECT usename FROM pg_user")} & {*own_roles}
