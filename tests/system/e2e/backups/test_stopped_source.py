"""A standby cluster has every commit of a source that is stopped under writes, although that source switches over."""

from __future__ import annotations

import re
from collections.abc import Iterator

import pytest

from pgjobs.keys import RECOVERY_REVIEWED, SOURCE_HIBERNATED_AT, SOURCE_IS_GONE
from pgjobs.values import format_lsn
from tests.support.platform.clusters import SYNCHRONOUS, Cluster, Writer
from tests.support.platform.platforms import Platform, eventually
from tests.support.servers.etcd_server import Etcd, etcd_server
from tests.system.e2e.commands import command, done, pgherd

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.xdist_group("e2e-stopped-source")]


@pytest.fixture
def etcd(machine: Platform) -> Iterator[Etcd]:
    with etcd_server(machine.own_address) as server:
        machine.configure(etcd_host=server.host)
        yield server
        machine.configure(etcd_host="")


@pytest.fixture(params=["kubernetes", "etcd"])
def store(request: pytest.FixtureRequest) -> str:
    """Let new clusters keep Patroni's state in each store."""
    if request.param == "etcd":
        request.getfixturevalue("etcd")
    return request.param


def source_and_standby(machine: Platform, name: str, members: int = 2) -> tuple[Cluster, Cluster]:
    """Return a source whose last member leads, and its standby, which is slow to reconnect."""
    source = Cluster(machine.api, name).create(numberOfInstances=members)
    source.wait_settled(members=members)
    if members > 1:
        command(machine, "switchover", name, "--to", f"{name}-1")
    slow = {**source.resource["spec"]["postgresql"], "parameters": {"wal_retrieve_retry_interval": "20s"}}
    standby = Cluster(machine.api, f"{name}-b")
    standby.create(numberOfInstances=1, standby={"standby_host": name}, postgresql=slow)
    standby.wait_settled(members=1)
    eventually(lambda: standby.condition("Replicating").get("status") == "True", "the standby streams")
    assert "nothing to do" in done(machine, "plan", standby.name)
    return source, standby


def hibernate(machine: Platform, source: Cluster) -> str:
    """Stop the source, and return the WAL position at which its commits end."""
    command(machine, "hibernate", source.name)
    named = "Its commits end at the WAL position "
    eventually(lambda: not source.pods() and named in source.condition("Ready")["message"], "the source stops")
    return source.condition("Ready")["message"].rpartition(" ")[2]


def has_reached(standby: Cluster, position: str) -> bool:
    return standby.ask(f"SELECT greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()) >= '{position}'")


def request_promotion_in_vain(standby: Cluster, cause: str) -> None:
    confirmed = {SOURCE_IS_GONE: "as by pgherd promote"}
    standby.api.merge(standby.path, {"metadata": {"annotations": confirmed}, "spec": {"standby": None}})
    eventually(lambda: cause in standby.condition("Progressing").get("message", ""), "the promotion is held back")


def refusal(machine: Platform, *words: str) -> str:
    """Return the output of a command that must end with an obstacle."""
    result = pgherd(machine, *words, "--yes")
    assert result.returncode == 1, result.stdout + result.stderr
    return " ".join(result.stderr.split())


def accept_fork(source: Cluster, standby: Cluster) -> None:
    """Follow the cure of a source that does not start beside its promoted standby."""
    cause = f"{standby.name} was promoted in the place of this cluster"
    eventually(lambda: source.pods() or cause in source.condition("Progressing").get("message", ""), "it is decided")
    assert not source.pods()
    (time,) = re.findall(
        f"postgresql {standby.name} {RECOVERY_REVIEWED}=(\\S+Z)", source.condition("Progressing")["message"]
    )
    standby.api.merge(standby.path, {"metadata": {"annotations": {RECOVERY_REVIEWED: time}}})


def missing_rows(cluster: Cluster, writer: Writer) -> set[int]:
    with cluster.connect() as session:
        return writer.acknowledged - {number for (number,) in session.execute("SELECT number FROM written")}


