"""Whatever would fail in the switch, or on the way back, is fixed or named before the transfer is ready."""

from __future__ import annotations

import os
import pickle
import re
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from pgherd_instance.jobs.transfer.check import preflight, survey
from pgherd_instance.jobs.transfer.differences import store
from tests.pgherd_instance.jobs.transfer.outcomes import accept_differences, accept_refusals, scratch_databases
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
from tests.support.host.addresses import free_port
from tests.support.platform.platforms import eventually
from tests.support.servers.postgresql_server import Server, pinned

pytestmark = pytest.mark.system

METHODS = ["logical", pytest.param("dump", marks=pytest.mark.long)]
TOLERATED = """
CREATE TABLE readings (value int); CREATE TABLE keyed (id int PRIMARY KEY, value int);
CREATE TABLE old_readings () INHERITS (readings); CREATE DOMAIN level AS int; CREATE TABLE levels (it level);
INSERT INTO readings VALUES (-5); INSERT INTO old_readings VALUES (-6); INSERT INTO keyed VALUES (1, -5);
INSERT INTO levels VALUES (-1); ALTER DOMAIN level ADD CONSTRAINT high CHECK (VALUE > 0) NOT VALID;
ALTER TABLE readings ADD CONSTRAINT positive CHECK (value > 0) NOT VALID;
ALTER TABLE keyed ADD CONSTRAINT positive CHECK (value > 0) NOT VALID;
COMMENT ON CONSTRAINT positive ON readings IS '100% {sure}';

CREATE FUNCTION lowest() RETURNS int LANGUAGE sql AS 'SELECT 0';
CREATE TABLE prices (id int PRIMARY KEY, value int CONSTRAINT high CHECK (value > lowest()));
INSERT INTO prices VALUES (1, 1); CREATE OR REPLACE FUNCTION lowest() RETURNS int LANGUAGE sql AS 'SELECT 5';

CREATE EXTENSION unaccent;
CREATE FUNCTION slug(t text) RETURNS text LANGUAGE plpgsql IMMUTABLE AS $$BEGIN RETURN lower(unaccent(t)); END$$;
CREATE TABLE towns (id int PRIMARY KEY, name text, slug text GENERATED ALWAYS AS (slug(name)) STORED);
INSERT INTO towns VALUES (1, 'Köln');

CREATE TABLE codes (code text UNIQUE); CREATE TABLE uses (id int PRIMARY KEY, code text REFERENCES codes (code));
CREATE TABLE strays (id int PRIMARY KEY, code text CONSTRAINT known REFERENCES codes (code));
INSERT INTO codes VALUES ('x'); INSERT INTO uses VALUES (1, 'x');
CREATE MATERIALIZED VIEW coded AS SELECT count(*) FROM codes;
"""
ARRIVED = """
SELECT (SELECT sum(value) FROM readings), (SELECT value FROM keyed), (TABLE levels), (SELECT value FROM prices),
  (SELECT slug FROM towns), (SELECT code FROM strays), (TABLE coded),
  (SELECT max(obj_description(oid, 'pg_constraint')) FROM pg_constraint WHERE conname = 'positive')
"""
UNVALIDATED = "SELECT conrelid::regclass::text, conname FROM pg_constraint WHERE NOT convalidated ORDER BY 1"
OF_SUPERUSER = """
CREATE ROLE {boss} SUPERUSER; SET ROLE {boss};
CREATE MATERIALIZED VIEW turnover AS SELECT sum(balance) FROM accounts; CREATE VIEW rich AS SELECT id FROM accounts;
GRANT SELECT ON turnover, rich TO app, master"""
CHECKING = """
import pickle, sys
from pgherd_instance.jobs.transfer.check import preflight
preflight.run(pickle.load(sys.stdin.buffer))
"""


