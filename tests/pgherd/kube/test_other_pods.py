"""An uncached object that serves other pods is left alone."""

from __future__ import annotations

from typing import Any

import pytest

from pgherd.act import objects
from pgherd.errors import Conflict
from pgherd.facts.objects.workloads import LabelSelector
from pgherd.kube.client import Kube
from pgherd.kube.resources import resource_of
from pgherd.observe.surroundings import Surroundings
from pgherd.plan.steps import Apply
from tests.pgherd.kube.conftest import new_namespace
from tests.pgherd.kube.manifests import stateful_set


def budget(key: str, namespace: str) -> dict[str, Any]:
    spec = {"minAvailable": 1, "selector": {"matchLabels": {key: "c"}}}
    return {"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": named(key, namespace), "spec": spec}


def service(key: str, namespace: str) -> dict[str, Any]:
    spec = {"selector": {key: "c"}, "ports": [{"name": "postgresql", "port": 5432}]}
    return {"apiVersion": "v1", "kind": "Service", "metadata": named(key, namespace), "spec": spec}


def members(key: str, namespace: str) -> dict[str, Any]:
    manifest = stateful_set("c", namespace)
    pods = {**manifest["spec"]["template"], "metadata": {"labels": {key: "c"}}}
    spec = {**manifest["spec"], "selector": {"matchLabels": {key: "c"}}, "template": pods}
    return {**manifest, "metadata": named(key, namespace), "spec": spec}


def named(key: str, namespace: str) -> dict[str, Any]:
    return {"name": "c", "namespace": namespace, "labels": {"application": "spilo", "team": "acid", key: "c"}}


@pytest.mark.parametrize("kind", [service, budget, members])
async def test_a_renamed_label_takes_no_service_from_its_pods(kube: Kube, kind: Any) -> None:
    """``cluster_name_label`` was changed and the operator restarted, so it sees none of its clusters' objects."""
    namespace = await new_namespace(kube)
    old, new = kind("cluster-name", namespace), kind("cluster", namespace)
    resource = resource_of(old["kind"])
    await kube.apply(resource, old)
    before = await kube.get(resource.of(old))
    with pytest.raises(Conflict, match="selects other pods"):
        await objects.apply(kube, Apply(reason="it does not exist", manifest=new))
    assert (await kube.get(resource.of(old))) == before
    # An object that only lost its label gets it back.
    await objects.apply(kube, Apply(reason="it does not exist", manifest=old))


def workload(kind: str, namespace: str, container: str, labels: dict[str, str]) -> dict[str, Any]:
    pods = {"metadata": {"labels": {"c": "c"}}, "spec": {"containers": [{"name": container, "image": "i"}]}}
    spec = {"replicas": 0, "selector": {"matchLabels": {"c": "c"}}, "template": pods}
    metadata = {"name": "c", "namespace": namespace, "labels": labels}
    return {"apiVersion": "apps/v1", "kind": kind, "metadata": metadata, "spec": spec}


async def test_a_pooler_without_the_cluster_s_label_loses_its_other_program(kube: Kube) -> None:
    namespace, resource = await new_namespace(kube), resource_of("Deployment")
    labels = {"application": "db-connection-pooler", "connection-pooler": "c"}
    await kube.create(resource, workload("Deployment", namespace, "other", labels))
    ours = workload("Deployment", namespace, "connection-pooler", {**labels, "cluster-name": "c"})
    await objects.apply(kube, Apply(reason="it does not exist", manifest=ours))
    live = await kube.get(resource.whole().of(ours))
    assert [one["name"] for one in live["spec"]["template"]["spec"]["containers"]] == ["connection-pooler"]


@pytest.mark.parametrize("kind", ["Deployment", "StatefulSet"])
async def test_another_program_without_labels_is_left_alone(kube: Kube, kind: str) -> None:
    namespace, resource = await new_namespace(kube), resource_of(kind)
    other = await kube.create(resource, workload(kind, namespace, "other", {}))
    ours = workload(kind, namespace, "ours", {"cluster-name": "c"})
    with pytest.raises(Conflict, match=r"exists with other containers \(other\); delete it"):
        await objects.apply(kube, Apply(reason="it does not exist", manifest=ours))
    assert (await kube.get(resource.of(ours))).spec == other.spec


async def test_a_budget_without_our_label_is_seen_when_a_drain_begins(kube: Kube) -> None:
    namespace, surroundings = await new_namespace(kube), Surroundings(kube)
    assert await surroundings.budgets(namespace, fresh=False) == {}
    await kube.apply(resource_of("PodDisruptionBudget"), budget("mine", namespace))
    assert await surroundings.budgets(namespace, fresh=False) == {}
    assert await surroundings.budgets(namespace, fresh=True) == {"c": LabelSelector(match_labels={"mine": "c"})}