def test_a_hibernation_waits_for_the_standby(machine: Platform) -> None:
    source, standby = source_and_standby(machine, "acid-asleep")

    with Writer(source) as writer:
        writer.progress()
        end = hibernate(machine, source)
    eventually(lambda: has_reached(standby, end), "the standby passes the manual's check")
    command(machine, "promote", standby.name)

    assert missing_rows(standby, writer) == set()


def test_a_standby_that_was_away_is_promoted_only_after_its_source_has_woken(machine: Platform, store: str) -> None:
    source, standby = source_and_standby(machine, f"acid-missed-{store}")
    command(machine, "hibernate", standby.name)
    eventually(lambda: not standby.pods(), "the standby stops")
    with Writer(source) as writer:
        writer.progress()
        end = hibernate(machine, source)
    command(machine, "wake", standby.name)
    eventually(lambda: standby.condition("Ready").get("status") == "True", "the standby has a leader")
    assert not eventually(lambda: [has_reached(standby, end)], "the standby answers")[0]

    cure = f"has not received. To fix: pgherd wake {source.name} -n "
    request_promotion_in_vain(standby, cure)
    assert cure in " ".join(done(machine, "plan", standby.name).split())
    command(machine, "wake", source.name)
    eventually(lambda: "accepts writes" in standby.condition("Progressing").get("message", ""), "it is still held back")
    eventually(lambda: has_reached(standby, end), "the standby gets the rest")
    hibernate(machine, source)
    command(machine, "promote", standby.name)

    assert missing_rows(standby, writer) == set()


def test_a_source_that_stopped_without_etcd_holds_the_promotion_back(machine: Platform, etcd: Etcd) -> None:
    """Its last published position is older than its last commits, so reaching it proves nothing."""
    source, standby = source_and_standby(machine, "acid-unrecorded", members=1)
    with etcd.down(), Writer(source) as writer:
        command(machine, "hibernate", standby.name)
        eventually(lambda: not standby.pods(), "the standby stops")
        writer.progress()
        command(machine, "hibernate", source.name)
        eventually(lambda: not source.pods(), "the source stops")
    unrecorded = "has not recorded where its commits end"
    eventually(lambda: unrecorded in source.condition("Ready")["message"], "the source says so")
    command(machine, "wake", standby.name)
    eventually(lambda: standby.condition("Ready").get("status") == "True", "the standby has a leader")
    assert missing_rows(standby, writer)

    request_promotion_in_vain(standby, unrecorded)
    command(machine, "wake", source.name)
    eventually(lambda: standby.ask("SELECT status FROM pg_stat_wal_receiver") == "streaming", "the standby streams")
    source.wait_settled(members=1)
    hibernate(machine, source)
    command(machine, "promote", standby.name)

    assert missing_rows(standby, writer) == set()


def test_a_deletion_of_the_source_does_not_release_the_hold(machine: Platform) -> None:
    source, standby = source_and_standby(machine, "acid-removed", members=1)
    with Writer(source) as writer:
        command(machine, "hibernate", standby.name)
        eventually(lambda: not standby.pods(), "the standby stops")
        writer.progress()
        hibernate(machine, source)
    command(machine, "wake", standby.name)
    eventually(lambda: standby.condition("Ready").get("status") == "True", "the standby has a leader")
    request_promotion_in_vain(standby, "has not received. To fix: pgherd wake")

    machine.api.call("DELETE", source.path)
    eventually(lambda: machine.api.find(source.path) is None, "the source is deleted")
    request_promotion_in_vain(standby, "now deleted or lost")
    assert standby.ask("SELECT pg_is_in_recovery()")

    command(machine, "promote", standby.name, "--force")
    assert missing_rows(standby, writer)
    eventually(lambda: SOURCE_HIBERNATED_AT not in standby.resource["metadata"]["annotations"], "the note is cleared")