@pytest.mark.parametrize("method", METHODS)
def test_rows_that_a_restore_rejects_arrive(service: Server, local: Server, directory: Path, method: str) -> None:
    shop = new_shop(service, TOLERATED)
    run(service, shop, "SET session_replication_role = replica; INSERT INTO strays VALUES (1, 'gone')")
    move = Move.of(local, service, directory, shop, method=method)
    blocked = move.reach("blocked")
    assert blocked.startswith(f"{shop}: FK CONSTRAINT strays known in schema public in database {shop}: refused")
    assert 'violates foreign key constraint "known". After the switch it is NOT VALID' in blocked
    accept_refusals(move, blocked)
    move.reach("ready")
    assert [line.partition(":")[0] for line in sorted(accept_differences(move))] == [
        "FK CONSTRAINT strays known in schema public",
        "function public.slug(pg_catalog.text)",
        "table constraint high on public.prices",
    ]
    run(
        service,
        shop,
        "INSERT INTO codes VALUES ('y'); INSERT INTO towns VALUES (2, 'Ulm'); DELETE FROM towns WHERE id = 2",
    )
    move.reach("switched", stage="switch")
    assert run(local, shop, ARRIVED, "app") == [(-11, -5, -1, 1, "koln", "gone", 2, "100% {sure}")]
    more = [("prices", "high"), ("strays", "known")]
    assert run(local, shop, UNVALIDATED) == sorted(run(service, shop, UNVALIDATED) + more)
    assert sum("rehearsing" in report.message for report in move.reports) == 1
    assert scratch_databases(local) == []
    move.reach("done", stage="confirm")


@pytest.mark.long
@pytest.mark.parametrize("method", ["logical", "dump"])
def test_the_views_of_a_superuser_block(service: Server, local: Server, directory: Path, method: str) -> None:
    shop = new_shop(service)
    run(service, shop, OF_SUPERUSER.format(boss=(boss := f"boss_{method}")))
    move = Move.of(local, service, directory, shop, method=method)
    blocked = move.reach("blocked")
    assert "the refresh of MATERIALIZED VIEW public.turnover" in blocked
    assert "permission denied for table accounts" in blocked
    assert f'GRANT that privilege to its owner "{boss}"' in blocked
    assert "the query of VIEW public.rich" in blocked
    listed = store.read(move.transfer())
    assert listed
    assert set(re.findall(r"--accept (\w+)", blocked)) <= {one.id for one in listed.differences}
    run(service, shop, f"GRANT SELECT ON accounts TO {boss}")
    move.reach("ready")
    accept_differences(move)
    move.reach("switched", stage="switch")
    assert run(local, shop, "SELECT (TABLE turnover), count(*) FROM rich", "app") == [(0, 50)]
    move.reach("done", stage="confirm")


@pytest.mark.long
def test_a_rehearsal_makes_no_client_wait(service: Server, local: Server, directory: Path) -> None:
    """It gives up a table that has a writer, and needs no lock that conflicts with a reader."""
    shop = new_shop(service, "CREATE SCHEMA busy CREATE TABLE log (n int); CREATE SCHEMA read CREATE TABLE log (n int)")
    move = Move.of(local, service, directory, shop, method="dump")
    with connect(service, shop, "app") as writer, Shop(shop, service) as client, writer.transaction():
        writer.execute("INSERT INTO busy.log VALUES (1); TABLE read.log")
        untried = move.reach("ready").partition("the fence could not be tried on ")[2]
        assert "busy.log" in untried
        assert "read.log" not in untried
        client.progress()
    assert client.acknowledged == set(range(len(client.acknowledged)))
    assert run(service, shop, "SELECT tgname FROM pg_trigger WHERE tgname ~ '^pgherd'") == []
    assert "read-only" not in traces(service, shop)
    move.reach("cancelled", stage="end")


@pytest.mark.long
def test_a_fence_that_the_source_refuses_blocks(service: Server, local: Server, directory: Path) -> None:
    shop = new_shop(service, "REVOKE TRIGGER ON audit FROM app")
    move = Move.of(local, service, directory, shop, method="dump")
    blocked = move.reach("blocked")
    assert "cannot stop the writes to public.audit" in blocked
    assert "permission denied for table audit. To fix: " in blocked
    run(service, shop, "GRANT TRIGGER ON audit TO app")
    move.reach("ready")
    move.reach("cancelled", stage="end")


