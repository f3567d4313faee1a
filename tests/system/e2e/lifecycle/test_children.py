"""Creating, changing and removing a cluster's optional objects, and using objects that already exist."""

from __future__ import annotations

import base64
from collections.abc import Iterator

import pytest

from pgherd.api.crd import crds
from pgjobs.keys import APPLIED
from tests.support.platform.clusters import Cluster
from tests.support.platform.localkube_platform import LocalkubePlatform
from tests.support.platform.platforms import Platform, eventually, platform

pytestmark = [pytest.mark.cluster, pytest.mark.xdist_group("e2e-objects")]

DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"

PREPARED = {"username": b"foo_user", "password": b"prepared"}


@pytest.fixture
def cluster(paper: Platform) -> Iterator[Cluster]:
    made = Cluster(paper.api, "acid-children")
    yield made
    delete(made)


def delete(cluster: Cluster) -> None:
    if cluster.api.find(cluster.path):
        cluster.api.call("DELETE", cluster.path)
    eventually(lambda: not cluster.children("services") and not policies(cluster), "nothing is left")


def test_pooler_backup_and_volume(paper: Platform, cluster: Cluster) -> None:
    """A Secret is reused. Pooler and backup job are created, changed and removed. A failed resize is reported."""
    name = "foo-user.acid-children.credentials.postgresql.acid.zalan.do"
    data = {key: base64.b64encode(value).decode() for key, value in PREPARED.items()}
    secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "data": data}
    paper.api.call("POST", f"{paper.core}/secrets", secret)
    cluster.create(numberOfInstances=1, enableConnectionPooler=True, enableLogicalBackup=True)
    pooler, job = f"{paper.apps}/deployments/acid-children-pooler", backup(paper)
    eventually(lambda: paper.api.find(pooler), "the pooler is made")
    eventually(lambda: paper.api.find(job), "the backup job is made")
    eventually(lambda: cluster.ask("SELECT current_user", database="foo", user="foo_user") == "foo_user", "a login")
    assert cluster.password("foo_user") == "prepared"

    cluster.change(connectionPooler={"numberOfInstances": 1}, logicalBackupSchedule="7 7 * * *")
    eventually(lambda: paper.api.get(pooler)["spec"]["replicas"] == 1, "the pooler is changed")
    eventually(lambda: paper.api.get(job)["spec"]["schedule"] == "7 7 * * *", "the backup job is changed")

    cluster.change(volume={"size": "2Gi"})
    eventually(lambda: grown(cluster) or "volume" in str(cluster.resource["status"]["conditions"]), "tried to grow")

    cluster.change(enableConnectionPooler=False, enableLogicalBackup=False)
    eventually(lambda: paper.api.find(pooler) is None, "the pooler is gone")
    eventually(lambda: paper.api.find(job) is None, "the backup job is gone")


def backup(paper: Platform) -> str:
    return f"{paper.api.root('batch/v1')}/cronjobs/logical-backup-acid-children"


def test_environment_and_network_policy_from_the_configuration(paper: Platform, cluster: Cluster) -> None:
    body = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "environment"}, "data": {"COLOUR": "green"}}
    paper.api.call("POST", f"{paper.core}/configmaps", body)
    paper.configure(
        kubernetes={
            "pod_environment_configmap": f"{paper.api.namespace}/environment",
            "enable_network_policies": True,
            "network_policy_operators": ["127.0.0.0/8"],
        }
    )
    try:
        cluster.create(numberOfInstances=0)
        eventually(lambda: "COLOUR" in environment(cluster), "the template has it")
        eventually(lambda: policies(cluster) == {cluster.name}, "the cluster has a policy")
    finally:
        # Wait before the restart, because the next operator would not know of this object.
        delete(cluster)
        assert policies(cluster) == set()
        paper.configure(kubernetes={"pod_environment_configmap": "", "enable_network_policies": False})


def test_patronis_port_of_spilo_is_closed_while_no_other_policy_applies() -> None:
    with platform({"kubernetes": {"network_policy_operators": ["127.0.0.0/8"]}}) as place:
        place.operator.start()
        cluster, path = Cluster(place.api, "acid-spilo"), f"{place.api.root('networking.k8s.io/v1')}/networkpolicies"
        cluster.create(numberOfInstances=1, dockerImage="registry.invalid/spilo-18:absent")
        eventually(lambda: policies(cluster) == {"acid-spilo-patroni"}, "the port is closed")
        theirs = {"metadata": {"name": "deny"}, "spec": {"podSelector": {}, "policyTypes": ["Ingress"]}}
        place.api.call("POST", path, {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", **theirs})
        eventually(lambda: not policies(cluster), "it would widen the other policy")
        place.api.call("DELETE", f"{path}/deny")
        eventually(lambda: policies(cluster), "the port is closed again")
        delete(cluster)


def policies(cluster: Cluster) -> set[str]:
    return set(cluster.children("networkpolicies", "networking.k8s.io/v1"))


def environment(cluster: Cluster) -> set[str]:
    found = cluster.children("statefulsets", "apps/v1").get(cluster.name)
    if found is None:
        return set()
    return {one["name"] for one in found["spec"]["template"]["spec"]["containers"][0]["env"]}


def test_definitions_are_brought_up_to_date_at_the_start(paper: Platform) -> None:
    paths = [f"{DEFINITIONS}/{one['metadata']['name']}" for one in crds()]
    ours = [applied(paper, path) for path in paths]
    paper.operator.stop()
    for path in paths:
        paper.api.merge(path, {"metadata": {"annotations": {APPLIED: "of a previous version"}}})
    paper.operator.start()
    eventually(lambda: [applied(paper, path) for path in paths] == ours, "they are ours again")


@pytest.mark.needs("faults")
def test_deletion_during_a_pass_is_not_forgotten(paper: LocalkubePlatform, cluster: Cluster) -> None:
    """Without a finalizer the deletion is seen once. It arrives during an idle pass, which must not be the last."""
    cluster.create(numberOfInstances=0)
    eventually(lambda: cluster.summary == "Running", "it is made")
    paper.fault("slow", verb="patch", resource="postgresqls.acid.zalan.do", subresource="status", seconds=3)
    try:
        # This changes only the generation in the status.
        cluster.change(maintenanceWindows=["Mon:00:00-23:59"])
        eventually(paper.struck, "the status is being written")
        paper.api.call("DELETE", cluster.path)
        eventually(lambda: not cluster.children("services"), "nothing is left", seconds=60)
    finally:
        paper.clear_faults()


def applied(paper: Platform, path: str) -> str:
    return str(paper.api.get(path)["metadata"]["annotations"][APPLIED])


def grown(cluster: Cluster) -> bool:
    claims = cluster.children("persistentvolumeclaims").values()
    return {one["spec"]["resources"]["requests"]["storage"] for one in claims} == {"2Gi"}