def test_a_hibernated_standby_follows_the_position_of_its_source(machine: Platform) -> None:
    """It has no change of its own, and is woken only after the source's deletion."""
    source, standby = source_and_standby(machine, "acid-unseen", members=1)
    command(machine, "hibernate", standby.name)
    eventually(lambda: not standby.pods(), "the standby stops")

    def stored() -> str:
        lsn = standby.resource["metadata"].get("annotations", {}).get(SOURCE_HIBERNATED_AT, "")
        return format_lsn(int(lsn)) if lsn.isdecimal() else lsn

    first = hibernate(machine, source)
    eventually(lambda: stored() == first, "the position is stored")
    command(machine, "wake", source.name)
    source.wait_settled(members=1)
    last = hibernate(machine, source)
    eventually(lambda: stored() == last, "the position is replaced")
    machine.api.call("DELETE", source.path)
    eventually(lambda: machine.api.find(source.path) is None, "the source is deleted")
    command(machine, "wake", standby.name)
    eventually(lambda: standby.condition("Ready").get("status") == "True", "the standby has a leader")

    request_promotion_in_vain(standby, f"stopped with WAL up to {last}")


def test_a_deletion_that_keeps_the_volumes_waits_for_the_standby(machine: Platform) -> None:
    machine.configure(kubernetes={"enable_persistent_volume_claim_deletion": False, "enable_finalizers": True})
    source, standby = source_and_standby(machine, "acid-deleted")

    with Writer(source) as writer:
        writer.progress()
        machine.api.call("DELETE", source.path)
        eventually(lambda: machine.api.find(source.path) is None, "the source is deleted")
    command(machine, "promote", standby.name)

    assert missing_rows(standby, writer) == set()


def test_a_replaced_source_does_not_wake_as_a_second_writer(machine: Platform, store: str) -> None:
    source, standby = source_and_standby(machine, f"acid-replaced-{store}")
    end = hibernate(machine, source)
    eventually(lambda: has_reached(standby, end), "the standby has every commit")
    command(machine, "promote", standby.name)

    refused = pgherd(machine, "demote", source.name, "--follow", standby.name, "--force", "--yes")
    assert "is hibernated, so it cannot change its role" in " ".join(refused.stderr.split())
    assert "standby" not in source.resource["spec"]

    machine.api.merge(source.path, {"spec": {"standby": {"standby_host": standby.name}}})
    printed = refusal(machine, "wake", source.name)
    cause = "would accept writes despite spec.standby"
    eventually(lambda: source.pods() or cause in source.condition("Progressing").get("message", ""), "it is decided")
    assert not source.pods()
    assert cause in printed

    statefulset = f"{machine.apps}/statefulsets/{source.name}"
    machine.api.call("DELETE", statefulset)
    eventually(lambda: machine.api.find(statefulset) is None or source.pods(), "the StatefulSet is deleted")
    assert cause in " ".join(done(machine, "plan", source.name).split())
    assert not source.pods()

    machine.api.merge(source.path, {"spec": {"standby": None}})
    accept_fork(source, standby)
    source.wait_settled(members=2)
    assert not source.ask("SELECT pg_is_in_recovery()")


def test_a_source_wakes_to_hand_over_to_its_standby(machine: Platform) -> None:
    source, standby = source_and_standby(machine, "acid-yielding", members=1)
    with Writer(source) as writer:
        writer.progress()
        hibernate(machine, source)

    machine.api.merge(source.path, {"spec": {"standby": {"standby_host": standby.name}}})
    assert "held back" not in done(machine, "wake", source.name, "--dry-run")
    command(machine, "wake", source.name)
    eventually(source.pods, "the source starts")
    machine.api.merge(standby.path, {"spec": {"standby": None}})
    eventually(lambda: not standby.ask("SELECT pg_is_in_recovery()"), "the standby takes over")

    assert eventually(lambda: source.ask("SELECT pg_is_in_recovery()"), "the source follows")
    assert missing_rows(standby, writer) == set()


