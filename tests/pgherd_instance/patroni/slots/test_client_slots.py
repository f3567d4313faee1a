"""The logical slots of clients survive a restart and a planned switchover, and any other loss is recorded."""

from __future__ import annotations

import json
import os
import shutil
import signal
import time
from datetime import UTC, datetime, timedelta

import pytest

from pgjobs.slots import CLIENT_SLOTS, CURRENT, LONGEST_WAIT, LOST, LOST_SLOTS, PRESENT, TAG, WAITS_FOR_SLOTS
from tests.pgherd_instance.members import two_members
from tests.pgherd_instance.pods import DCS, INITDB, Pod, Pods, wait

pytestmark = pytest.mark.cluster

SLOTS = "SELECT string_agg(slot_name, ' ' ORDER BY slot_name) FROM pg_replication_slots WHERE slot_type = 'logical'"
CREATE = "SELECT pg_create_logical_replication_slot('{}', 'test_decoding'{})"
FAILOVER = ", false, false, true"
DECLARED = {"type": "logical", "database": "postgres", "plugin": "test_decoding"}


def members(pods: Pods, scope: str, major: int, **parameters: str) -> tuple[Pod, Pod]:
    dcs = {**DCS, "postgresql": {"parameters": {"wal_level": "logical", "wal_keep_size": "16MB", **parameters}}}
    configuration = {"postgresql": {}, "bootstrap": {"initdb": INITDB, "dcs": dcs}}
    first, second = two_members(pods, scope, major, SPILO_CONFIGURATION=json.dumps(configuration))
    first.sql("CREATE TABLE orders (id int)")
    return first, second


def consume(pod: Pod, slot: str) -> list[int]:
    changes = f"SELECT data FROM pg_logical_slot_get_changes('{slot}', NULL, NULL) WHERE data ~ '^table public.orders'"
    return [int(line.rpartition(":")[2]) for line in pod.sql(changes).splitlines()]


def copies(pod: Pod) -> list[str]:
    return list(pod.patroni().get("tags", {}).get(TAG, {}).get(CURRENT, ()))


def ask_for_switchover(leader: Pod, *, via: Pod | None = None, in_seconds: int = 0, **request: str) -> int:
    if in_seconds:
        request["scheduled_at"] = (datetime.now(UTC) + timedelta(seconds=in_seconds)).isoformat()
    return (via or leader).steer(
        "POST", "/switchover", {"leader": leader.name, **request}, password=leader.api_password
    )


def switch_over(leader: Pod, candidate: Pod, *, copies_first: bool = True) -> None:
    def has_copies() -> bool:
        status = candidate.steer("POST", "/copy_slots", {}, password=candidate.api_password)
        assert status in (200, 202), candidate.log()[-3000:]
        return status == 200

    def is_listed() -> bool:
        listed = leader.patroni("cluster").get("members", ())
        return any((one["name"], one["state"]) == (candidate.name, "streaming") for one in listed)

    def has_begun() -> bool:
        return candidate.is_primary() or ask_for_switchover(leader, candidate=candidate.name) == 200

    if copies_first:
        wait("the candidate has the slots", has_copies, leader, candidate)
    wait("the candidate streams", lambda: candidate.is_streaming() and is_listed(), leader, candidate)
    wait("the switchover begins", has_begun, leader, candidate)
    wait("the roles have changed", lambda: candidate.is_primary() and leader.is_streaming(), leader, candidate)


