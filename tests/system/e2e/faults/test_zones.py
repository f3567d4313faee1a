"""Commits wait for a member in another zone."""

from __future__ import annotations

import pytest

from pgherd.facts.zones import ZONE
from tests.support.kube.kubectl import Kubectl, kubectl_path
from tests.support.platform.clusters import CONFIRMING, Cluster, Writer
from tests.support.platform.platforms import eventually
from tests.system.e2e.commands import done

__all__ = ["kubectl_path"]

pytestmark = [pytest.mark.cluster, pytest.mark.long]


def confirming(cluster: Cluster):
    members = (cluster.patroni(cluster.primary()) or {}).get("members", ())
    return {one["name"] for one in members if one["role"] in CONFIRMING}


@pytest.mark.needs("folders")
@pytest.mark.parametrize("mode", [True, "quorum"])
def test_a_member_in_the_zone_of_the_primary_only_stands_in(shared, new_cluster, kubectl_path, tmp_path, mode):
    """The node has no zone, so the operator keeps those that the test writes."""
    kubectl = Kubectl(kubectl_path, shared.kubeconfig, tmp_path, shared.api.namespace)
    cluster = new_cluster().create(numberOfInstances=3, spreadMembers=True, patroni={"synchronous_mode": mode})
    cluster.wait_settled(members=3)
    assert "has no known label" in cluster.condition("SurvivesZoneLoss")["message"]
    primary, near = cluster.primary(), min(eventually(lambda: confirming(cluster), "a member confirms commits"))
    (far,) = set(cluster.replicas()) - {near}
    zones = f"postgresql.pgherd.zones={{{primary}: a, {near}: a, {far}: b}}"
    with Writer(cluster) as writer:
        kubectl("exec", primary, "--", "patronictl", "edit-config", "--force", "-s", zones)
        eventually(lambda: confirming(cluster) == {far}, "only the member in the other zone confirms")
        writer.progress()
        shared.api.call("DELETE", f"{cluster.core}/pods/{far}")
        eventually(lambda: confirming(cluster) == {near}, "the other member stands in")
        eventually(lambda: confirming(cluster) == {far}, "the member takes over again")
        writer.progress()
    assert not writer.lost()


@pytest.mark.disruptive
@pytest.mark.needs("nodes", "outages")
def test_the_zones_of_the_nodes_decide(shared, new_cluster):
    nodes = [f"/api/v1/nodes/{node['metadata']['name']}" for node in shared.api.get("/api/v1/nodes")["items"]]
    try:
        for node in nodes:
            shared.api.merge(node, {"metadata": {"labels": {ZONE: node.rpartition("/")[2]}}})
        cluster = new_cluster().create(numberOfInstances=3, spreadMembers=True)
        cluster.wait_settled(members=3)
        assert len(set(map(shared.node_of, cluster.pods()))) == 2
        assert cluster.condition("SurvivesZoneLoss")["reason"] == "Asynchronous"
        cluster.change(patroni={"synchronous_mode": True})
        for _ in range(2):
            eventually(lambda: cluster.condition("SurvivesZoneLoss")["status"] == "True", "commits are in two zones")
            (standby,) = eventually(lambda: confirming(cluster), "a member confirms commits")
            assert shared.node_of(standby) != shared.node_of(cluster.primary())
            done(shared, "switchover", cluster.name, "--yes")
            cluster.wait_settled(members=3)
    finally:
        for node in nodes:
            shared.api.merge(node, {"metadata": {"labels": {ZONE: None}}})