def test_a_wake_and_a_promotion_that_arrive_together_become_a_switch(machine: Platform, store: str) -> None:
    source, standby = source_and_standby(machine, f"acid-raced-{store}", members=1)
    with Writer(source) as writer:
        writer.progress()
        end = hibernate(machine, source)
        eventually(lambda: has_reached(standby, end), "the standby has every commit")

        machine.operator.kill()
        confirmed = {SOURCE_IS_GONE: "as by pgherd promote"}
        machine.api.merge(standby.path, {"metadata": {"annotations": confirmed}, "spec": {"standby": None}})
        machine.api.merge(source.path, {"spec": {"hibernated": False, "standby": {"standby_host": standby.name}}})
        machine.operator.start()

        eventually(lambda: standby.ask("SELECT NOT pg_is_in_recovery()"), "the standby takes over")
        assert eventually(lambda: [source.ask("SELECT pg_is_in_recovery()")], "the source answers") == [True]
    assert missing_rows(standby, writer) == set()


def test_a_source_does_not_wake_beside_another_standby_that_was_promoted(machine: Platform) -> None:
    source, promoted = source_and_standby(machine, "acid-forked", members=1)
    waiting = Cluster(machine.api, "acid-forked-c").create(numberOfInstances=1, standby={"standby_host": source.name})
    waiting.wait_settled(members=1)
    end = hibernate(machine, source)
    eventually(lambda: has_reached(promoted, end), "the standby has every commit")
    command(machine, "promote", promoted.name)

    machine.api.merge(source.path, {"spec": {"hibernated": False, "standby": {"standby_host": waiting.name}}})

    cause = f"{promoted.name} was promoted"
    eventually(lambda: source.pods() or cause in source.condition("Progressing").get("message", ""), "it is decided")
    assert not source.pods()


def test_a_source_that_is_scaled_to_zero_holds_the_promotion_back(machine: Platform) -> None:
    source, standby = source_and_standby(machine, "acid-zero", members=1)
    with Writer(source) as writer:
        command(machine, "hibernate", standby.name)
        eventually(lambda: not standby.pods(), "the standby stops")
        writer.progress()
        source.change(numberOfInstances=0)
        eventually(lambda: not source.pods(), "the source stops")
    command(machine, "wake", standby.name)
    eventually(lambda: standby.condition("Ready").get("status") == "True", "the standby has a leader")

    request_promotion_in_vain(standby, f"has not received. To fix: pgherd scale {source.name} 1 -n ")
    command(machine, "scale", source.name, "1")
    eventually(lambda: standby.ask("SELECT status FROM pg_stat_wal_receiver") == "streaming", "the standby streams")
    hibernate(machine, source)
    command(machine, "promote", standby.name)

    assert missing_rows(standby, writer) == set()


def test_the_kept_volume_of_a_source_does_not_start_in_a_standby(machine: Platform) -> None:
    machine.configure(kubernetes={"enable_persistent_volume_claim_deletion": False, "enable_finalizers": True})
    source, standby = source_and_standby(machine, "acid-kept", members=1)
    end = hibernate(machine, source)
    eventually(lambda: has_reached(standby, end), "the standby has every commit")
    command(machine, "promote", standby.name)

    def recreate(*, with_claim: bool) -> None:
        machine.api.call("DELETE", source.path)
        eventually(lambda: machine.api.find(source.path) is None, "the source is deleted")
        if not with_claim:
            claim = f"{machine.core}/persistentvolumeclaims/pgdata-{source.name}-0"
            machine.api.call("DELETE", claim)
            eventually(lambda: machine.api.find(claim) is None, "its claim is deleted")
        source.create(numberOfInstances=1, standby={"standby_host": standby.name})

    def is_refused() -> bool:
        return "the volume is that of a writable cluster" in str(source.resource.get("status"))

    recreate(with_claim=True)
    eventually(lambda: is_refused() or source.primary(), "it is decided")
    assert not source.primary()

    source.change(standby=None)
    assert eventually(lambda: source.ask("SELECT NOT pg_is_in_recovery()"), "the second cure starts it")

    recreate(with_claim=False)
    source.wait_settled(members=1)
    recreate(with_claim=True)
    source.wait_settled(members=1)
    assert source.ask("SELECT pg_is_in_recovery()"), "a standby's own volume starts"


