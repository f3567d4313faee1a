"""An import from a server without a superuser loses no row and doubles none."""

from __future__ import annotations

from pathlib import Path

import psycopg
import pytest

from pgherd_instance.transfer import check, fence
from pgherd_instance.transfer.guard import Guard
from pgherd_instance.transfer.main import compared
from platforms import eventually
from postgresql_server import Server
from transfer.servers import PASSWORD, Move, Shop, connect, managed, new_shop, run, traces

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
SELECT lo_from_bytea(4711, 'large');
GRANT SELECT ON accounts TO reader, cloudsqlsuperuser;
"""
CONTENT = """
SELECT (SELECT "b{}" FROM "Odd %s {x}"."100% {odd}"), (SELECT id FROM sessions), (SELECT count(*) FROM alike),
  (SELECT code FROM uses JOIN codes USING (code)), (SELECT day FROM events), (SELECT count FROM total), lo_get(4711),
  (SELECT count(*) FROM pg_constraint WHERE contype = 'f'), has_table_privilege('reader', 'accounts', 'SELECT'),
  current_setting('search_path')
"""


@pytest.fixture(scope="module", autouse=True)
def reader(service: Server) -> None:
    run(service, "postgres", "CREATE ROLE reader LOGIN CONNECTION LIMIT 3 PASSWORD 'x'", "master")


@pytest.mark.parametrize("method", ["logical", pytest.param("dump", marks=pytest.mark.long)])
def test_everything_arrives_while_clients_write(service: Server, local: Server, directory: Path, method: str) -> None:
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
    assert run(local, shop, CONTENT, "app") == [("é", 7, 2, "x", 1, 50, b"large", 2, True, 'public, "Odd %s {x}"')]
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


def test_the_check_names_each_obstacle_with_its_fix(service: Server, local: Server, directory: Path) -> None:
    shop = new_shop(service, "ALTER TABLE orders ENABLE ALWAYS TRIGGER note")
    run(service, shop, "CREATE ROLE stranger LOGIN; CREATE TABLE theirs (); ALTER TABLE theirs OWNER TO stranger")
    run(local, "postgres", f"CREATE DATABASE {shop}")
    run(local, shop, "CREATE TABLE mine ()")
    findings = check.run(Move.of(local, service, directory, shop).transfer())
    assert findings.obstacles == [
        "master lacks the rights of stranger, the owner of the table public.theirs. To fix: GRANT stranger TO master",
        f"database {shop} of this cluster is not empty: it has public.mine. To fix: drop that database, or choose "
        f"another name: --database {shop}=NAME",
        f"the trigger note of public.orders would fire for copied rows, too. To fix: in database {shop}: "
        'ALTER TABLE "public"."orders" ENABLE TRIGGER "note"',
    ]
    assert any("public.audit (8.0 KiB) is copied during the switch" in note for note in findings.notes)
    assert "stranger" in findings.logins
    assert traces(service, shop) == []

    wrong = Move.of(local, service, directory, shop).transfer(url=f"postgresql://master:typo@127.0.0.1:{service.port}")
    (obstacle,) = check.run(wrong).obstacles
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
        obstacles = check.run(move.transfer()).obstacles
        assert [fix in obstacle for fix, obstacle in zip(fixes, obstacles, strict=True)] == [True, True]
        assert check.run(move.transfer(method="dump")).obstacles == []


@pytest.mark.long
def test_new_objects_are_added_and_other_changes_start_again(service: Server, local: Server, directory: Path) -> None:
    parts = "CREATE TABLE parts (n int) PARTITION BY LIST (n);"
    parts += "ALTER TABLE parts ADD PRIMARY KEY (n); CREATE INDEX ON parts (n DESC)" if service.major > 10 else ""
    shop, other = new_shop(service, parts), new_shop(service)
    move = Move.of(local, service, directory, shop, f"{other}=renamed_{other}")
    identity = f"SELECT oid FROM pg_database WHERE datname = '{shop}'"
    with Shop(shop, service, local) as client:
        move.reach("ready")
        first = run(local, "postgres", identity)
        run(
            service,
            shop,
            "CREATE TABLE parts_1 PARTITION OF parts FOR VALUES IN (1); INSERT INTO parts VALUES (1)",
            "app",
        )
        run(service, shop, "CREATE TABLE later (n int PRIMARY KEY); INSERT INTO later VALUES (1)", "app")
        move.reach("ready")
        assert run(local, shop, "TABLE later") == [(1,)]
        assert run(local, "postgres", identity) == first

        run(service, shop, "ALTER TABLE later DROP CONSTRAINT later_pkey, ADD m int DEFAULT 2", "app")
        move.reach("ready")
        assert any(
            "started again, because TABLE later in schema public has changed" in one.message for one in move.reports
        )
        run(service, shop, "UPDATE later SET n = 3", "app")
        run(service, other, "TRUNCATE orders, accounts; INSERT INTO accounts VALUES (99, 0)", "app")
        move.reach("switched", stage="switch")
        client.progress()
    client.assert_complete(local)
    assert run(local, shop, "SELECT * FROM later, parts") == [(3, 2, 1)]
    assert run(local, f"renamed_{other}", "SELECT id FROM accounts") == [(99,)]
    move.reach("done", stage="confirm")


@pytest.mark.long
def test_a_difference_is_reported_and_repaired(service: Server, local: Server, directory: Path) -> None:
    shop = new_shop(service, "CREATE TABLE still (id int PRIMARY KEY); INSERT INTO still VALUES (1), (250000)")
    move = Move.of(local, service, directory, shop)
    with Shop(shop, service) as client:
        move.reach("ready")
        run(
            local, shop, "BEGIN READ WRITE; SET session_replication_role = replica; DELETE FROM still WHERE id > 1; END"
        )
        client.progress()
        assert {row["table"]: row["difference"] for row in compared(move.transfer()) if row["difference"]} == {
            "public.still": "2 rows at the source, 1 at the target; the checksums differ for id 200000 to 299999"
        }
        move.reach("ready")
    assert run(local, shop, "SELECT count(*) FROM still") == [(2,)]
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


@pytest.mark.long
def test_the_wal_limit_frees_the_source_and_a_cancel_leaves_nothing(
    service: Server, local: Server, directory: Path
) -> None:
    shop = new_shop(service)
    move = Move.of(local, service, directory, shop)
    move.reach("ready")
    with connect(local, shop) as blocker, blocker.transaction():
        blocker.execute("LOCK TABLE accounts")
        run(service, shop, "INSERT INTO accounts SELECT n, 0 FROM generate_series(100, 30000) n", "app")
        guard = Guard(2**20)
        guard.watch([link.source for link in move.transfer().links()])
        eventually(lambda: not run(service, shop, "TABLE pg_replication_slots"), "the slot is dropped")
        guard.stop()
    assert "raise --max-retained-wal" in move.reach("paused", max_retained_wal=2**20)
    move.reach("ready", max_retained_wal=2**30)
    assert run(local, shop, "SELECT count(*) FROM accounts") == [(29951,)]

    move.reach("cancelled", stage="end")
    assert traces(service, shop) == []
    assert run(local, "postgres", f"SELECT 1 FROM pg_database WHERE datname = '{shop}'") == []
