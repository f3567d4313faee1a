"""A slot is reported when its consumer stalls, and a command that drops it only when the consumer is gone."""

from __future__ import annotations

import json
from collections.abc import Iterator

import msgspec
import pytest

from pgdiagnosis.care import Advice
from pgdiagnosis.dangers.slots import SLOTS, TRANSFER, UPGRADE, Owners, Slot, of_consumers, on_slots
from pgherd_instance.system import lock
from pgjobs.transfer import TransferRequest
from tests.pgdiagnosis.dangers.databases import Database
from tests.pgdiagnosis.dangers.slots import age_wal, drop_all, logical, physical, write_wal
from tests.support.host.polling import eventually

STALLED = Slot("cdc", "shop", retained=2**30, unread=2**30, age=86400)


@pytest.fixture(autouse=True)
def _without_slots(request: pytest.FixtureRequest) -> Iterator[None]:
    database = request.getfixturevalue("database") if "database" in request.fixturenames else None
    yield
    if database:
        drop_all(database)


def advice(database: Database) -> list[Advice]:
    """PostgreSQL's own time of inactivity cannot be dated back, so it is left out."""
    read = Database(database.server, "postgres").read(SLOTS, list[Slot])
    slots = [msgspec.structs.replace(slot, inactive_for=None) for slot in read]
    return list(on_slots(of_consumers(slots, "acid-a"), Owners()))


def names(database: Database) -> dict[str, bool]:
    """Return each reported slot, and whether it has a command."""
    return {one.sentence.split()[2]: bool(one.fix.code) for one in advice(database)}


@pytest.mark.system
def test_an_abandoned_slot(database: Database) -> None:
    database.run(logical("cdc"), physical("standby"), physical("acid_a_1"), logical(f"{UPGRADE}5"))
    database.run("SELECT pg_create_physical_replication_slot('unused')")
    age_wal(database, 24)
    assert names(database) == {}, "an idle server's slots keep nothing"
    write_wal(database)
    assert names(database) == {"cdc": False, "standby": False}, "their consumers may be briefly away"
    age_wal(database, 2)
    assert names(database) == {"cdc": True, "standby": False}
    age_wal(database, 7.5)
    cdc, standby = database.fix(lambda: advice(database))
    assert cdc.sentence.startswith(f"The slot cdc of database {database.name} keeps ")
    assert standby.sentence.endswith(" MB of WAL. Its consumer is at least 7 h 30 min behind, and is not connected.")
    assert "must copy its data again" in cdc.fix.note


@pytest.mark.system
def test_a_consumer_that_polls_has_not_stalled(database: Database) -> None:
    database.run(logical("cdc"))
    write_wal(database)
    age_wal(database, 2)
    database.run("SELECT pg_replication_slot_advance('cdc', pg_current_wal_lsn())")
    assert names(database) == {}


@pytest.mark.system
def test_slots_of_copies_and_imports_count_only_without_their_worker(database: Database) -> None:
    worker = TransferRequest(id="ab12", url="").name
    assert (worker.startswith(TRANSFER), lock.SLOTS) == (True, UPGRADE)
    database.run(logical(f"{worker}_0f"), logical("pg_1_sync_2_3"), logical("cdc"))
    write_wal(database)
    age_wal(database, 2)
    with database.connect(application_name=worker):
        assert names(database) == {"cdc": True}
    with database.connect(replication="database"):
        eventually(lambda: names(database) == {"cdc": False, f"{worker}_0f": False})
    eventually(lambda: names(database) == {"cdc": True, "pg_1_sync_2_3": True, f"{worker}_0f": False})


@pytest.mark.system
def test_a_slot_that_patroni_would_create_again(database: Database) -> None:
    database.run(logical("cdc"))
    write_wal(database)
    age_wal(database, 2)
    saved = database.server.log.parent / "data/patroni.dynamic.json"
    saved.write_text(json.dumps({"slots": {"cdc": {"type": "logical"}}}))
    saved.chmod(0o644)
    try:
        (found,) = advice(database)
    finally:
        saved.unlink()
    assert (found.fix.code, "patronictl edit-config" in found.fix.note) == ("", True)


@pytest.mark.system
def test_an_invalidated_slot(database: Database) -> None:
    if database.server.major < 13:
        pytest.skip("PostgreSQL 12 never invalidates a slot")
    database.run(logical("cdc"), "ALTER SYSTEM SET max_slot_wal_keep_size = 0", "SELECT pg_reload_conf()")
    try:
        write_wal(database)
        database.run("CHECKPOINT")
    finally:
        database.run("ALTER SYSTEM RESET max_slot_wal_keep_size", "SELECT pg_reload_conf()")
    (found,) = database.fix(lambda: advice(database))
    assert found.sentence.endswith("has been invalidated, and its consumer cannot continue.")


@pytest.mark.parametrize(
    ("owners", "code", "note"),
    [
        (Owners(declared=frozenset({"cdc"})), "pgherd set NAME patroni.slots.cdc-", "only if its consumer is gone"),
        (Owners(streams={"cdc": "spec.streams[1]"}), "", "remove spec.streams[1] from the manifest"),
        (Owners(frozenset({"cdc"}), standbys={"cdc": "acid-late"}), "", "the standby cluster acid-late needs"),
    ],
    ids=["declared", "stream", "standby"],
)
def test_the_fix_depends_on_who_asks_for_the_slot(owners: Owners, code: str, note: str) -> None:
    (found,) = on_slots([STALLED], owners)
    assert (found.fix.code, found.fix.note[: len(note)]) == (code, note)


@pytest.mark.parametrize(
    ("sign", "words"), [({"active": True}, "it is connected"), ({"inactive_for": 5}, "the slot was used 5 s ago")]
)
def test_the_slot_of_a_consumer_that_connects_is_not_dropped(sign: dict[str, object], words: str) -> None:
    (found,) = on_slots([msgspec.structs.replace(STALLED, **sign)], Owners())
    assert not found.fix.code
    assert found.sentence.endswith(f"24 h behind, although {words}.")
