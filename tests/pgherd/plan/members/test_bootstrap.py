"""A bootstrap that stalls: Patroni runs but writes nothing, usually because it lacks permissions."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import msgspec
import pytest

from pgherd.controllers.events import failure_reason
from pgherd.desired.replicas import replica_count
from pgherd.facts.objects.pods import ContainerState, ContainerStatus, Pod, Running, Waiting
from pgherd.facts.objects.workloads import REVISION
from pgherd.plan.members.causes import pods_to_recreate
from pgherd.plan.status.derive import StatusFacts, derive_status, same
from tests.pgherd.plan.worlds import LEADER, One, make_cluster, plan

MUTE = One(role="", label="", started="2026-03-02T11:57:00Z")
"""A pod whose container runs, for three minutes."""
SILENT = "Patroni http://10.0.0.0:8008: GET /cluster: connection refused"


def state(kind: str, part: str) -> dict[str, Any]:
    return {"apiVersion": "v1", "kind": kind, "metadata": {"name": f"acid-demo-{part}", "labels": {}}}


def told(*members: One, patroni: str = SILENT, **around: Any) -> list[str]:
    made = plan(list(members), patroni=patroni, **around)
    (section,) = [section for section in made.sections if section.concern == "bootstrap"]
    return [str(one) for one in section.blocked if one.alarm]


def test_a_hint_is_given_after_three_minutes() -> None:
    assert told(MUTE) == [
        "the first start is held back: Patroni in acid-demo-0 runs, does not answer, and has written no object in "
        "Kubernetes. Most often its ServiceAccount postgres-pod lacks permissions: the role in RoleBinding "
        "postgres-pod must exist and allow what Patroni needs (pgherd's chart and plain manifests have it). "
        "pgherd logs shows the refused requests. "
        "Check with: kubectl auth can-i --list -n pg-demo --as=system:serviceaccount:pg-demo:postgres-pod"
    ]


@pytest.mark.parametrize(
    "young",
    [
        MUTE.but(started="2026-03-02T11:57:01Z"),
        MUTE.but(pod="starting"),
        MUTE.but(pod="crashing"),
        MUTE.but(label="replica"),
    ],
    ids=["three minutes less one second", "no container", "another trouble", "Patroni has labelled it"],
)
def test_a_start_that_may_still_succeed_is_awaited(young: One) -> None:
    assert told(young) == []


@pytest.mark.parametrize("kind", ["ConfigMap", "Endpoints"])
@pytest.mark.parametrize("part", ["config", "leader"])
def test_a_member_that_wrote_an_object_has_the_permissions(kind: str, part: str) -> None:
    assert told(MUTE, extra=[state(kind, part)]) == []


def test_no_hint_if_patroni_answers_or_uses_another_dcs() -> None:
    assert told(LEADER, patroni="") == []
    etcd = {"etcd_host": "etcd:2379"}
    assert told(MUTE, options=etcd, had=etcd) == []


def test_the_condition_needs_action() -> None:
    seen = make_cluster([MUTE], patroni=SILENT)
    late = make_cluster([MUTE.but(started="2026-03-02T09:00:00Z")], patroni=SILENT)
    previous: dict[str, Any] = {"PostgresClusterStatus": "Creating", "observedGeneration": 1}
    statuses = []
    for one in (seen, late):
        made = plan([MUTE], patroni=SILENT)
        previous = derive_status(
            StatusFacts(one.observed, made, replica_count(one.context), previous=previous), "2026-03-02T12:00:00Z"
        )
        statuses.append(previous)
    assert same(*statuses)
    assert previous["PostgresClusterStatus"] == "Creating"
    assert failure_reason(previous["PostgresClusterStatus"]) == "Create"
    (progressing,) = [one for one in previous["conditions"] if one["type"] == "Progressing"]
    assert (progressing["status"], progressing["reason"]) == ("True", "Blocked")
    assert "ServiceAccount postgres-pod lacks permissions" in progressing["message"]


FAILED = ContainerState(waiting=Waiting(reason="CrashLoopBackOff"))


def reasons_after(
    *, restarts: int, initialized: bool = False, revision: str = "old", container: ContainerState = FAILED
) -> dict[str, str]:
    """Why a pod of this revision is recreated, when the StatefulSet's is ``new``."""
    member = One(role="", label="", state="stopped")
    extra = [state("Endpoints", "config")]
    extra[0]["metadata"] |= {"labels": {"cluster-name": "acid-demo"}, "annotations": {"initialize": "7"}}
    cluster = make_cluster([member], extra=extra if initialized else [], options={"kubernetes_use_configmaps": False})
    observed = cluster.observed
    pod, statefulset = observed.child("Pod", "acid-demo-0"), observed.statefulset
    assert isinstance(pod, Pod)
    assert statefulset is not None
    labels = {**pod.metadata.labels, REVISION: revision}
    metadata = msgspec.structs.replace(pod.metadata, labels=labels)
    status = msgspec.structs.replace(
        pod.status, container_statuses=(ContainerStatus(name="postgres", restart_count=restarts, state=container),)
    )
    written = msgspec.structs.replace(statefulset.status, update_revision="new")
    children = {
        **observed.children,
        "Pod": {"acid-demo-0": msgspec.structs.replace(pod, metadata=metadata, status=status)},
        "StatefulSet": {"acid-demo": msgspec.structs.replace(statefulset, status=written)},
    }
    return dict(pods_to_recreate(replace(cluster, observed=replace(observed, children=children))))


def test_a_corrected_manifest_reaches_a_cluster_that_failed_to_bootstrap() -> None:
    """Patroni reads its first configuration once, so a corrected parameter needs a new pod."""
    assert "bootstrap failed" in reasons_after(restarts=2)["acid-demo-0"]
    assert reasons_after(restarts=0) == {}, "it may still be making the cluster, which can take hours"
    assert reasons_after(restarts=2, container=ContainerState(running=Running())) == {}, (
        "it may be restoring data again"
    )
    assert reasons_after(restarts=2, revision="new") == {}
    assert reasons_after(restarts=2, initialized=True) == {}, "Patroni's API tells a cluster that has data"
