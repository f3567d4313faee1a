"""Replicas are evicted one at a time, and their budget never holds a drain for good."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import msgspec
import pytest

from pgherd.desired.backup_proof import desired_proof_job
from pgherd.desired.labels import base_labels
from pgherd.desired.logical_backup import desired_backup_job
from pgherd.desired.manifest import revealed
from pgherd.facts.objects.workloads import LabelSelector, PodDisruptionBudget, Requirement
from pgherd.facts.unknown import Unknown
from pgherd.plan.children.disruption_budgets import KIND, PATIENCE, plan_disruption
from pgherd.plan.cluster import Cluster
from pgherd.plan.steps import Apply
from pgjobs.keys import APPLIED
from tests.pgherd.desired.contexts import context, manifest
from tests.pgherd.desired.golden.files import JOB_ANNOTATIONS
from tests.pgherd.plan.worlds import LEADER, REPLICA, make_cluster, seeing
from tests.support.host.polling import eventually
from tests.support.kube.kubeservers import KubeServer, own_kubernetes, start_kube_controller_manager

THREE = [LEADER, REPLICA, REPLICA]
OWN = f"{KIND}/acid-demo-repl"
MERGE = {"Content_Type": "application/merge-patch+json"}


def steps(cluster: Cluster) -> list[str]:
    return [step.describe() for step in plan_disruption(cluster)]


def test_it_gives_way_to_a_budget_of_the_user() -> None:
    cluster = make_cluster(THREE)
    for role, expected in (("master", [f"delete {OWN}"]), ("replica", [])):
        selector = LabelSelector(match_expressions=(Requirement(key="spilo-role", operator="NotIn", values=(role,)),))
        assert steps(seeing(cluster, budgets={"mine": selector})) == expected
    assert f"create {OWN}" in steps(seeing(cluster, children={}))
    assert f"create {OWN}" not in steps(seeing(cluster, children={}, budgets=Unknown("forbidden")))


def test_it_never_exists_with_a_budget_for_all_members() -> None:
    narrow, wide = (
        make_cluster(THREE),
        make_cluster(THREE, options={"pdb_master_label_selector": False}),
    )
    assert steps(seeing(wide, children=narrow.observed.children)) == [f"delete {OWN}"]
    assert steps(seeing(narrow, children=wide.observed.children)) == [f"apply {KIND}/postgres-acid-demo-pdb"]


@pytest.mark.parametrize("job", [desired_proof_job, desired_backup_job])
@pytest.mark.parametrize("own", [{}, {"karpenter.sh/do-not-disrupt": "false"}])
def test_consolidation_spares_jobs_unless_the_user_says_otherwise(job: Any, own: dict[str, str]) -> None:
    made = job(context(manifest(enableBackupProof=True, enableLogicalBackup=True, podAnnotations=own)))
    assert made["spec"]["jobTemplate"]["spec"]["template"]["metadata"]["annotations"] == JOB_ANNOTATIONS | own


@pytest.fixture
def server(tmp_path: Path) -> Iterator[KubeServer]:
    with own_kubernetes(tmp_path) as made, start_kube_controller_manager(made, tmp_path, "disruption") as manager:
        yield made
        manager.kill()


@pytest.mark.system
def test_evictions_on_a_real_api_server(server: KubeServer) -> None:
    cluster = make_cluster(THREE)
    namespace = f"namespaces/{cluster.context.namespace}"
    pods, budgets = f"/api/v1/{namespace}/pods", f"/apis/policy/v1/{namespace}/poddisruptionbudgets"
    server.call("POST", "/api/v1/namespaces", {"metadata": {"name": cluster.context.namespace}})
    made = server.call("POST", f"/apis/apps/v1/{namespace}/statefulsets", revealed(cluster.statefulset)).body
    owner = {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "acid-demo", "uid": made["metadata"]["uid"]}

    def set_ready(pod: int, ready: bool) -> None:
        status = {"phase": "Running", "conditions": [{"type": "Ready", "status": str(ready)}]}
        server.call("PATCH", f"{pods}/acid-demo-{pod}/status", {"status": status}, **MERGE)

    def create(pod: int, role: str) -> None:
        labels = {**base_labels(cluster.context), "spilo-role": role}
        metadata = {"name": f"acid-demo-{pod}", "labels": labels, "ownerReferences": [{**owner, "controller": True}]}
        server.call("POST", pods, {"metadata": metadata, "spec": {"containers": [{"name": "postgres", "image": "x"}]}})
        set_ready(pod, True)

    def evict(pod: int, query: str = "") -> int:
        body = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": f"acid-demo-{pod}"}}
        return server.call("POST", f"{pods}/acid-demo-{pod}/eviction{query}", body).code

    def expect(*codes: int, after: timedelta = timedelta()) -> None:
        """Run passes until an eviction of each member would get these answers."""

        def answers() -> tuple[int, ...]:
            views = msgspec.json.decode(
                msgspec.json.encode(server.call("GET", budgets).body["items"]), type=list[PodDisruptionBudget]
            )
            seen = seeing(cluster, children={KIND: {one.metadata.name: one for one in views}})
            for step in plan_disruption(replace(seen, now=datetime.now(UTC) + after)):
                if isinstance(step, Apply):
                    metadata = {**step.manifest["metadata"], "annotations": {APPLIED: "by a test"}}
                    path, body = (
                        f"{budgets}/{metadata['name']}?fieldManager=pgherd",
                        {**step.manifest, "metadata": metadata},
                    )
                    assert server.call("PATCH", path, body, Content_Type="application/apply-patch+yaml").code < 300
            return tuple(evict(pod, "?dryRun=All") for pod in range(3))

        eventually(lambda: answers() == codes, f"evictions get {codes}")

    for pod, role in enumerate(("master", "replica", "replica")):
        create(pod, role)
    expect(429, 201, 201)
    assert (evict(1), evict(2)) == (201, 429)
    expect(429, 404, 429)
    expect(429, 404, 201, after=PATIENCE)
    expect(429, 404, 201)

    create(1, "replica")
    eventually(
        lambda: server.call("GET", f"{budgets}/acid-demo-repl").body["status"]["currentHealthy"] == 2, "it counts"
    )
    expect(429, 201, 201)
    set_ready(1, False)
    expect(429, 201, 429)
    set_ready(2, False)
    expect(429, 201, 201)

    # Two budgets for one pod would give 500.
    set_ready(1, True)
    server.call("PATCH", f"{pods}/acid-demo-1", {"metadata": {"labels": {"critical-operation": "true"}}}, **MERGE)
    expect(429, 429, 201)