def test_a_restart_keeps_the_slot_of_a_client(pods: Pods) -> None:
    """A slot that has left Patroni's configuration is still dropped."""
    dcs = {**DCS, "slots": {"feed": DECLARED}, "postgresql": {"parameters": {"wal_level": "logical"}}}
    configuration = {"postgresql": {}, "bootstrap": {"initdb": INITDB, "dcs": dcs}}
    pod = pods.make("kept-slot-0", 18, SPILO_CONFIGURATION=json.dumps(configuration))
    pod.start()
    wait("it has the declared slot", lambda: pod.is_primary() and pod.sql(SLOTS) == "feed", pod)
    pod.sql("CREATE TABLE orders (id int)", CREATE.format("own", ""), "INSERT INTO orders VALUES (1)")
    wait("the slot is recorded", lambda: pod.patroni("config").get(CLIENT_SLOTS) == {"own": PRESENT}, pod)
    pod.signal(signal.SIGTERM)
    pod.ended()
    pod.start()
    wait("it leads again", pod.is_primary, pod)
    pod.wait_for_cycles(1)
    pod.configure({"slots": None})
    wait("only the declared slot is dropped", lambda: pod.sql(SLOTS) == "own", pod)
    assert consume(pod, "own") == [1]
    pod.sql("SELECT pg_drop_replication_slot('own')")
    wait("the record is removed", lambda: pod.patroni("config").get(CLIENT_SLOTS, "none") == "none", pod)
    assert not pod.patroni("config").get(LOST_SLOTS)
    pod.end()


@pytest.mark.long
@pytest.mark.parametrize("major", [14, 18])
def test_a_switchover_carries_a_slot_and_a_failover_reports_its_loss(pods: Pods, major: int) -> None:
    """The replica has already removed the WAL that the consumer has not read."""
    first, second = both = members(pods, f"carried{major}", major)
    first.sql(CREATE.format("own", FAILOVER if major >= 17 else ""), "INSERT INTO orders VALUES (1)")
    assert consume(first, "own") == [1]
    first.sql("INSERT INTO orders VALUES (2)")
    needed = second.data / "pg_wal" / first.sql("SELECT pg_walfile_name(pg_current_wal_lsn())")

    def is_removed() -> bool:
        first.sql("CREATE TABLE brief (); DROP TABLE brief", "SELECT pg_switch_wal()", "CHECKPOINT")
        second.sql("CHECKPOINT")
        return not needed.exists()

    wait("the replica has the WAL", needed.exists, *both)
    wait("the replica removes it", is_removed, *both)
    first.sql("INSERT INTO orders VALUES (3)")
    switch_over(first, second)
    second.sql("INSERT INTO orders VALUES (4)")
    assert consume(second, "own") == [2, 3, 4]
    wait("the previous primary drops its slot", lambda: not first.sql(SLOTS), *both)
    assert not second.patroni("config").get(LOST_SLOTS)

    assert ask_for_switchover(second, candidate=first.name) == 412
    assert second.steer("POST", "/failover", {"candidate": first.name}, password=second.api_password) == 200
    wait("the loss is recorded", lambda: "own" in first.patroni("config").get(LOST_SLOTS, ()), *both)
    first.sql(CREATE.format("own", ""))
    first.wait_for_cycles(2)
    assert first.patroni("config")[CLIENT_SLOTS] == {"own": LOST}
    first.configure({LOST_SLOTS: {"own": None}})
    wait("it is confirmed", lambda: first.patroni("config").get(CLIENT_SLOTS) == {"own": PRESENT}, *both)
    assert not first.patroni("config")[LOST_SLOTS]
    for pod in both:
        pod.end()


@pytest.mark.long
def test_a_failover_slot_follows_each_change_of_the_primary(pods: Pods) -> None:
    first, second = both = members(pods, "native", 18, sync_replication_slots="on", hot_standby_feedback="on")
    first.sql(CREATE.format("native", FAILOVER))
    first.configure({"slots": {"feed": DECLARED}})
    position = "SELECT confirmed_flush_lsn FROM pg_replication_slots WHERE slot_name = 'native'"

    def await_copies(primary: Pod, replica: Pod) -> None:
        def is_copied() -> bool:
            primary.sql("SELECT pg_log_standby_snapshot()")
            assert consume(primary, "native") == []
            return copies(replica) == ["feed", "native"]

        wait("the replica reports its copies", is_copied, *both)
        wait("it has the same position", lambda: replica.sql(position) == primary.sql(position), *both)

    for number, (primary, replica) in enumerate([both, (second, first)]):
        primary.sql(f"INSERT INTO orders VALUES ({number})")
        assert consume(primary, "native") == [number]
        await_copies(primary, replica)
        switch_over(primary, replica, copies_first=False)
    assert consume(first, "native") == []
    await_copies(first, second)
    second.sql("ALTER SYSTEM SET sync_replication_slots = off", "SELECT pg_reload_conf()")
    wait("it withdraws the claim", lambda: copies(second) == ["feed"], *both)
    for pod in both:
        pod.end()


