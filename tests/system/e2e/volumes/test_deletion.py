"""Deleting a cluster, with and without finalizers: the order, the kept objects and the protections."""

from __future__ import annotations

import json
from collections.abc import Mapping
from itertools import pairwise

import pytest

from tests.support.host.schedules import lasting_today
from tests.support.kube.operation_objects import ask
from tests.support.platform.clusters import Cluster
from tests.support.platform.platforms import Platform, eventually

pytestmark = [pytest.mark.cluster, pytest.mark.xdist_group("e2e-crashes")]

DATE, NAME = "delete-date", "delete-clustername"
PROTECTED = {"delete_annotation_date_key": DATE, "delete_annotation_name_key": NAME}
DEFAULTS = {
    "enable_finalizers": True,
    "enable_persistent_volume_claim_deletion": True,
    "enable_secrets_deletion": True,
    "delete_annotation_date_key": "",
    "delete_annotation_name_key": "",
}
ORDER = (
    ("apps/v1", "statefulsets"),
    ("v1", "pods"),
    ("v1", "persistentvolumeclaims"),
    ("v1", "secrets"),
    ("policy/v1", "poddisruptionbudgets"),
    ("v1", "services"),
    ("v1", "endpoints"),
)
"""The Zalando operator's groups (spec lifecycle 2.6). The last two are deleted together, then the resource."""


def deletions(machine: Platform, since: str, cluster: str) -> Mapping[str, list[int]]:
    """Return the resource versions at which the cluster's children were deleted, by kind, from the watch history."""
    found: dict[str, list[int]] = {}
    for group, plural in (*ORDER, ("acid.zalan.do/v1", "postgresqls")):
        query = f"?watch=1&resourceVersion={since}&timeoutSeconds=1"
        text = machine.api.stream(f"{machine.api.root(group)}/{plural}{query}")
        for line in text.splitlines():
            event = json.loads(line)
            metadata = event["object"]["metadata"]
            mine = metadata.get("labels", {}).get("cluster-name") == cluster or metadata["name"] == cluster
            if event["type"] == "DELETED" and mine:
                found.setdefault(plural, []).append(int(metadata["resourceVersion"]))
    return found


def delete(machine: Platform, cluster: Cluster) -> str:
    """Delete the cluster, and return the resource version before the deletion."""
    version = str(machine.api.get(f"{machine.core}/pods")["metadata"]["resourceVersion"])
    machine.api.call("DELETE", cluster.path)
    return version


def allow(machine: Platform, cluster: Cluster) -> None:
    """The annotations that the configuration asks for."""
    machine.api.merge(cluster.path, {"metadata": {"annotations": {DATE: lasting_today(), NAME: cluster.name}}})


def test_order_of_children(machine: Platform, pair: Cluster) -> None:
    """With a finalizer, the resource stays until the last child is deleted. Claims and Secrets are deleted by
    default.
    """
    cluster = pair
    machine.configure(kubernetes=DEFAULTS)
    since = delete(machine, cluster)
    eventually(lambda: machine.api.find(cluster.path) is None, "it is deleted")
    assert nothing_left(cluster)
    went = deletions(machine, since, cluster.name)
    in_order(went)
    assert min(went["postgresqls"]) > max(version for kind in went if kind != "postgresqls" for version in went[kind])


