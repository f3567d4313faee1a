"""The way back of an import, and exports to a server without a superuser."""

from __future__ import annotations

from pathlib import Path

import pytest

from pgherd_instance.jobs.transfer.decision import Decision
from pgherd_instance.jobs.transfer.ending import cleanup
from pgherd_instance.jobs.transfer.main import compared
from pgherd_instance.jobs.transfer.properties.roles import RETURNED_RECORD
from pgherd_instance.jobs.transfer.schema.definitions import Definitions
from pgherd_instance.jobs.transfer.switch import handover
from tests.pgherd_instance.jobs.transfer.servers import Move, Shop, managed, new_shop, run, traces
from tests.support.servers.postgresql_server import Server

pytestmark = pytest.mark.long


@pytest.fixture(scope="module", autouse=True)
def subscribes(service: Server) -> None:
    """Before 16, services patch PostgreSQL so that their administrator can subscribe. A plain server cannot."""
    if service.major < 16:
        run(service, "postgres", "ALTER ROLE master SUPERUSER")


def test_the_way_back_keeps_the_rows_of_both_sides(service: Server, local: Server, directory: Path) -> None:
    shop = new_shop(service)
    move = Move.of(local, service, directory, shop, way_back=True)
    with Shop(shop, service, local) as client:
        client.progress()
        assert "follows it" in move.reach("switched", stage="switch")
        client.progress()
        assert [row.difference for row in compared(move.transfer())] == ["", ""]
        assert "with every row" in move.reach("done", stage="back")
        client.progress()
    client.assert_complete(service)
    assert traces(service, shop) == []
    assert traces(local, shop) == [move.request.name, "read-only"]
    assert run(local, "postgres", "SELECT rolname FROM pg_roles WHERE rolname ~ '^pgherd'") == [(RETURNED_RECORD,)]


def test_a_return_ends_although_its_cleanup_was_interrupted(service: Server, local: Server, directory: Path) -> None:
    shop = new_shop(service)
    move = Move.of(local, service, directory, shop, way_back=True)
    move.reach("switched", stage="switch")
    (link,) = move.transfer().links()
    handover.back([link], [Definitions()])
    handover.settle([link.back], Decision.RETURNED)
    link.close()
    cleanup.clean(link.source.server)
    assert "with every row" in move.reach("done", stage="back")
    assert traces(service, shop) == []
    assert traces(local, shop) == [move.request.name, "read-only"]


def test_a_new_table_ends_the_way_back(service: Server, local: Server, directory: Path) -> None:
    shop = new_shop(service)
    move = Move.of(local, service, directory, shop, way_back=True)
    move.reach("switched", stage="switch")
    run(local, shop, "CREATE TABLE later (n int)", "app")
    assert "definitions of" in move.reach("refused", stage="back")
    run(local, shop, "INSERT INTO later VALUES (1); INSERT INTO audit VALUES (1)", "app")
    assert traces(local, shop) == [move.request.name]
    move.reach("done", stage="confirm")


def test_an_import_is_confirmed_after_its_source_is_gone(local: Server, directory: Path) -> None:
    with managed(17) as service:
        shop = new_shop(service)
        move = Move.of(local, service, directory, shop, way_back=True)
        move.reach("switched", stage="switch")
    assert "is unreachable" in move.reach("done", stage="confirm")
    assert traces(local, shop) == []


@pytest.mark.parametrize("ending", ["confirm", "back"])
def test_an_export(local: Server, directory: Path, ending: str) -> None:
    shop = new_shop(
        local, "CREATE SCHEMA extra; CREATE TABLE extra.t (n int PRIMARY KEY); INSERT INTO extra.t VALUES (1)"
    )
    with managed(18) as service, Shop(shop, local, service) as client:
        move = Move.of(local, service, directory, shop, direction="export", way_back=True)
        client.progress()
        move.reach("switched", stage="switch")
        client.progress()
        move.reach("done", stage=ending)
        client.progress()
        client.stop()
        serving, retired = (service, local) if ending == "confirm" else (local, service)
        client.assert_complete(serving)
        assert run(serving, shop, "TABLE extra.t", "app") == [(1,)]
        assert traces(serving, shop) == []
        assert traces(retired, shop) == [move.request.name, "read-only"]
