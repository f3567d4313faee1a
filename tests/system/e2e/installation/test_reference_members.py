"""Behavior of members that Zalando users rely on (spec lifecycle 10), with only the Zalando ClusterRole.

Covers points 3 to 5, 7, 8 and 18. See also :mod:`tests.system.e2e.installation.test_reference_objects`.
"""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.support.kube.kubectl import Kubectl, kubectl_path
from tests.support.platform.clusters import SYNCHRONOUS, Cluster
from tests.support.platform.platforms import Platform, eventually

__all__ = ["kubectl_path"]

pytestmark = [pytest.mark.cluster, pytest.mark.xdist_group("e2e-reference-members")]

FLAG = "zalando-postgres-operator-rolling-update-required"


@pytest.fixture(scope="module")
def pair(bare: Platform) -> Iterator[Cluster]:
    """A cluster of two members. Every test leaves them healthy."""
    cluster = Cluster(bare.api, "acid-pair").create(patroni=SYNCHRONOUS)
    cluster.wait_settled(members=2)
    yield cluster
    bare.api.call("DELETE", cluster.path)
    eventually(lambda: bare.api.find(cluster.path) is None, "it is deleted")


@pytest.mark.long
def test_settings_reach_patroni_without_new_pods(
    pair: Cluster, bare: Platform, kubectl_path: Path, tmp_path: Path
) -> None:
    """A slot added directly in Patroni survives. The manifest's slots follow the manifest."""
    kubectl = Kubectl(kubectl_path, bare.kubeconfig, tmp_path, bare.api.namespace)
    pods, primary = pair.uids(), pair.primary()
    slots = {"one": {"type": "physical"}, "two": {"type": "physical"}}
    pair.change(
        postgresql={"parameters": {"max_connections": "60", "wal_level": "logical"}},
        patroni={"ttl": 29, "loop_wait": 3, "retry_timeout": 9, "failsafe_mode": True, "slots": slots},
    )

    def here() -> Any:
        return pair.patroni(primary, "config") or {}

    eventually(lambda: (here().get("slots") or {}).keys() == slots.keys(), "the slots are there")
    expected = {"ttl": 29, "loop_wait": 3, "retry_timeout": 9, "synchronous_mode": True, "failsafe_mode": True}
    eventually(lambda: expected.items() <= here().items(), "so are the settings")
    address = pair.pods()[primary]["status"]["podIP"]
    by_hand = {"by_hand": {"type": "physical"}}
    asked = pair.api.pool.request("PATCH", f"http://{address}:8008/config", json={"slots": by_hand})
    assert asked.status == 401, "outside the pod, Patroni requires its password"
    kubectl("exec", primary, "--", "patronictl", "edit-config", "--force", "--set", "slots.by_hand.type=physical")
    changed = {"type": "logical", "database": "foo", "plugin": "pgoutput"}
    pair.change(patroni={"slots": {"one": None, "two": changed}})
    eventually(lambda: here()["slots"] == {"two": changed, **by_hand}, "changed, removed, and kept")
    for pod in pods:
        where = pair.pods()[pod]["status"]["podIP"]
        eventually(lambda where=where: pair.ask("SHOW max_connections", where) == "60", f"{pod} has the parameter")
    pair.wait_healthy()
    assert pair.uids() == pods


@pytest.mark.long  # test_life.py has a rolling update
def test_a_flag_on_the_primary_pod(pair: Cluster) -> None:
    """The primary switches over and is recreated."""
    before, primary = pair.uids(), pair.primary()
    marks = {"metadata": {"annotations": {FLAG: "true"}}}
    pair.api.merge(f"{pair.core}/pods/{primary}", marks)
    eventually(lambda: pair.uids().get(primary, before[primary]) != before[primary], "its pod is another one")
    pair.wait_healthy()
    assert pair.primary() != primary
    assert {name: uid for name, uid in pair.uids().items() if name != primary}.items() <= before.items()