def test_a_declared_slot_that_is_older_than_the_replica_survives_a_failover(pods: Pods) -> None:
    """The replica's data begins after the slot's position. A copy of 0.4.0 lacked the WAL in between."""
    dcs = {**DCS, "slots": {"feed": DECLARED}, "postgresql": {"parameters": {"wal_level": "logical"}}}
    configuration = json.dumps({"postgresql": {}, "bootstrap": {"initdb": INITDB, "dcs": dcs}})
    first, second = both = [pods.make(f"older-slot-{n}", 18, SPILO_CONFIGURATION=configuration) for n in (0, 1)]
    first.start()
    wait("it has the declared slot", lambda: first.is_primary() and first.sql(SLOTS) == "feed", first)
    first.sql("CREATE TABLE orders (id int)", "INSERT INTO orders VALUES (1)")
    name = first.sql("SELECT pg_walfile_name(restart_lsn) FROM pg_replication_slots WHERE slot_name = 'feed'")
    needed = second.data / "pg_wal" / name
    first.sql("SELECT pg_switch_wal()", "INSERT INTO orders VALUES (2)")
    second.start()
    wait("the replica has a copy", lambda: copies(second) == ["feed"], *both)
    assert needed.exists()

    needed.unlink()
    wait("it copies the slot again", lambda: needed.exists() and second.is_streaming(), *both)
    wait("the copy is current", lambda: copies(second) == ["feed"], *both)
    first.signal(signal.SIGTERM)
    wait("the second leads", second.is_primary, second)
    second.sql("INSERT INTO orders VALUES (3)")
    assert consume(second, "feed") == [1, 2, 3]


def test_a_switchover_is_refused_for_a_new_slot_and_for_a_silent_replica(pods: Pods) -> None:
    first, second = both = members(pods, "new-slot", 18)
    first.configure({"ttl": 120, "loop_wait": 30})  # so that no cycle has seen the slot
    first.sql("SELECT pg_sleep(3)", CREATE.format("own", ""), "INSERT INTO orders VALUES (1)")
    assert ask_for_switchover(first, candidate=second.name) in (412, 503)

    (patroni,) = second.running("pgherd_instance.patroni")
    os.kill(patroni, signal.SIGSTOP)
    try:
        assert ask_for_switchover(first, candidate=second.name, in_seconds=2) == 202
        wait("it is cancelled", lambda: f"cancelled: {second.name} does not answer" in first.log(), *both)
    finally:
        os.kill(patroni, signal.SIGCONT)
    assert first.is_primary()
    assert consume(first, "own") == [1]


def with_uncopied_slot(pods: Pods, scope: str, *, is_synchronous: bool) -> tuple[Pod, Pod]:
    """The replica streams, but cannot log in to copy the slot, whose consumer has not read the row 1."""
    first, second = both = members(pods, scope, 18)
    first.configure({"synchronous_mode": is_synchronous})
    standby = "SELECT sync_state FROM pg_stat_replication"
    wait("the standby is known", lambda: first.sql(standby) == ("sync" if is_synchronous else "async"), *both)
    first.sql("ALTER ROLE postgres PASSWORD 'other'")
    first.configure({"slots": {"feed": DECLARED}})
    wait("the replica knows the slot", lambda: "no longer copying the primary's logical slots" in second.log(), *both)
    first.sql("INSERT INTO orders VALUES (1)")
    return both


