"""An import from a server without a superuser loses no row and doubles none."""

from __future__ import annotations

import os
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

import psycopg
import pytest

from localkube.node.packages import MAJORS
from pgherd_instance.jobs.backup import integrity
from pgherd_instance.jobs.transfer.check import preflight
from pgherd_instance.jobs.transfer.ending import cleanup
from pgherd_instance.jobs.transfer.main import compared
from pgherd_instance.jobs.transfer.schema import definitions, restore
from pgherd_instance.jobs.transfer.servers import fence
from pgjobs.guests import GUESTS
from tests.pgherd_instance.jobs.transfer.servers import (
    PASSWORD,
    Move,
    Shop,
    cluster,
    connect,
    managed,
    new_shop,
    run,
    traces,
)
from tests.support.platform.platforms import eventually
from tests.support.servers.postgresql_server import SUPERUSER_PASSWORD, Server, binaries

pytestmark = pytest.mark.system

READER = "CREATE ROLE reader LOGIN CONNECTION LIMIT 3 PASSWORD 'x'"
EVERYTHING = """
CREATE SCHEMA "Odd %s {x}"; CREATE TABLE "Odd %s {x}"."100% {odd}" ("a%s" int PRIMARY KEY, "b{}" text);
INSERT INTO "Odd %s {x}"."100% {odd}" VALUES (1, 'é');
CREATE UNLOGGED TABLE sessions (id int PRIMARY KEY); INSERT INTO sessions VALUES (7);
CREATE TABLE alike (n int); ALTER TABLE alike REPLICA IDENTITY FULL; INSERT INTO alike VALUES (1), (1);
CREATE TABLE codes (code text NOT NULL UNIQUE); INSERT INTO codes VALUES ('x');
CREATE TABLE uses (id int PRIMARY KEY, code text REFERENCES codes (code)); INSERT INTO uses VALUES (1, 'x');
CREATE TABLE events (day int NOT NULL) PARTITION BY RANGE (day);
CREATE TABLE events_1 PARTITION OF events (PRIMARY KEY (day)) FOR VALUES FROM (0) TO (10);
INSERT INTO events VALUES (1);
CREATE MATERIALIZED VIEW total AS SELECT count(*) FROM accounts;
CREATE SCHEMA user_management; CREATE TABLE user_management.people (id int PRIMARY KEY);
INSERT INTO user_management.people VALUES (5);
SELECT lo_from_bytea(4711, 'large');
GRANT SELECT ON accounts TO reader, cloudsqlsuperuser;
"""
CONTENT = """
SELECT (SELECT "b{}" FROM "Odd %s {x}"."100% {odd}"), (SELECT id FROM sessions), (SELECT count(*) FROM alike),
  (SELECT code FROM uses JOIN codes USING (code)), (SELECT day FROM events), (SELECT count FROM total), lo_get(4711),
  (SELECT count(*) FROM pg_constraint WHERE contype = 'f'), has_table_privilege('reader', 'accounts', 'SELECT'),
  current_setting('search_path'), (TABLE user_management.people)
"""


@pytest.fixture(scope="module", autouse=True)
def reader(service: Server) -> None:
    run(service, "postgres", READER, "master")


@pytest.mark.parametrize("method", ["logical", pytest.param("dump", marks=pytest.mark.long)])
def test_everything_arrives_while_clients_write(service: Server, local: Server, directory: Path, method: str) -> None:
    import_everything(service, local, directory, method)


@pytest.mark.long
@pytest.mark.parametrize("major", range(10, 20))
def test_each_version_is_a_source(directory: Path, major: int) -> None:
    if major < min(MAJORS) and not os.environ.get(f"POSTGRESQL_{major}"):
        pytest.skip(f"set POSTGRESQL_{major} to an installation of that version")
    with managed(major) as service, cluster(max(major, 18)) as local:
        run(service, "postgres", READER, "master")
        import_everything(service, local, directory, "logical")


