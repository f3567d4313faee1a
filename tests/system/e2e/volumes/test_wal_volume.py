"""A WAL volume is added, lost, filled and removed, and no acknowledged row is lost."""

from __future__ import annotations

import os
from collections.abc import Callable

import pytest

from tests.support.platform.clusters import SYNCHRONOUS, Cluster, Writer
from tests.support.platform.localkube_platform import LocalkubePlatform
from tests.support.platform.platforms import Platform, broken_invariants, eventually, platform
from tests.support.safety.wal_directories import wait_for_own_wal
from tests.system.e2e.commands import command

pytestmark = [pytest.mark.cluster, pytest.mark.long]

VOLUME = {"size": "3Gi"}
ROLLOUTS = 900
"""Seconds in which each pod is replaced twice."""


def claims(cluster: Cluster, template: str = "pgwal") -> set[str]:
    found = cluster.children("persistentvolumeclaims")
    return {claim["metadata"]["uid"] for name, claim in found.items() if name.startswith(template)}


def wal_directory(cluster: Cluster) -> str:
    """Ask the primary's file system."""
    with cluster.connect() as server:
        server.execute("CREATE TEMPORARY TABLE place (path text); COPY place FROM PROGRAM 'readlink -f pg_wal'")
        return server.execute("TABLE place").fetchall()[0][0]


def lose(cluster: Cluster, template: str, pod: str) -> None:
    before = cluster.uids()[pod]
    cluster.api.call("DELETE", f"{cluster.core}/persistentvolumeclaims/{template}-{pod}")
    cluster.api.call("DELETE", f"{cluster.core}/pods/{pod}")
    eventually(lambda: cluster.uids().get(pod, before) != before, "the pod returns")


def test_it_is_added_and_removed_under_writes(new_cluster: Callable[[], Cluster]) -> None:
    cluster = new_cluster().create(patroni=SYNCHRONOUS)
    cluster.wait_healthy()
    with Writer(cluster) as writer:
        for volume, count in ((VOLUME, 2), (None, 0)):
            writer.progress()
            cluster.change(walVolume=volume)
            eventually(lambda count=count: len(claims(cluster)) == count and cluster.settled(), "it is done", ROLLOUTS)
            cluster.wait_healthy()
            assert ("pgwal" in wal_directory(cluster)) == bool(volume)
        writer.progress()
    assert not writer.lost()


def test_a_member_that_was_scaled_away_during_the_removal_is_rebuilt(new_cluster: Callable[[], Cluster]) -> None:
    cluster = new_cluster().create(patroni=SYNCHRONOUS, walVolume=VOLUME)
    cluster.wait_healthy()
    cluster.change(numberOfInstances=1)
    cluster.wait_settled(members=1)
    cluster.change(walVolume=None)
    eventually(lambda: len(claims(cluster)) == 1 and cluster.settled(), "member 0 has no WAL volume", ROLLOUTS)
    cluster.change(numberOfInstances=2)
    eventually(lambda: not claims(cluster), "the last claim is deleted")
    cluster.wait_healthy()
    replica = cluster.pods()[cluster.replicas()[0]]["status"]["podIP"]
    assert cluster.ask("SELECT count(*) FROM pg_ls_waldir()", replica) > 0


def test_members_that_lose_a_claim_or_move_are_rebuilt(shared: Platform, new_cluster: Callable[[], Cluster]) -> None:
    cluster = new_cluster().create(patroni=SYNCHRONOUS, walVolume={"size": "4Gi"})
    cluster.wait_healthy()
    with Writer(cluster) as writer:
        member = cluster.primary()
        for template in ("pgwal", "pgdata"):
            writer.progress()
            lose(cluster, template, member)
            cluster.wait_healthy()
            if isinstance(shared, LocalkubePlatform):
                wait_for_own_wal(shared, cluster)
        before = claims(cluster, "pg")
        cluster.change(walVolume=VOLUME)
        command(shared, "move", cluster.name)
        cluster.wait_healthy()
        assert not before & claims(cluster, "pg")
        writer.progress()
    assert not writer.lost()
    shared.api.call("DELETE", cluster.path)
    eventually(lambda: not claims(cluster, "pg"), "all claims go with the cluster")


@pytest.mark.needs("full-volumes")
def test_the_only_member_with_a_full_and_then_a_lost_volume() -> None:
    with platform({}, limited=True) as machine:
        assert isinstance(machine, LocalkubePlatform)
        machine.operator.start()
        server = {"parameters": {"max_wal_size": "32MB", "min_wal_size": "32MB", "wal_keep_size": "16MB"}}
        cluster = Cluster(machine.api, "acid-wal")
        cluster.create(numberOfInstances=1, walVolume={"size": "1Gi"}, postgresql={"version": "18", **server})
        cluster.wait_settled(members=1)
        volume = machine.volume("acid-wal-0", "pgwal")

        def fill(name: str, leaving: int) -> None:
            space = os.statvfs(volume)
            with (volume / name).open("wb") as file:
                os.posix_fallocate(file.fileno(), 0, space.f_bavail * space.f_frsize - leaving)

        def is_read_only() -> bool:
            return cluster.ask("SHOW default_transaction_read_only") == "on"

        # The slot is temporary, because Patroni drops other slots that it does not know.
        with cluster.connect() as session:
            session.execute("SELECT pg_create_physical_replication_slot('stuck', true, true)")
            for _ in range(14):
                session.execute("SELECT pg_logical_emit_message(false, '', ''), pg_switch_wal()")
            session.execute("CHECKPOINT")
            fill("other-files", leaving=50 << 20)
            eventually(is_read_only, "writes stop")
            expected = "increase spec.walVolume.size"
            eventually(lambda: expected in cluster.condition("DiskSpace").get("message", ""), "the status has the fix")
        eventually(lambda: not is_read_only(), "writes resume once nothing retains the WAL")

        fill("the-rest", leaving=0)
        machine.kill_pod("acid-wal-0")
        eventually(lambda: not (volume / "pgroot/ballast").exists() and is_read_only(), "it starts on a full volume")

        lose(cluster, "pgwal", "acid-wal-0")
        eventually(lambda: "WAL volume was lost" in str(cluster.resource["status"]), "the status explains the outage")
        data = machine.volume("acid-wal-0") / "pgroot/data"
        assert (data / "global/pg_control").exists()
        assert not (data / "pg_wal").exists()
        assert not broken_invariants()