@pytest.mark.long  # tests/pgherd/plan/comparison/test_template.py has the rule
def test_lazy_image(bare: Platform, pair: Cluster) -> None:
    """Pods keep their image until they are recreated or the option is removed."""
    path = f"{bare.apps}/statefulsets/{pair.name}"
    previous = bare.api.get(path)["spec"]["template"]["spec"]["containers"][0]["image"]
    # Another name of the same image.
    image = previous.replace("ghcr.io/", "docker.io/") if previous.startswith("ghcr.io/") else f"{previous}-2"
    before = pair.uids()
    bare.settings(enable_lazy_spilo_upgrade=True, docker_image=image)
    eventually(
        lambda: bare.api.get(path)["spec"]["template"]["spec"]["containers"][0]["image"] == image, "the StatefulSet"
    )
    unchecked = "the last check of the pod template: its pod was refused"  # this role may not create pods
    eventually(lambda: unchecked in pair.condition("ConfigurationValid")["message"], "the status says so")
    pair.wait_healthy()
    assert pair.uids() == before
    (replica,) = pair.replicas()
    bare.api.call("DELETE", f"{bare.core}/pods/{replica}")

    def images() -> dict[str, str]:
        return {name: pod["spec"]["containers"][0]["image"] for name, pod in pair.pods().items()}

    eventually(lambda: images().get(replica) == image, "the deleted pod comes back with it")
    pair.wait_healthy()
    assert sorted(images().values()) == sorted([previous, image])
    bare.settings(enable_lazy_spilo_upgrade=False)
    eventually(lambda: set(images().values()) == {image}, "the other follows")
    pair.wait_healthy()


@pytest.mark.long  # test_life.py scales, test_claims.py has the claims
def test_scaling_and_claims(bare: Platform, pair: Cluster) -> None:
    def claims() -> set[str]:
        return {name.rpartition("-")[2] for name in pair.children("persistentvolumeclaims")}

    pair.change(numberOfInstances=3)
    pair.wait_settled(members=3)
    policy = {"when_deleted": "retain", "when_scaled": "delete"}
    bare.settings(kubernetes={"persistent_volume_claim_retention_policy": policy})
    retention = "persistentVolumeClaimRetentionPolicy"
    path = f"{bare.apps}/statefulsets/{pair.name}"
    eventually(lambda: bare.api.get(path)["spec"][retention]["whenScaled"] == "Delete", "the policy")
    pair.change(numberOfInstances=2)
    eventually(lambda: claims() == {"0", "1"}, "the claim goes with its member")
    bare.settings(kubernetes={"persistent_volume_claim_retention_policy": {**policy, "when_scaled": "retain"}})
    eventually(lambda: bare.api.get(path)["spec"][retention]["whenScaled"] == "Retain", "the policy")
    pair.change(numberOfInstances=1)
    pair.wait_settled(members=1)
    assert claims() == {"0", "1"}
    pair.change(numberOfInstances=2)
    pair.wait_healthy()


@pytest.mark.long  # test_standbys.py has a standby
def test_standby_from_copied_secrets(bare: Platform, pair: Cluster) -> None:
    standby = Cluster(bare.api, "acid-standby")
    tail = "credentials.postgresql.acid.zalan.do"
    for role in ("postgres", "standby"):
        data = bare.api.get(f"{bare.core}/secrets/{role}.{pair.name}.{tail}")["data"]
        metadata = {"name": f"{role}.{standby.name}.{tail}"}
        secret = {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": data}
        bare.api.call("POST", f"{bare.core}/secrets", secret)
    source = {"standby_host": pair.service_address(), "standby_port": "5432"}
    standby.create(numberOfInstances=1, standby=source, users={}, databases={})
    with pair.connect() as session:
        session.execute("CREATE TABLE copied AS SELECT 42 AS answer")
    eventually(lambda: standby.ask("SELECT answer FROM copied WHERE pg_is_in_recovery()") == 42, "it follows")
    bare.api.call("DELETE", standby.path)
    eventually(lambda: bare.api.find(standby.path) is None, "it is deleted")


@pytest.mark.long  # tests/pgherd/desired checks the pods, and plan/comparison/test_template.py that they are recreated
def test_nodes(bare: Platform, pair: Cluster) -> None:
    """Changing the node options recreates all pods."""
    ready = {"lifecycle-status": "ready"}
    for node in bare.api.get("/api/v1/nodes")["items"]:
        bare.api.merge(f"/api/v1/nodes/{node['metadata']['name']}", {"metadata": {"labels": ready}})
    before = set(pair.uids().values())
    tolerated = {"key": "postgres", "operator": "Exists", "effect": "NoExecute"}
    bare.settings(
        kubernetes={
            "node_readiness_label": ready,
            "toleration": tolerated,
            "enable_pod_antiaffinity": True,
            "pod_antiaffinity_preferred_during_scheduling": True,
        }
    )
    eventually(lambda: not before & set(pair.uids().values()), "both pods are new")
    pair.wait_healthy()
    for pod in pair.pods().values():
        assert tolerated in pod["spec"]["tolerations"]
        assert {"nodeAffinity", "podAntiAffinity"} <= pod["spec"]["affinity"].keys()