def stop_and_see_the_wait(primary: Pod, replica: Pod) -> None:
    primary.signal(signal.SIGTERM)
    primary.ended()
    wait("the replica waits", lambda: replica.patroni()["tags"].get(WAITS_FOR_SLOTS) == ["feed"], replica)
    replica.wait_for_cycles(1)
    assert not replica.is_promoted()


def test_a_replica_without_its_copy_leaves_the_lead_to_the_previous_primary(pods: Pods) -> None:
    """Neither a switchover nor its schedule overrides that."""
    first, second = both = with_uncopied_slot(pods, "uncopied", is_synchronous=True)
    assert ask_for_switchover(first, candidate=second.name) == 412
    assert ask_for_switchover(first) == 412
    assert ask_for_switchover(first, via=second, candidate=second.name) == 503
    assert ask_for_switchover(first, candidate=second.name, in_seconds=3) == 202
    cancelled = f"the switchover is cancelled: {second.name} has no copy of the logical replication slots feed"
    wait("both stored requests are cancelled", lambda: first.log().count(cancelled) == 2, *both)
    assert first.is_primary()

    assert ask_for_switchover(first, candidate=second.name, in_seconds=3600) == 202
    stop_and_see_the_wait(first, second)
    first.start()
    wait("the previous primary leads", lambda: first.is_primary() and second.is_streaming(), *both)
    wait("the wait has ended", lambda: WAITS_FOR_SLOTS not in second.patroni()["tags"], *both)
    first.sql(f"ALTER ROLE postgres PASSWORD $${first.variables['PGPASSWORD_SUPERUSER']}$$")
    wait("it is synchronous", lambda: first.sql("SELECT sync_state FROM pg_stat_replication") == "sync", *both)
    switch_over(first, second)
    second.sql("INSERT INTO orders VALUES (2)")
    assert consume(second, "feed") == [1, 2]
    assert not second.patroni("config").get(LOST_SLOTS)


@pytest.mark.long
@pytest.mark.parametrize("own_slot", ["undeclared", "declared"])
def test_a_long_absence_of_the_primary_loses_no_change(pods: Pods, own_slot: str) -> None:
    first, second = both = with_uncopied_slot(pods, f"away-{own_slot}", is_synchronous=True)
    if own_slot == "declared":
        first.configure({"member_slots_ttl": 1, "slots": {first.name.replace("-", "_"): {"type": "physical"}}})
        first.wait_for_cycles(4)
    stop_and_see_the_wait(first, second)
    time.sleep(LONGEST_WAIT)
    second.wait_for_cycles(2)
    assert not second.is_promoted()
    first.start()
    wait("the previous primary leads", lambda: first.is_primary() and second.is_streaming(), *both)
    assert consume(first, "feed") == [1]


@pytest.mark.long
def test_the_wait_ends_if_no_member_has_the_slot(pods: Pods) -> None:
    first, second = both = with_uncopied_slot(pods, "slot-nowhere", is_synchronous=False)
    stop_and_see_the_wait(first, second)
    shutil.rmtree(first.data / "pg_replslot/feed")
    first.start()
    time.sleep(LONGEST_WAIT)
    wait("a member leads", lambda: first.is_primary() or second.is_primary(), *both)
    leader = first if first.is_primary() else second
    assert leader.sql("SELECT id FROM orders") == "1"
    wait("the loss is recorded", lambda: "feed" in leader.patroni("config").get(LOST_SLOTS, ()), leader)


@pytest.mark.long
def test_the_user_ends_the_wait_for_a_slot_and_the_loss_is_recorded(pods: Pods) -> None:
    first, second = with_uncopied_slot(pods, "slot-user", is_synchronous=False)
    stop_and_see_the_wait(first, second)
    assert second.steer("POST", "/failover", {"candidate": second.name}, password=second.api_password) == 200
    wait("the replica leads", second.is_primary, second)
    assert second.sql("SELECT id FROM orders") == "1"
    wait("the loss is recorded", lambda: "feed" in second.patroni("config").get(LOST_SLOTS, ()), second)
