"""Real nodes are drained, powered off, disconnected, or lose their container engine.

The operator runs in pods, and its leader is killed repeatedly.
"""

from __future__ import annotations

import time
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import pytest

from tests.support.kube.kubectl import Kubectl, kubectl_path
from tests.support.platform.clusters import SYNCHRONOUS, Cluster, Writer
from tests.support.platform.kubernetes_platform import KubernetesPlatform, hack, platform
from tests.support.platform.operator_deployment import Killer, OperatorDeployment
from tests.support.platform.platforms import eventually
from tests.support.safety.sampling import Sampler

__all__ = ["kubectl_path"]

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.disruptive,
    pytest.mark.needs("nodes", "outages"),
    pytest.mark.xdist_group("e2e-nodes"),
]

NAME = "acid-nodes"
LIFE = 20.0
"""The longest time in seconds that an operator leads before it is killed."""


@pytest.fixture(scope="module")
def place() -> Iterator[KubernetesPlatform]:
    seed = time.time_ns()
    print(f"seed {seed}")  # noqa: T201 - shown when it fails
    with (
        platform({"kubernetes": {"enable_finalizers": True}}) as made,
        OperatorDeployment(made) as operators,
        Killer(operators, seed, LIFE),
    ):
        yield made


@pytest.fixture(scope="module")
def spread(place: KubernetesPlatform) -> Iterator[Cluster]:
    """Two members on two nodes. Every test leaves them healthy."""
    cluster = Cluster(place.api, NAME).create(patroni=SYNCHRONOUS)
    yield cluster
    place.api.call("DELETE", cluster.path)
    eventually(lambda: place.api.find(cluster.path) is None, "it is deleted")


@pytest.fixture
def cluster(place: KubernetesPlatform, spread: Cluster) -> Cluster:
    spread.wait_healthy()
    nodes = {place.node_of(pod) for pod in spread.pods()}
    assert len(nodes) == 2, "anti-affinity keeps the members apart"
    return spread


def same(place: KubernetesPlatform, cluster: Cluster) -> Mapping[str, Any]:
    """Return the state that must not change: pods, restarts, lasting processes, claims, primary and database."""
    return {
        "primary": cluster.primary(),
        "timeline": cluster.timeline(),
        "claims": {name: one["metadata"]["uid"] for name, one in cluster.children("persistentvolumeclaims").items()},
        **{
            name: (pod["metadata"]["uid"], place.lasting_pids(name), pod["metadata"].get("deletionTimestamp"))
            for name, pod in cluster.pods().items()
        },
    }


def test_drain_moves_the_primary_first(
    place: KubernetesPlatform, cluster: Cluster, kubectl_path: Path, tmp_path: Path
) -> None:
    """The operator switches over, so that the drain continues after the disruption budget blocked it."""
    kubectl = Kubectl(kubectl_path, place.kubeconfig, tmp_path, place.api.namespace)
    primary, heir = cluster.primary(), cluster.replicas()[0]
    node, before = place.node_of(primary), cluster.timeline()
    with Writer(cluster) as writer:
        writer.progress()
        try:
            drain = ["drain", node, f"--pod-selector=cluster-name={NAME}", "--delete-emptydir-data", "--timeout=240s"]
            assert "drained" in kubectl(*drain)
            writer.progress()
            assert cluster.primary() == heir
            assert cluster.timeline() == before + 1, "one switchover, no failover after it"
            placed = [pod for pod, one in cluster.pods().items() if one["spec"].get("nodeName") == node]
            assert placed == [], "none of its pods remains there"
            eventually(lambda: primary in cluster.condition("Degraded").get("message", ""), "the status says who waits")
        finally:
            kubectl("uncordon", node)
        cluster.wait_healthy()
        assert cluster.primary() == heir
        assert writer.lost() == set()


def test_node_loses_power(place: KubernetesPlatform, cluster: Cluster) -> None:
    primary, heir = cluster.primary(), cluster.replicas()[0]
    node = place.node_of(primary)
    with Writer(cluster) as writer:
        writer.progress()
        hack("node", node, "off")
        try:
            # The dead pod keeps its label, because its Patroni cannot remove it.
            eventually(lambda: cluster.writable(heir), "the other one takes over")
            writer.progress()
            eventually(
                lambda: f"{node} is not ready" in cluster.condition("Degraded")["message"], "the status says why"
            )
        finally:
            hack("node", node, "on")
        cluster.wait_healthy()
        writer.progress()
        assert writer.lost() == set()
    assert cluster.primary() == heir


def test_container_engine_hangs(place: KubernetesPlatform, cluster: Cluster) -> None:
    """Kubernetes cannot start, stop or inspect anything on the node and gives it up. The database keeps running."""
    before = same(place, cluster)
    primary = str(before["primary"])
    node = place.node_of(primary)
    with Writer(cluster, cluster.pods()[primary]["status"]["podIP"]) as writer, Sampler(cluster) as sampler:
        writer.progress()
        hack("component", node, "containerd", "freeze")
        try:
            eventually(
                lambda: f"{node} is not ready" in cluster.condition("Degraded")["message"], "the status says why"
            )
            writer.progress(200)
            assert same(place, cluster) == before
        finally:
            hack("component", node, "containerd", "on")
        cluster.wait_healthy()
        writer.progress()
        assert same(place, cluster) == before, "the cluster is unchanged"
        assert not writer.errors, "a session did not notice"
        assert writer.lost() == set()
    assert all(sample.writable for sample in sampler.samples if sample.pod == primary)


def refused(errors: Sequence[str]) -> bool:
    """PostgreSQL ends all sessions at once, but itself only when it has given up the replica (wal_sender_timeout)."""
    return any("the database system is shutting down" in error or "read-only" in error for error in errors)


def test_network_of_a_node_is_cut(place: KubernetesPlatform, cluster: Cluster) -> None:
    """The primary runs and has clients on its own node, but is isolated. It stops writing before another one starts.

    Each member is watched from its own node. Every row acknowledged on either side exists at the end.
    """
    before = same(place, cluster)
    primary, heir = str(before["primary"]), cluster.replicas()[0]
    node, address = place.node_of(primary), cluster.pods()[primary]["status"]["podIP"]
    nodes = {pod: place.node_of(pod) for pod in cluster.pods()}
    neighbour = Writer(cluster, address, "neighbour", lambda: place.join_network(node))
    with Writer(cluster) as writer, neighbour, Sampler(cluster, lambda pod: place.join_network(nodes[pod])) as sampler:
        writer.progress()
        neighbour.progress()
        hack("node", node, "cut")
        try:
            eventually(lambda: refused(neighbour.errors), "a client there is refused")
            sampler.wait_for_primary({heir})
            writer.progress()
            acknowledged = set(neighbour.acknowledged)
            writer.progress()
            assert neighbour.acknowledged == acknowledged, "nothing more is acknowledged there"
        finally:
            hack("node", node, "on")
        cluster.wait_healthy()
        writer.progress()
        assert writer.lost() | neighbour.lost() == set()
    assert sampler.two_primaries() == []
    after = same(place, cluster)
    assert after["primary"] == heir
    assert after["timeline"] == before["timeline"] + 1
    assert after["claims"] == before["claims"]
