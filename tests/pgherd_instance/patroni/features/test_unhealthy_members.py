"""Unhealthy members recover on their own: states of docs/availability.md that have no test elsewhere."""

from __future__ import annotations

import shutil

import pytest

from tests.pgherd_instance.members import two_members
from tests.pgherd_instance.pods import Pods, wait

pytestmark = pytest.mark.cluster
COUNT = "SELECT count(*) FROM rows"


@pytest.mark.long
def test_a_replica_whose_wal_was_removed_meanwhile(pods: Pods) -> None:
    """It was down for longer than its slot was kept. Its data is the only other copy, and stays during the new one."""
    first, second = two_members(pods, "awayfor", 18)
    first.configure({"postgresql": {"parameters": {"wal_keep_size": "16MB"}}})
    wait("little WAL is kept", lambda: first.sql("SHOW wal_keep_size") == "16MB", first)
    second.end()
    first.sql("CREATE TABLE rows AS SELECT 1 AS id")

    def is_removed() -> bool:
        slots = "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE NOT active"
        first.sql(slots, "INSERT INTO rows VALUES (2)", "SELECT pg_switch_wal()", "CHECKPOINT")
        oldest = min(file.name for file in (first.data / "pg_wal").glob("0000000*[0-9A-F]"))
        newest = max(file.name for file in (second.data / "pg_wal").glob("0000000*[0-9A-F]"))
        return oldest > newest

    wait("the WAL that the second one needs is gone", is_removed, first)
    second.start()
    wait("the second streams", second.is_streaming, first, second)
    wait("it has the leader's rows", lambda: second.sql(COUNT) == first.sql(COUNT), first, second)
    assert "has removed the WAL that is needed to follow it" in second.log()
    assert "keeping the data of PostgreSQL 18" in second.log()
    assert not second.data.with_name("data_fallback").exists()


@pytest.mark.parametrize("what", [pytest.param("everything", marks=pytest.mark.long), "the control file"])
def test_a_replica_with_a_torn_data_directory(pods: Pods, what: str) -> None:
    first, second = two_members(pods, f"torn{what[:4].strip()}", 18)
    first.sql("CREATE TABLE rows AS SELECT 1 AS id")
    second.end()
    if what == "everything":
        shutil.rmtree(second.data)
    else:
        (second.data / "global/pg_control").unlink()
    second.start()
    wait("the second streams", second.is_streaming, first, second)
    wait("it has the leader's rows", lambda: second.sql(COUNT) == "1", first, second)


@pytest.mark.long
def test_an_interrupted_copy_and_an_unused_slot(pods: Pods) -> None:
    """A member dies during its initial copy and starts over. A leftover slot ends with the next restart."""
    first, second = (pods.make(f"halfway-{number}", 18) for number in (0, 1))
    first.start()
    wait("the first leads", first.is_primary, first)
    first.sql("CREATE TABLE rows AS SELECT g, repeat('x', 1000) AS t FROM generate_series(1, 100000) AS g")
    first.sql("SELECT pg_create_physical_replication_slot('left_over', true)")
    second.start()
    wait("the copy has begun", second.data.with_name("data_copy").exists, first, second)
    second.end()
    second.start()
    wait("the second streams", second.is_streaming, first, second)
    wait("it has the leader's rows", lambda: second.sql(COUNT) == "100000", first, second)
    # Patroni notices an unknown slot only when it reads all slots again.
    assert first.steer("POST", "restart", {}, password=first.api_password) == 200
    left = "SELECT count(*) FROM pg_replication_slots WHERE slot_name = 'left_over'"
    wait("the slot is gone", lambda: first.sql(left) == "0", first)