def import_everything(service: Server, local: Server, directory: Path, method: str) -> None:
    shop = new_shop(service, EVERYTHING)
    run(service, shop, f'ALTER DATABASE {shop} SET search_path = public, "Odd %s {{x}}"')
    move = Move.of(local, service, directory, shop, method=method)
    with Shop(shop, service, local) as client:
        client.progress()
        move.reach("ready")
        run(service, shop, "UPDATE audit SET detail = '[]' WHERE number = 0; DELETE FROM codes WHERE code = ''", "app")
        assert "takes the writes" in move.reach("switched", stage="switch")
        client.progress()
    client.assert_complete(local)
    assert run(local, shop, CONTENT, "app") == [("é", 7, 2, "x", 1, 50, b"large", 2, True, 'public, "Odd %s {x}"', 5)]
    assert run(local, shop, "SELECT rolconnlimit, rolcanlogin FROM pg_roles WHERE rolname = 'reader'") == [(3, True)]
    assert run(local, shop, "SELECT rolsuper, rolcanlogin FROM pg_roles WHERE rolname = 'cloudsqladmin'") == [
        (False, False)
    ]

    move.reach("done", stage="confirm")
    assert traces(local, shop) == []
    assert traces(service, shop) == [move.request.name, "read-only"]
    with pytest.raises(psycopg.errors.ReadOnlySqlTransaction, match="has moved it"):
        run(service, shop, "BEGIN READ WRITE; INSERT INTO events VALUES (2)", "app")
    assert "s3cret" not in local.log.read_text().replace(f"app LOGIN PASSWORD '{PASSWORD}'", "") + str(move.reports)


def test_timeouts_of_a_database_end_no_session(service, local, directory):
    shop = new_shop(service)
    timeouts = "SELECT name, setting FROM pg_settings WHERE name ~ '^(idle_.*session|transaction)_timeout$'"
    for name, _ in run(service, shop, timeouts):
        run(service, "postgres", f"ALTER DATABASE {shop} SET {name} = '1h'")
    with Move.of(local, service, directory, shop).transfer().remote.connect(shop) as session:
        assert {setting for _, setting in session.execute(timeouts)} == {"0"}


def test_the_check_names_each_obstacle_with_its_fix(service: Server, local: Server, directory: Path) -> None:
    shop = new_shop(service, "ALTER TABLE orders ENABLE ALWAYS TRIGGER note")
    run(service, shop, "CREATE ROLE stranger LOGIN; CREATE TABLE theirs (); ALTER TABLE theirs OWNER TO stranger")
    run(service, "postgres", "CREATE ROLE admin LOGIN")
    run(local, "postgres", f"CREATE DATABASE {shop}")
    run(local, shop, "CREATE TABLE mine (); CREATE ROLE admin")
    result = preflight.run(Move.of(local, service, directory, shop).transfer())
    assert result.obstacles == [
        "master lacks the rights of stranger, the owner of the table public.theirs. To fix: GRANT stranger TO master",
        f"the trigger note of public.orders would fire for copied rows, too. To fix: in database {shop}: "
        'ALTER TABLE "public"."orders" ENABLE TRIGGER "note"',
        f"database {shop} of this cluster is not empty: it has public.mine. To fix: drop that database, or choose "
        f"another name: --database {shop}=NAME",
    ]
    assert any("public.audit (8.0 KiB) is copied during the switch" in note for note in result.notes)
    assert "stranger" in result.logins
    assert any(str(one).startswith("role admin: has LOGIN only at the source. Its") for one in result.differences)
    assert traces(service, shop) == []

    wrong = Move.of(local, service, directory, shop).transfer(url=f"postgresql://master:typo@127.0.0.1:{service.port}")
    (obstacle,) = preflight.run(wrong).obstacles
    assert "password authentication failed" in obstacle
    assert "typo" not in obstacle


@pytest.mark.long
@pytest.mark.parametrize(
    ("role", "fixes"),
    [
        ("rds_superuser", ("rds.logical_replication to 1", 'GRANT rds_replication TO "master"')),
        ("cloudsqlsuperuser", ("cloudsql.logical_decoding to on", 'ALTER ROLE "master" REPLICATION')),
        ("azure_pg_admin", ("server parameter wal_level to logical", 'ALTER ROLE "master" REPLICATION')),
        ("heroku_admin", ("--method dump", "--method dump")),
    ],
)
def test_fixes_are_worded_for_the_service(local: Server, directory: Path, role: str, fixes: tuple[str, str]) -> None:
    with managed(14, wal_level="replica") as service:
        run(service, "postgres", "ALTER ROLE master NOREPLICATION; ALTER ROLE cloudsqlsuperuser RENAME TO it")
        run(service, "postgres", f"ALTER ROLE it RENAME TO {role}")
        move = Move.of(local, service, directory, new_shop(service))
        obstacles = preflight.run(move.transfer()).obstacles
        assert [fix in obstacle for fix, obstacle in zip(fixes, obstacles, strict=True)] == [True, True]
        assert preflight.run(move.transfer(method="dump")).obstacles == []


