"""An error that repeats blocks the transfer with PostgreSQL's message, the object and the fix. A fix resumes it."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from pgherd_instance.jobs.transfer.follow import follower
from pgherd_instance.jobs.transfer.rows import direct
from pgherd_instance.jobs.transfer.servers import failures, tables
from pgherd_instance.jobs.transfer.worker.loop import Worker
from pgherd_instance.system.errors import InstanceError
from tests.pgherd_instance.jobs.transfer.outcomes import accept_differences
from tests.pgherd_instance.jobs.transfer.servers import Move, cluster, new_shop, run
from tests.support.host.addresses import free_port
from tests.support.servers.postgresql_server import Server

pytestmark = pytest.mark.long

PICKY = """
CREATE FUNCTION picky(n int) RETURNS int LANGUAGE plpgsql IMMUTABLE AS
  $$BEGIN IF n = 13 AND current_setting('server_version_num')::int >= 180000 THEN RAISE 'not %', n; END IF;
  RETURN n; END$$;
CREATE TABLE numbers (n int PRIMARY KEY, g int GENERATED ALWAYS AS (picky(n)) STORED);
"""
"""The source is older than 18, so only the target refuses the number."""
REFUSED = (
    "the rows of public.numbers cannot arrive in database {} of this cluster: "
    "SQLSTATE P0001 [withheld], in the function public.picky"
)
SLUGS = """
CREATE FUNCTION inner_slug(t text) RETURNS text LANGUAGE sql IMMUTABLE RETURN lower(t);
CREATE FUNCTION slug(t text) RETURNS text LANGUAGE plpgsql IMMUTABLE AS $$BEGIN RETURN inner_slug(t); END$$;
CREATE TABLE towns (name text PRIMARY KEY, slug text GENERATED ALWAYS AS (slug(name)) STORED);
"""


@pytest.fixture(scope="module")
def local() -> Iterator[Server]:
    """It logs as a pod does."""
    with cluster(logging_collector="on", log_destination="csvlog", log_statement="none") as server:
        yield server


def test_a_table_that_cannot_be_copied(service: Server, local: Server, directory: Path) -> None:
    shop = new_shop(service, PICKY + "INSERT INTO numbers VALUES (1), (13)")
    move = Move.of(local, service, directory, shop)
    blocked = move.reach("blocked")
    assert REFUSED.format(shop) in blocked
    assert blocked.endswith("or pass --exclude-table public.numbers")
    run(service, shop, "DELETE FROM numbers WHERE n = 13")
    assert move.until("ready to switch")
    assert run(local, shop, "SELECT n FROM numbers") == [(1,)]
    move.reach("cancelled", stage="end")


@pytest.fixture
def impatient(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(follower, "STUCK_AFTER", follower.TRIES)


@pytest.mark.usefixtures("impatient")
def test_a_change_that_needs_a_search_path(service: Server, local: Server, directory: Path) -> None:
    shop = new_shop(service, SLUGS)
    move = Move.of(local, service, directory, shop)
    move.reach("ready")
    run(service, shop, "INSERT INTO towns VALUES ('Ulm')", "app")
    move.reach("ready")
    assert run(local, shop, "SELECT slug FROM towns") == [("ulm",)]
    assert [line.partition(":")[0] for line in accept_differences(move)] == ["function public.slug(pg_catalog.text)"]
    blocked = move.reach("blocked", way_back=True)
    assert "for the way back: replication cannot call public.slug" in blocked
    assert "ALTER FUNCTION public.slug(pg_catalog.text) SET search_path = 'app', 'public'" in blocked
    move.reach("cancelled", stage="end")


@pytest.mark.usefixtures("impatient")
def test_a_change_that_cannot_be_applied(service: Server, local: Server, directory: Path) -> None:
    shop = new_shop(service, PICKY)
    move = Move.of(local, service, directory, shop)
    move.reach("ready")
    run(service, shop, "INSERT INTO numbers VALUES (13); INSERT INTO accounts VALUES (99, 0)", "app")
    assert REFUSED.format(shop) in move.reach("blocked")
    assert run(local, shop, "SELECT count(*) FROM accounts") == [(51,)]
    move.reach("ready", exclude_tables=("public.numbers",))
    move.reach("cancelled", stage="end")


def test_a_domain_over_json_without_a_key_is_copied_in_the_switch(
    service: Server, local: Server, directory: Path
) -> None:
    inbox = "CREATE TABLE inbox (k int, doc payload); ALTER TABLE inbox REPLICA IDENTITY FULL"
    shop = new_shop(service, f"CREATE DOMAIN payload AS json; {inbox}; INSERT INTO inbox VALUES (1, '{{}}')")
    move = Move.of(local, service, directory, shop)
    move.reach("ready")
    run(service, shop, "UPDATE inbox SET k = 2", "app")
    accept_differences(move)
    move.reach("switched", stage="switch")
    assert run(local, shop, "SELECT k FROM inbox") == [(2,)]
    move.reach("done", stage="confirm")


def test_any_step_that_keeps_failing(service: Server, local: Server, directory: Path) -> None:
    """The check does not foresee that the owner of the database has given up a privilege."""
    shop = new_shop(service)
    run(service, shop, f"REVOKE CREATE ON DATABASE {shop} FROM app")
    move = Move.of(local, service, directory, shop)
    blocked = move.reach("blocked")
    assert (
        f"database {shop} of 127.0.0.1:{service.port}: permission denied for database {shop}. To fix: grant" in blocked
    )
    run(service, shop, f"GRANT CREATE ON DATABASE {shop} TO app")
    move.reach("ready")
    move.reach("cancelled", stage="end")


def test_an_unreachable_server_blocks_only_after_a_while(service: Server, local: Server, directory: Path) -> None:
    move = Move.of(local, service, directory, "shop")
    transfer = move.transfer(url=move.request.url.replace(str(service.port), str(free_port(service.host))))
    with contextlib.closing(Worker(transfer, move.reports.append)) as worker:
        reports = [worker.round() for _ in range(failures.TRANSIENT_REPEATS)]
    assert [report.phase for report in reports] == ["interrupted"] * (len(reports) - 1) + ["blocked"]
    assert "Connection refused. To fix: make the server reachable" in reports[-1].message


def test_an_error_in_reading_a_table_has_no_row_value(service: Server, local: Server, directory: Path) -> None:
    """The condition of an extension's table is the only expression that the copy evaluates."""
    shop = new_shop(service, "CREATE TABLE cards (number text); INSERT INTO cards VALUES ('Zelda')")
    run(local, "postgres", f"CREATE DATABASE {shop}")
    run(local, shop, "CREATE TABLE cards (number text)")
    (link,) = Move.of(local, service, directory, shop).transfer().links()
    with contextlib.closing(link):
        (cards,) = (table for table in tables.read(link.source) if table.name == "public.cards")
        with pytest.raises(InstanceError, match="invalid input syntax for type integer") as raised:
            direct.try_table(link, replace(cards, condition="WHERE number::int > 0"), direct.Reading())
    assert "Zelda" not in str(raised.value)
