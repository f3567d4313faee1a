"""A transfer ends in each stage, and leaves the databases of other transfers alone."""

from __future__ import annotations

import contextlib
from pathlib import Path

import psycopg
import pytest

from pgherd_instance.jobs.transfer.check import preflight
from pgherd_instance.jobs.transfer.report import Report
from pgherd_instance.jobs.transfer.servers import fence
from pgherd_instance.jobs.transfer.servers.sides import Database
from pgherd_instance.jobs.transfer.worker.loop import Worker
from tests.pgherd_instance.jobs.transfer.servers import Move, managed, new_shop, run, traces
from tests.support.host.addresses import free_port
from tests.support.platform.platforms import eventually
from tests.support.servers.postgresql_server import Server

pytestmark = pytest.mark.long
WRITE = "UPDATE accounts SET balance = 1"


def test_the_check_says_what_a_way_back_needs(local: Server, service: Server, directory: Path) -> None:
    move = Move.of(local, service, directory, new_shop(service))
    result = preflight.run(move.transfer(address=""))
    assert result.obstacles == []
    assert [note for note in result.notes if "--way-back" in note and "--address" in note]
    assert "--no-way-back" in preflight.run(move.transfer(way_back=True)).obstacles[0]


def test_the_move_is_reported_as_soon_as_the_other_side_takes_writes(
    local: Server, service: Server, directory: Path
) -> None:
    shop = new_shop(service)
    move = Move.of(local, service, directory, shop, way_back=True)
    move.reach("ready")
    assert "Secret db" in move.reach("refused", stage="switch", refusal="the database of Secret db is unknown")

    def first_report(stage: str, opened: Server, closed: Server) -> Report:
        seen: list[Report] = []

        def say(report: Report) -> None:
            if report.stopped_for is not None and not seen:
                seen.append(report)
                run(opened, shop, WRITE, "app")
                assert run(closed, shop, "SELECT 1 FROM pg_replication_slots WHERE database = current_database()")

        with contextlib.closing(Worker(move.transfer(stage=stage, refusal=""), say)) as worker:
            eventually(lambda: worker.round().phase in ("switched", "done"), "the writes move")
        return seen[0]

    assert first_report("switch", local, service).moved == {shop: shop}
    assert first_report("back", service, local).moved == {}


def test_a_database_of_another_transfer_is_refused(local: Server, service: Server, directory: Path) -> None:
    photos, wiki = new_shop(service), new_shop(service)
    first = Move.of(local, service, directory, photos)
    first.reach("switched", stage="switch")
    first.reach("done", stage="confirm")
    retired = traces(service, photos)
    second = Move.of(local, service, directory, wiki)
    assert photos in preflight.run(second.transfer()).staying
    second.reach("ready")
    third = Move.of(local, service, directory, f"{photos}={wiki}")
    obstacles = " ".join(preflight.run(third.transfer()).obstacles)
    assert "its current rows are elsewhere" in obstacles
    assert "belongs to another import" in obstacles
    third.reach("cancelled", stage="end")
    second.reach("ready")
    second.reach("cancelled", stage="end")
    assert traces(service, photos) == retired
    run(local, photos, WRITE, "app")


def test_a_repeated_confirmation_keeps_the_source_closed(local: Server, service: Server, directory: Path) -> None:
    """The first worker could not reach the source, and died before its report."""
    shop = new_shop(service)
    move = Move.of(local, service, directory, shop, method="dump")
    move.reach("switched", stage="switch")
    url = move.request.url
    unreachable = url.replace(str(service.port), str(free_port(service.host)))
    assert "is unreachable" in move.reach("done", stage="confirm", url=unreachable)
    move.reach("done", url=url)
    run(local, shop, WRITE, "app")
    with pytest.raises(psycopg.errors.ReadOnlySqlTransaction):
        run(service, shop, WRITE, "app")


def test_a_transfer_is_abandoned_if_the_other_server_is_gone(local: Server, directory: Path) -> None:
    with managed(18) as gone:
        copied, decided, exported = new_shop(gone), new_shop(gone), new_shop(local)
        moves = [Move.of(local, gone, directory, name) for name in (copied, decided)]
        moves.append(Move.of(local, gone, directory, exported, direction="export"))
        for move in moves:
            move.reach("ready")
    # The workers died right after the decision, and right before it.
    with contextlib.closing(Database(moves[1].transfer().local, decided)) as database:
        database.storage().put({"stage": "switched"})
    with contextlib.closing(Database(moves[2].transfer().local, exported)) as database:
        fence.install(database)
        fence.close(database)
    assert "trying again" in moves[0].reach("interrupted", stage="end")

    assert "is unreachable" in moves[0].reach("cancelled", abandons=True)
    assert run(local, "postgres", f"SELECT 1 FROM pg_database WHERE datname = '{copied}'") == []
    moves[1].reach("done", stage="end", abandons=True)
    assert moves[1].reports[-1].moved == {decided: decided}
    assert traces(local, decided) == []
    run(local, decided, WRITE, "app")
    assert f"{exported} stay read-only" in moves[2].reach("done", stage="end", abandons=True)
    assert traces(local, exported) == [moves[2].request.name, "read-only"]
    with pytest.raises(psycopg.errors.ReadOnlySqlTransaction):
        run(local, exported, WRITE, "app")