@pytest.mark.long
def test_a_difference_is_reported_and_repaired(
    service: Server, local: Server, directory: Path, caplog: pytest.LogCaptureFixture
) -> None:
    shop = new_shop(service, "CREATE TABLE still (id int PRIMARY KEY); INSERT INTO still VALUES (1), (250000)")
    move = Move.of(local, service, directory, shop)
    with Shop(shop, service) as client:
        move.reach("ready")
        run(
            local, shop, "BEGIN READ WRITE; SET session_replication_role = replica; DELETE FROM still WHERE id > 1; END"
        )
        client.progress()
        assert {row.table: row.difference for row in compared(move.transfer()) if row.difference} == {
            "public.still": "2 rows at the source, 1 at the target; the checksums differ for id 200000 to 299999"
        }
        move.reach("ready")
    assert run(local, shop, "SELECT count(*) FROM still") == [(2,)]
    assert "public.still differs: 2 rows at the source, 1 at the target" in caplog.text
    assert "299999" not in f"{caplog.text}{move.reports}"
    move.reach("cancelled", stage="end")


@pytest.mark.long
def test_a_writer_that_cannot_be_ended_refuses_the_switch(service: Server, local: Server, directory: Path) -> None:
    shop = new_shop(service)
    move = Move.of(local, service, directory, shop)
    with connect(service, shop) as superuser:
        move.reach("ready")
        # The triggers exist from an earlier attempt, so the writer meets the fence itself.
        for link in move.transfer().links():
            fence.install(link.source)
            link.close()
        with superuser.transaction():
            superuser.execute("INSERT INTO audit VALUES (-1)")
            assert "keeps writing" in move.reach("refused", stage="switch")
    run(service, shop, "INSERT INTO audit VALUES (-2)", "app")
    with pytest.raises(psycopg.errors.ReadOnlySqlTransaction):
        run(local, shop, "BEGIN READ WRITE; INSERT INTO audit VALUES (-3)", "app")
    move.reach("switched")
    assert run(local, shop, "SELECT number FROM audit ORDER BY 1") == [(-2,), (-1,)]
    move.reach("done", stage="end")


def test_a_table_refuses_writes_as_soon_as_the_target_has_it(service: Server, local: Server, directory: Path) -> None:
    shop = new_shop(service)
    move = Move.of(local, service, directory, shop, method="dump")
    move.reach("ready")
    run(service, shop, 'CREATE TABLE "new %s" (id int)', "app")
    (link,) = move.transfer().links()
    with closing(link):
        missing = restore.wanted(definitions.dump(link.source), link.target)
        restore.create(link, [entry for entry in missing if entry.early])
    with pytest.raises(psycopg.errors.ReadOnlySqlTransaction):
        run(local, shop, 'BEGIN READ WRITE; INSERT INTO "new %s" VALUES (1)', "app")
    move.reach("cancelled", stage="end")


@pytest.mark.long
def test_two_databases_cannot_share_a_target(service: Server, local: Server, directory: Path) -> None:
    move = Move.of(local, service, directory, f"{new_shop(service)}=one", f"{new_shop(service)}=one", method="dump")
    assert "the database one is named twice" in move.reach("blocked", stage="switch")


@pytest.mark.long
@pytest.mark.parametrize("encryption", ["md5", "scram-sha-256"])
def test_a_visible_password_is_kept(local: Server, directory: Path, encryption: str) -> None:
    role = f"user_{encryption[:3]}"
    with managed(14) as service:
        run(service, "postgres", "ALTER ROLE master SUPERUSER")
        create = f"SET password_encryption = '{encryption}'; CREATE ROLE {role} LOGIN PASSWORD '{PASSWORD}'"
        run(service, "postgres", create)
        move = Move.of(local, service, directory, shop := new_shop(service))
        assert role not in preflight.run(move.transfer()).logins
        move.reach("switched", stage="switch")
        move.reach("done", stage="confirm")
    assert run(local, shop, "SELECT current_user", role) == [(role,)]