def test_retained_claims_are_reused(machine: Platform) -> None:
    """The cluster has new Secrets, and a member without data that must not initialize a cluster of its own."""
    kept = {"enable_persistent_volume_claim_deletion": False}
    machine.configure(kubernetes={**DEFAULTS, **PROTECTED, **kept})
    cluster = Cluster(machine.api, "acid-phoenix").create(numberOfInstances=1)
    cluster.wait_settled(members=1)
    with cluster.connect() as session:
        session.execute("CREATE TABLE kept AS SELECT 42 AS answer")
    claims = {name: one["metadata"]["uid"] for name, one in cluster.children("persistentvolumeclaims").items()}
    identifier = cluster.ask("SELECT system_identifier FROM pg_control_system()")
    pods, password = set(cluster.pods()), cluster.password("postgres")

    delete(machine, cluster)
    eventually(lambda: DATE in cluster.condition("Progressing").get("message", ""), "the status says what is missing")
    assert cluster.resource["metadata"]["deletionTimestamp"]
    assert set(cluster.pods()) == pods
    assert cluster.ask("SELECT answer FROM kept") == 42
    allow(machine, cluster)
    eventually(lambda: machine.api.find(cluster.path) is None, "it is deleted")
    left = {plural for group, plural in ORDER if cluster.children(plural, group)}
    assert left == {"persistentvolumeclaims"}
    assert {name: one["metadata"]["uid"] for name, one in cluster.children("persistentvolumeclaims").items()} == claims

    cluster.create(numberOfInstances=2)
    cluster.wait_settled(members=2)
    assert cluster.password("postgres") != password
    assert "bootstrap a new cluster" not in machine.api.get(f"{machine.core}/pods/{cluster.name}-1/log")
    for pod in cluster.pods().values():
        address = pod["status"]["podIP"]
        eventually(lambda at=address: cluster.ask("SELECT answer FROM kept", at) == 42, "the row is in every member")
        assert cluster.ask("SELECT system_identifier FROM pg_control_system()", address) == identifier
    assert cluster.ask("SELECT current_user", database="foo", user="foo_user") == "foo_user"


@pytest.mark.long
def test_the_newest_volume_is_that_of_member_0(machine: Platform) -> None:
    """A new cluster with this name starts from that member, so it must lead before the previous leader is removed."""
    machine.configure(kubernetes={**DEFAULTS, "enable_persistent_volume_claim_deletion": False})
    cluster = Cluster(machine.api, "acid-heir").create(numberOfInstances=2, patroni={"synchronous_mode": True})
    cluster.wait_settled(members=2)
    assert ask(cluster, "Switchover", "to-1", to=f"{cluster.name}-1")["phase"] == "Succeeded"
    cluster.wait_healthy()
    with cluster.connect() as session:
        session.execute("CREATE TABLE kept AS SELECT 42 AS answer")
    delete(machine, cluster)
    eventually(lambda: machine.api.find(cluster.path) is None, "it is deleted")
    cluster.create(numberOfInstances=1)
    cluster.wait_settled(members=1)
    assert cluster.ask("SELECT answer FROM kept") == 42


@pytest.mark.needs("faults")
def test_a_replica_on_a_kept_volume_cannot_overtake_a_slow_member_0(machine: Platform) -> None:
    """The replica stops first, so it lacks the last commits."""
    machine.configure(kubernetes={**DEFAULTS, "enable_persistent_volume_claim_deletion": False})
    cluster = Cluster(machine.api, "acid-tortoise").create(numberOfInstances=1)
    first = f"{cluster.name}-0"
    cluster.wait_settled(members=1)
    cluster.change(numberOfInstances=2)
    cluster.wait_settled(members=2)
    try:
        with cluster.connect() as session:
            machine.fault("status", code=503, times=0, verb="delete", resource="pods", name=first)
            delete(machine, cluster)
            eventually(lambda: set(cluster.pods()) == {first}, "the replica has stopped")
            session.execute("CREATE TABLE kept AS SELECT 42 AS answer")
        machine.clear_faults()
        eventually(lambda: machine.api.find(cluster.path) is None, "it is deleted")

        machine.fault("status", code=503, times=0, pod=first)
        cluster.create(numberOfInstances=2)
        eventually(machine.struck, "member 0 waits for the API server")
        if cluster.children("statefulsets", "apps/v1")[cluster.name]["spec"]["replicas"] > 1:
            eventually(cluster.primary, "the replica wins the race")
    finally:
        machine.clear_faults()
    cluster.wait_settled(members=2)
    assert cluster.ask("SELECT answer FROM kept") == 42


def deleted_with_kept_volumes(machine: Platform, name: str) -> Cluster:
    """Create and delete a cluster. Both of its volumes stay and have the table ``kept``."""
    machine.configure(kubernetes={**DEFAULTS, "enable_persistent_volume_claim_deletion": False})
    cluster = Cluster(machine.api, name).create(numberOfInstances=1)
    cluster.wait_settled(members=1)
    with cluster.connect() as session:
        session.execute("CREATE TABLE kept AS SELECT 42 AS answer")
    cluster.change(numberOfInstances=2)
    cluster.wait_settled(members=2)
    delete(machine, cluster)
    eventually(lambda: machine.api.find(cluster.path) is None, "it is deleted")
    return cluster