@pytest.mark.long
def test_a_login_and_a_way_back_that_would_fail_block(service: Server, local: Server, directory: Path) -> None:
    shop = new_shop(service)
    move = Move.of(local, service, directory, shop, way_back=True)
    address = move.request.address
    blocked = move.reach("blocked", address=f"{local.host}:{free_port(local.host)}")
    assert "for the way back: " in blocked
    assert "correct --address" in blocked
    assert run(local, shop, "SELECT pubname FROM pg_publication UNION SELECT slot_name FROM pg_replication_slots") == []

    # Only a superuser can connect without the privilege.
    run(service, "postgres", f"CREATE ROLE guest LOGIN SUPERUSER PASSWORD '{PASSWORD}'")
    run(service, "postgres", f"REVOKE CONNECT ON DATABASE {shop} FROM PUBLIC")
    blocked = move.reach("blocked", address=address, logins=[("db", "guest", PASSWORD, shop)])
    assert "this cluster refuses the login in Secret db: permission denied for database" in blocked
    move.reach("cancelled", stage="end")
    run(service, "postgres", "DROP ROLE guest")


@pytest.mark.long
def test_an_export_to_a_newer_version_returns(directory: Path) -> None:
    """Only pinned builds have a newer pg_dump beside them, as in an image."""
    pinned(17)
    with cluster(15, pinned(15) / "bin") as local, managed(17) as service:
        shop = new_shop(
            local, "CREATE TABLE old (n int); INSERT INTO old VALUES (-1); ALTER TABLE old ADD CHECK (n > 0) NOT VALID"
        )
        move = Move.of(local, service, directory, shop, direction="export", way_back=True)
        move.reach("ready")
        run(local, shop, "ALTER TABLE accounts ADD remark text", "app")
        move.reach("ready")
        accept_differences(move)
        assert "follows it" in move.reach("switched", stage="switch")
        run(service, shop, "INSERT INTO accounts VALUES (99, 1); INSERT INTO old VALUES (3)", "app")
        move.reach("done", stage="back")
        assert run(local, shop, "SELECT sum(balance), (SELECT sum(n) FROM old) FROM accounts") == [(1, 2)]
        assert run(local, shop, UNVALIDATED) == [("old", "old_n_check")]


def test_the_check_tries_the_definitions(service: Server, local: Server, directory: Path) -> None:
    """The column was removed in PostgreSQL 18. The role of the policy does not exist at the target yet."""
    shop = new_shop(service, "CREATE VIEW syncs AS SELECT wal_sync FROM pg_stat_wal; CREATE VIEW more AS TABLE syncs")
    run(service, shop, "CREATE ROLE clerk; CREATE POLICY own ON accounts TO clerk USING (true)")
    move = Move.of(local, service, directory, shop)
    result = preflight.run(move.transfer())
    (obstacle,) = result.obstacles
    assert obstacle.startswith("VIEW more in schema public, VIEW syncs in schema public in database")
    assert 'column "wal_sync" does not exist' in obstacle
    assert any(note.endswith("were tried in a scratch database; the worker tries the other 1") for note in result.notes)
    assert scratch_databases(local) == []
    assert run(local, "postgres", "SELECT 1 FROM pg_roles WHERE rolname = 'clerk'") == []
    accept_refusals(move, obstacle)
    assert preflight.run(move.transfer()).obstacles == []
    assert any("the definitions could not be tried" in note for note in survey.run(move.request).result.notes)


@pytest.mark.long
@pytest.mark.parametrize("with_the_pod", [False, True])
def test_a_killed_check_leaves_no_database(service: Server, local: Server, directory: Path, with_the_pod: bool) -> None:
    shop = new_shop(service, "".join(f"CREATE TABLE t{number} (id serial PRIMARY KEY);" for number in range(150)))
    move = Move.of(local, service, directory, shop)
    with subprocess.Popen([sys.executable, "-c", CHECKING], stdin=subprocess.PIPE, start_new_session=True) as checking:
        assert checking.stdin is not None
        pickle.dump(move.transfer(), checking.stdin)
        checking.stdin.close()
        (name,) = eventually(lambda: scratch_databases(local), "the check has a scratch database")
        if with_the_pod:
            run(
                local,
                "postgres",
                f"SELECT pg_terminate_backend(pid, 9000) FROM pg_stat_activity WHERE application_name = '{name}'",
            )
        os.killpg(checking.pid, signal.SIGKILL)
    if with_the_pod:
        assert scratch_databases(local) == [name]
        move.reach("cancelled", stage="end")
    eventually(lambda: not scratch_databases(local), "the scratch database is dropped")