@pytest.mark.long
def test_a_hidden_password_comes_from_the_application(service: Server, local: Server, directory: Path) -> None:
    run(service, "postgres", f"CREATE ROLE web LOGIN PASSWORD '{PASSWORD}'", "master")
    move = Move.of(local, service, directory, shop := new_shop(service))
    (obstacle,) = preflight.run(move.transfer(logins=[("db", "web", "guessed", "")])).obstacles
    assert "refuses the login in Secret db: password authentication failed" in obstacle
    assert "web" not in preflight.run(move.transfer(logins=[("db", "web", PASSWORD, shop)])).logins
    move.reach("ready")
    run(local, "postgres", f"REVOKE CONNECT ON DATABASE {shop} FROM PUBLIC")
    assert "this cluster refuses the login in Secret db" in move.reach("refused", stage="switch")
    run(local, "postgres", f"GRANT CONNECT ON DATABASE {shop} TO PUBLIC")
    move.reach("switched")
    assert move.reports[-1].moved == {shop: shop}
    assert run(local, shop, "SELECT current_user", "web") == [("web",)]
    move.reach("done", stage="confirm")


@pytest.mark.long
def test_a_target_that_the_operator_has_closed_admits_the_clients_of_an_open_source(
    service: Server, local: Server, directory: Path
) -> None:
    shop = new_shop(service)
    run(local, "postgres", f"CREATE DATABASE {shop}")
    run(local, "postgres", f"REVOKE CONNECT ON DATABASE {shop} FROM PUBLIC")
    run(local, "postgres", f"ALTER DATABASE {shop} SET {GUESTS} = '[]'")
    move = Move.of(local, service, directory, shop)
    move.reach("ready")
    move.reach("switched", stage="switch")
    assert run(local, shop, f"SELECT has_database_privilege('public', '{shop}', 'CONNECT')") == [(True,)]
    move.reach("done", stage="confirm")


@pytest.mark.long
def test_an_abandoned_import_leaves_nothing_at_the_source(service: Server, directory: Path) -> None:
    running, stopped = new_shop(service), new_shop(service)
    with cluster() as local:
        moves = [Move.of(local, service, directory, shop) for shop in (running, stopped)]
        for move in moves:
            move.reach("ready")
        cleanup.abandon(moves[0].transfer())
    cleanup.abandon(moves[1].transfer())
    assert traces(service, running) == []
    assert traces(service, stopped) == [moves[1].request.name]  # the schema, because the decision is unknown


@pytest.mark.long
def test_a_restore_test_accepts_the_read_only_target(
    service: Server, directory: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with cluster() as local:
        move = Move.of(local, service, directory, new_shop(service))
        move.reach("ready")
        with monkeypatch.context() as variables:
            variables.setenv("PGPORT", str(local.port))
            variables.setenv("PGPASSWORD", SUPERUSER_PASSWORD.reveal())
            assert integrity.examine(binaries(local.major) / "bin", local.host, "postgres").rows
        move.reach("cancelled", stage="end")


@pytest.mark.long
def test_a_fence_that_was_opened_in_between_refuses_the_switch(service: Server, local: Server, directory: Path) -> None:
    """The worker of a previous primary opens the source when its own switch fails."""
    move = Move.of(local, service, directory, shop := new_shop(service), method="dump")
    move.reach("ready")
    (link,) = move.transfer().links()
    blocking = "SET application_name = pgherd_transfer_test; BEGIN; LOCK TABLE audit IN SHARE MODE"
    with ThreadPoolExecutor(1) as pool, closing(link), connect(local, shop) as blocker:
        blocker.execute(blocking)
        outcome = pool.submit(move.reach, "refused", stage="switch")
        eventually(lambda: run(local, shop, "SELECT 1 FROM pg_locks WHERE NOT granted"), "the copy waits")
        fence.open_(link.source)
        run(service, shop, "INSERT INTO accounts VALUES (99, 0)", "app")
        blocker.execute("ROLLBACK")
        assert "was opened for writes in between" in outcome.result()
    move.reach("switched")
    assert run(local, shop, "SELECT count(*) FROM accounts") == [(51,)]
    move.reach("done", stage="confirm")


@pytest.mark.long
def test_a_name_with_a_hyphen(service: Server, local: Server, directory: Path) -> None:
    run(service, "postgres", f'ALTER DATABASE {new_shop(service)} RENAME TO "my-shop"')
    move = Move.of(local, service, directory, "my-shop")
    move.reach("ready")
    run(service, "my-shop", "INSERT INTO accounts VALUES (99, 1)", "app")
    move.reach("switched", stage="switch")
    move.reach("done", stage="confirm")
    assert run(local, "my-shop", "SELECT sum(balance) FROM accounts") == [(1,)]
