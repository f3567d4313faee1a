"""A claim that is deleted by mistake costs no row, if the user follows the status."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from tests.support.platform.clusters import SYNCHRONOUS, Cluster, Writer
from tests.support.platform.platforms import Platform, broken_invariants, eventually
from tests.system.e2e.commands import command, done

pytestmark = [pytest.mark.cluster, pytest.mark.xdist_group("e2e-deleted-claims")]

NEW_POD = [{"name": "TZ", "value": "UTC"}]


def claim_path(cluster: Cluster, ordinal: int = 0) -> str:
    return f"{cluster.core}/persistentvolumeclaims/pgdata-{cluster.name}-{ordinal}"


def delete_claims(cluster: Cluster) -> None:
    for ordinal in range(len(cluster.pods())):
        cluster.api.call("DELETE", claim_path(cluster, ordinal))
    eventually(lambda: cluster.condition("Degraded")["reason"] == "ClaimDeleted", "the status warns")


def wait_held_back(cluster: Cluster, what: str) -> None:
    expected = f"{what} is held back: PersistentVolumeClaim pgdata-{cluster.name}-0 is marked for deletion"
    eventually(lambda: expected in cluster.condition("Progressing")["message"], expected)


def test_a_second_member_saves_the_only_volume(shared: Platform, new_cluster: Callable[[], Cluster]) -> None:
    cluster = new_cluster().create(numberOfInstances=1)
    cluster.wait_settled(members=1)
    name, pods = cluster.name, cluster.uids()
    with Writer(cluster) as writer:
        writer.progress()
        delete_claims(cluster)
        assert f"pgherd scale {name} 2, then pgherd move {name}" in cluster.condition("Degraded")["message"]

        cluster.change(hibernated=True)
        wait_held_back(cluster, "scale from 1 to 0")
        cluster.change(hibernated=False, env=NEW_POD)
        wait_held_back(cluster, f"recreate Pod/{name}-0")
        assert "is marked for deletion" in " ".join(done(shared, "plan", name).split())
        writer.progress()
        assert cluster.uids() == pods

        command(shared, "scale", name, "2")
        command(shared, "move", name)
        cluster.wait_settled(members=2)
        writer.progress()
    assert not writer.lost()
    assert "deletionTimestamp" not in shared.api.get(claim_path(cluster))["metadata"]
    events = shared.api.get(f"{cluster.core}/events")["items"]
    assert "ClaimDeleted" in {event["reason"] for event in events if event["involvedObject"]["name"] == name}

    delete_claims(cluster)
    shared.api.call("DELETE", cluster.path)
    eventually(lambda: not cluster.children("persistentvolumeclaims"), "a deliberate deletion finishes")


@pytest.mark.long
def test_a_move_replaces_all_volumes(shared: Platform, new_cluster: Callable[[], Cluster]) -> None:
    cluster = new_cluster().create(patroni=SYNCHRONOUS)
    cluster.wait_healthy()
    volumes = set(cluster.resource["status"]["dataVolumes"])
    with Writer(cluster) as writer:
        writer.progress()
        delete_claims(cluster)
        cluster.change(hibernated=True)
        wait_held_back(cluster, "scale from 2 to 1")
        command(shared, "wake", cluster.name)
        command(shared, "move", cluster.name)
        cluster.wait_settled(members=2)
        writer.progress()
    assert not writer.lost()
    assert len(set(cluster.resource["status"]["dataVolumes"]) - volumes) == 2


@pytest.mark.long
def test_a_claim_without_labels_is_saved(shared: Platform, new_cluster: Callable[[], Cluster]) -> None:
    cluster = new_cluster().create(numberOfInstances=1)
    cluster.wait_settled(members=1)
    with cluster.connect() as session:
        session.execute("CREATE TABLE kept AS SELECT 42 AS answer")
    shared.api.merge(claim_path(cluster), {"metadata": {"labels": None}})
    shared.api.call("DELETE", claim_path(cluster))
    cluster.change(hibernated=True)
    wait_held_back(cluster, "scale from 1 to 0")
    command(shared, "wake", cluster.name)
    command(shared, "scale", cluster.name, "2")
    command(shared, "move", cluster.name)
    cluster.wait_settled(members=2)
    assert cluster.ask("SELECT answer FROM kept") == 42


@pytest.mark.long
def test_a_volume_that_was_given_up_is_reported_as_lost(shared: Platform, new_cluster: Callable[[], Cluster]) -> None:
    cluster = new_cluster().create(numberOfInstances=1)
    cluster.wait_settled(members=1)
    volume = shared.api.get(claim_path(cluster))["spec"]["volumeName"]
    delete_claims(cluster)
    cluster.change(env=NEW_POD)
    wait_held_back(cluster, f"recreate Pod/{cluster.name}-0")

    shared.api.merge(claim_path(cluster), {"metadata": {"annotations": {"pgherd.io/release-volume": "true"}}})
    broken = eventually(broken_invariants, "the volume is deleted")
    assert broken == {f"{cluster.name}: the volume of {cluster.name}-0, which leads, was deleted"}
    eventually(lambda: cluster.condition("Degraded")["reason"] == "DataLost", "the status reports the loss")
    assert volume in cluster.condition("Degraded")["message"]