@pytest.mark.parametrize("stop", [{"hibernated": True}, {"numberOfInstances": 0}], ids=["hibernated", "zero"])
def test_a_source_starts_beside_its_promoted_standby_only_as_a_fork(machine: Platform, stop: dict[str, object]) -> None:
    source, standby = source_and_standby(machine, f"acid-returned-{len(str(stop))}", members=1)
    source.change(**stop)
    named = "Its commits end at the WAL position "
    eventually(lambda: not source.pods() and named in source.condition("Ready")["message"], "the source stops")
    eventually(lambda: has_reached(standby, source.condition("Ready")["message"].rpartition(" ")[2]), "it has all")
    command(machine, "promote", standby.name)

    start = ("wake", source.name) if "hibernated" in stop else ("scale", source.name, "1")
    for _ in range(2):
        assert "was promoted in the place of this cluster" in refusal(machine, *start)
    accept_fork(source, standby)

    source.wait_settled(members=1)
    assert not source.ask("SELECT pg_is_in_recovery()")


def test_only_one_of_two_standbys_replaces_their_source(machine: Platform) -> None:
    source, first = source_and_standby(machine, "acid-twice", members=1)
    second = Cluster(machine.api, "acid-twice-c").create(numberOfInstances=1, standby={"standby_host": source.name})
    second.wait_settled(members=1)
    end = hibernate(machine, source)
    eventually(lambda: has_reached(first, end) and has_reached(second, end), "both standbys have every commit")
    first.change(standby=None)
    eventually(lambda: first.ask("SELECT NOT pg_is_in_recovery()"), "the first is promoted")

    refused = pgherd(machine, "promote", second.name, "--yes")
    assert refused.returncode == 1
    assert f"{first.name} was promoted in the place of {source.name}" in " ".join(refused.stderr.split())
    assert f"set {second.name} standby.standby_host={first.name}" in second.condition("Progressing")["message"]
    assert second.ask("SELECT pg_is_in_recovery()")

    command(machine, "set", second.name, f"standby.standby_host={first.name}")
    with eventually(first.connect, "a client gets in") as session:
        session.execute("CREATE TABLE later ()")
    eventually(lambda: second.ask("SELECT to_regclass('later') IS NOT NULL"), "the second follows the first")


def test_a_cluster_that_cannot_start_stops_and_returns_with_the_rows_of_any_member(machine: Platform) -> None:
    cluster = Cluster(machine.api, "acid-broken").create(numberOfInstances=2, patroni=SYNCHRONOUS)
    eventually(cluster.healthy, "the replica is synchronous")
    command(machine, "switchover", cluster.name, "--to", f"{cluster.name}-1")
    cluster.wait_settled(members=2)
    files = [machine.volume(member) / "pgroot/data/postgresql.auto.conf" for member in sorted(cluster.pods())]
    with machine.staying_dead(f"{cluster.name}-0"):
        machine.kill_pod(f"{cluster.name}-0")
        with eventually(cluster.connect, "a client gets in") as session:
            session.execute("CREATE TABLE only_on_member_1 ()")
        for file in files:
            file.write_text("shared_preload_libraries = 'missing'\n")
        machine.kill_pod(f"{cluster.name}-1")

    cluster.change(numberOfInstances=0)
    eventually(lambda: not cluster.pods(), "the members stop")
    for file in files:
        file.write_text("")
    cluster.change(numberOfInstances=1)

    cluster.wait_settled(members=1)
    assert cluster.ask("SELECT to_regclass('only_on_member_1') IS NOT NULL")
