"""Invalid manifests are refused by the API server, or reported in a condition and an event. Other clusters go on."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.support.kube.kubectl import Kubectl, kubectl_path
from tests.support.platform.clusters import Cluster, manifest
from tests.support.platform.platforms import ApiRefusal, Platform, eventually

__all__ = ["kubectl_path"]

pytestmark = [pytest.mark.cluster, pytest.mark.xdist_group("e2e-objects")]


@pytest.fixture
def kubectl(paper: Platform, kubectl_path: Path, tmp_path: Path) -> Kubectl:
    return Kubectl(kubectl_path, paper.kubeconfig, tmp_path, paper.api.namespace)


@pytest.fixture
def cluster(paper: Platform, request: pytest.FixtureRequest) -> Iterator[Cluster]:
    made = Cluster(paper.api, getattr(request, "param", "acid-faulty"))
    yield made
    if paper.api.find(made.path):
        paper.api.call("DELETE", made.path)
    eventually(lambda: not made.children("services"), "nothing is left")


def warnings(cluster: Cluster) -> list[str]:
    """Return the reason and message of the cluster's warning events."""
    found = cluster.api.get(f"{cluster.core}/events?fieldSelector=involvedObject.name%3D{cluster.name}")["items"]
    return [f"{one['reason']}: {one['message']}" for one in found if one["type"] == "Warning"]


@pytest.mark.parametrize(
    ("spec", "path"),
    [
        ({"numberOfInstances": "two"}, "spec.numberOfInstances"),
        ({"postgresql": {"version": "9.6"}}, "spec.postgresql.version"),
        ({"volume": {"size": "much"}}, "spec.volume.size"),
        ({"users": {"x": ["superduper"]}}, "spec.users.x"),
        ({"maintenanceWindows": ["Sometimes"]}, "spec.maintenanceWindows[0]"),
        ({"teamId": None}, "spec.teamId"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_schema_refuses(paper: Platform, cluster: Cluster, spec: Mapping[str, Any], path: str) -> None:
    with pytest.raises(ApiRefusal, match="422") as refusal:
        cluster.create(**spec)
    assert path in str(refusal.value)
    assert paper.api.find(cluster.path) is None


def test_kubectl_names_the_fault(kubectl: Kubectl) -> None:
    """Broken YAML never leaves kubectl; an unknown field is refused by its strict validation."""
    assert "error converting YAML" in kubectl("apply", "-f", "-", stdin="kind: postgresql\n  spec: {", fails=True)
    unknown = manifest("acid-faulty", replicas=3)
    said = kubectl("apply", "-f", "-", stdin=yaml.safe_dump(unknown), fails=True)
    assert 'unknown field "spec.replicas"' in said
    assert "422" not in said


def test_unknown_field_is_pruned_without_validation(paper: Platform, cluster: Cluster) -> None:
    cluster.create(numberOfInstances=0, replicas=3)
    eventually(lambda: cluster.summary == "Running", "it is made")
    assert "replicas" not in cluster.resource["spec"]


STORED = [
    # The manifest cannot be decoded, so nothing is created.
    ("acid-clone", {"clone": {"cluster": "x" * 70}}, {"clone": None}, "ConfigurationValid", "spec.clone"),
    # The manifest passes the schema, but none of its roles can be created.
    ("acid-name", {"users": {"bad role": []}}, {"users": {"bad role": None}}, "ConfigurationValid", "bad role"),
    ("acid-flags", {"users": {"torn": ["login", "nologin"]}}, {"users": {"torn": None}}, "ConfigurationValid", "torn"),
    # The manifest can be decoded, but its objects cannot be built.
    (
        "acid-volumes",
        {"additionalVolumes": [{"name": "x", "mountPath": "/y", "volumeSource": {"nonsense": {}}}]},
        {"additionalVolumes": None},
        "ConfigurationValid",
        "spec.additionalVolumes[0].volumeSource",
    ),
]


@pytest.mark.parametrize(("cluster", "spec", "fix", "condition", "named"), STORED, indirect=["cluster"])
def test_stored_fault_is_reported_and_fixed(
    paper: Platform,
    cluster: Cluster,
    spec: Mapping[str, Any],
    fix: Mapping[str, Any],
    condition: str,
    named: str,
) -> None:
    cluster.create(numberOfInstances=0, **spec)
    eventually(lambda: cluster.summary == "CreateFailed", "the status says so")
    assert cluster.condition(condition)["status"] == "False"
    assert named in cluster.condition(condition)["message"]
    assert not cluster.children("statefulsets", "apps/v1")
    eventually(lambda: any(one.startswith("Create: ") and named in one for one in warnings(cluster)), "an event tells")

    neighbour = Cluster(paper.api, f"{cluster.name}-neighbour").create(numberOfInstances=0)
    eventually(lambda: neighbour.summary == "Running", "others go on")
    paper.api.call("DELETE", neighbour.path)

    cluster.change(**fix)
    eventually(lambda: cluster.summary == "Running", "corrected, it is made")
    assert cluster.condition(condition)["status"] == "True"
    children = versions(cluster)
    cluster.change(**spec)
    eventually(lambda: cluster.summary == "UpdateFailed", "a bad change is a failed update")
    assert versions(cluster) == children, "what is there stays as it is"


def versions(cluster: Cluster) -> Mapping[str, Any]:
    """Return the children without the parts that change when Kubernetes writes a StatefulSet's status."""
    volatile = {"resourceVersion": None, "managedFields": None}
    return {
        f"{plural}/{name}": {**one, "metadata": one["metadata"] | volatile, "status": None}
        for plural, group in (("services", "v1"), ("secrets", "v1"), ("statefulsets", "apps/v1"))
        for name, one in cluster.children(plural, group).items()
    }


@pytest.mark.parametrize("cluster", ["acid-" + "n" * 55], indirect=True)
def test_name_too_long(paper: Platform, cluster: Cluster) -> None:
    """The API server stores up to 253 characters. A label of the pods has 63, of which 11 are for the revision."""
    cluster.create(numberOfInstances=0)
    eventually(lambda: cluster.summary == "CreateFailed", "the status says so")
    eventually(lambda: "at most 52 characters" in cluster.condition("ConfigurationValid")["message"], "with the cure")
    assert not cluster.children("services"), "nothing is made for it"
    eventually(lambda: any("at most 52 characters" in one for one in warnings(cluster)), "an event tells")
    paper.api.call("DELETE", cluster.path)
    eventually(lambda: paper.api.find(cluster.path) is None, "it can be deleted")