def start_without_member_0(machine: Platform, cluster: Cluster) -> None:
    """Remove the annotation, as docs/reference/change-details.md says, and require that the replica takes over."""
    reason = "member 0 was the last leader, so it starts first"
    eventually(lambda: cluster.pods() and reason in cluster.condition("Progressing").get("message", ""), reason)
    assert set(cluster.pods()) == {f"{cluster.name}-0"}
    claim = f"{machine.core}/persistentvolumeclaims/pgdata-{cluster.name}-0"
    machine.api.merge(claim, {"metadata": {"annotations": {"pgherd.io/asleep": None}}})
    eventually(lambda: cluster.primary() == f"{cluster.name}-1", "the replica is the primary")
    assert eventually(lambda: cluster.ask("SELECT answer FROM kept"), "the Service leads to the replica") == 42


@pytest.mark.long
@pytest.mark.needs("faults")
def test_a_replica_on_a_kept_volume_can_replace_a_damaged_member_0(machine: Platform) -> None:
    cluster = deleted_with_kept_volumes(machine, "acid-damaged")
    segments = list(machine.volume(f"{cluster.name}-0").glob("**/pg_wal/0*"))
    assert segments
    for segment in segments:
        segment.unlink()
    cluster.create(numberOfInstances=2)
    start_without_member_0(machine, cluster)
    cluster.wait_settled(members=2)


@pytest.mark.long
@pytest.mark.needs("faults")
def test_a_replica_on_a_kept_volume_can_replace_a_dead_member_0(machine: Platform) -> None:
    cluster = deleted_with_kept_volumes(machine, "acid-dead")
    first = f"{cluster.name}-0"
    with machine.staying_dead(first):
        # Without the API server, member 0 cannot become the leader before it is killed.
        machine.fault("status", code=503, times=0, pod=first)
        cluster.create(numberOfInstances=2)
        eventually(lambda: first in cluster.pods() and machine.pids(first), "member 0 has started")
        machine.kill_pod(first)
        machine.settings(kubernetes={"pod_management_policy": "parallel"})
        try:
            start_without_member_0(machine, cluster)
        finally:
            machine.settings(kubernetes={"pod_management_policy": "ordered_ready"})
    cluster.wait_settled(members=2)


@pytest.mark.long
def test_without_finalizers(machine: Platform) -> None:
    """The resource is removed at once. Protected children keep running and are adopted again.

    If the deletion is allowed, everything except the Secrets is deleted.
    """
    machine.configure(
        kubernetes={**DEFAULTS, **PROTECTED, "enable_finalizers": False, "enable_secrets_deletion": False}
    )
    cluster = Cluster(machine.api, "acid-bare-life").create(numberOfInstances=2)
    cluster.wait_settled(members=2)
    assert not cluster.resource["metadata"].get("finalizers")
    pods = {name: pod["metadata"]["uid"] for name, pod in cluster.pods().items()}
    secrets = set(cluster.children("secrets"))
    delete(machine, cluster)
    assert machine.api.find(cluster.path) is None
    eventually(lambda: machine.operator.idle(), "the operator has seen it")
    assert {name: pod["metadata"]["uid"] for name, pod in cluster.pods().items()} == pods
    assert cluster.ask("SELECT 1") == 1

    cluster.create(numberOfInstances=2)
    cluster.wait_settled(members=2)
    assert {name: pod["metadata"]["uid"] for name, pod in cluster.pods().items()} == pods
    allow(machine, cluster)
    eventually(machine.operator.idle, "the operator has seen the annotations")
    since = delete(machine, cluster)
    eventually(lambda: nothing_left(cluster, but="secrets"), "all children are gone")
    in_order(deletions(machine, since, cluster.name), but="secrets")
    assert set(cluster.children("secrets")) == secrets


def in_order(went: Mapping[str, list[int]], but: str = "") -> None:
    kinds = [plural for _, plural in ORDER if plural != but]
    assert set(went) == {*kinds, "postgresqls"}
    for previous, latter in pairwise(kinds[:-1]):
        assert max(went[previous]) < min(went[latter]), f"{previous} before {latter}"
    assert min(went[kinds[-1]]) > max(went["poddisruptionbudgets"])


def nothing_left(cluster: Cluster, but: str = "") -> bool:
    return not any(cluster.children(plural, group) for group, plural in ORDER if plural != but)
