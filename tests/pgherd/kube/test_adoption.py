"""Adopting the Zalando operator's objects changes only their owner."""

from __future__ import annotations

import json
from typing import Any

import pytest

from pgherd.errors import Conflict
from pgherd.facts.objects import decoding, fingerprint
from pgherd.kube.adoption import adopt, taken_over
from pgherd.kube.call import Call
from pgherd.kube.client import Kube
from pgherd.kube.resources import SERVICES, STATEFUL_SETS, Ref, Resource
from tests.pgherd.kube.conftest import new_namespace, patch_externally
from tests.pgherd.kube.manifests import service, stateful_set

THEM = frozenset({"postgres-operator"})
WITH_SPEC: dict[str, Any] = {"kind": "Deployment", "spec": {}}
WITH_METADATA: dict[str, Any] = {"kind": "Secret", "metadata": {}}


async def written_by_the_reference(kube: Kube, resource: Resource[Any], manifest: dict[str, Any]) -> None:
    ref = resource.of(manifest)
    manager = {"fieldManager": "postgres-operator"}
    await kube.connection.fetch(Call("POST", resource.path(ref.namespace), "create", manager, decoding.plain(manifest)))


async def cluster_ip(kube: Kube, service: Ref[Any]) -> str:
    answer = json.loads(await kube.connection.fetch(Call("GET", service.path, "read")))
    return str(answer["spec"]["clusterIP"])


async def test_obsolete_fields_are_removed_only_after_the_adoption(kube: Kube) -> None:
    namespace = await new_namespace(kube)
    old = service("c", namespace)
    old["metadata"]["annotations"] = {"of-the-reference": "x"}
    old["spec"]["publishNotReadyAddresses"] = True
    await written_by_the_reference(kube, SERVICES, old)
    ref, desired = SERVICES.of(old), service("c", namespace)
    assert (await kube.get(ref)).metadata.adoptable, "seen before our first apply"
    applied = await kube.apply(SERVICES, desired)
    assert "publishNotReadyAddresses" in (await kube.get(SERVICES.whole().of(old)))["spec"], "so it must be adopted"
    assert applied.metadata.adoptable
    address = await cluster_ip(kube, ref)

    assert await adopt(kube, desired) is True
    adopted = await kube.apply(SERVICES, desired)
    assert "publishNotReadyAddresses" not in (await kube.get(SERVICES.whole().of(old)))["spec"]
    assert "of-the-reference" in adopted.metadata.annotations, "a load balancer may read it"
    assert not adopted.metadata.adoptable
    assert adopted.metadata.uid == applied.metadata.uid
    assert await cluster_ip(kube, ref) == address
    assert fingerprint.is_current(adopted.metadata.annotations, adopted.metadata.ownership, desired)
    assert await adopt(kube, desired) is False


async def test_an_up_to_date_stateful_set_keeps_its_generation(kube: Kube) -> None:
    """Adopting a running cluster must not touch its pods: no new template, no new revision."""
    namespace = await new_namespace(kube)
    manifest = stateful_set("c", namespace)
    await written_by_the_reference(kube, STATEFUL_SETS, manifest)
    before = await kube.get(STATEFUL_SETS.whole().at(namespace, "c"))
    assert await adopt(kube, manifest) is True
    applied = await kube.apply(STATEFUL_SETS, manifest)
    after = await kube.get(STATEFUL_SETS.whole().at(namespace, "c"))
    assert after["spec"] == before["spec"]
    assert after["metadata"]["generation"] == before["metadata"]["generation"]
    assert fingerprint.is_current(applied.metadata.annotations, applied.metadata.ownership, manifest)


async def test_fields_of_other_managers_stay_theirs(kube: Kube) -> None:
    namespace = await new_namespace(kube)
    manifest = service("c", namespace)
    await written_by_the_reference(kube, SERVICES, manifest)
    await patch_externally(kube, SERVICES.of(manifest), {"metadata": {"labels": {"theirs": "x"}}})
    await adopt(kube, manifest)
    applied = await kube.apply(SERVICES, manifest)
    assert applied.metadata.labels["theirs"] == "x"
    assert applied.metadata.updated_by == ("kubectl-edit",)


def entry(manager: str, operation: str, fields: Any, subresource: str = "") -> dict[str, Any]:
    found = {"manager": manager, "operation": operation, "apiVersion": "v1", "fieldsType": "FieldsV1"}
    return {**found, "fieldsV1": fields} | ({"subresource": subresource} if subresource else {})


async def test_a_change_in_the_middle_of_an_adoption_is_a_conflict(kube: Kube, monkeypatch: pytest.MonkeyPatch) -> None:
    """A conflict is transient and is not reported. The Deployment controller causes one at each adoption."""
    namespace = await new_namespace(kube)
    manifest = service("c", namespace)
    await written_by_the_reference(kube, SERVICES, manifest)
    read = kube.get

    async def read_before_external_write(ref: Ref[Any]) -> Any:
        answer = await read(ref)
        await kube.patch(ref, {"metadata": {"labels": {"written-after": answer["metadata"]["resourceVersion"]}}})
        return answer

    monkeypatch.setattr(kube, "get", read_before_external_write)
    with pytest.raises(Conflict):
        await adopt(kube, manifest)


def test_entries_are_merged_into_one_and_status_is_left_alone() -> None:
    ours = entry("pgherd", "Apply", {"f:spec": {"f:type": {}}})
    theirs = entry("postgres-operator", "Update", {"f:spec": {"f:ports": {".": {}, 'k:{"port":1}': {}}}})
    status = entry("postgres-operator", "Update", {"f:status": {}}, "status")
    other = entry("kubectl", "Update", {"f:data": {}})
    merged = {"f:spec": {"f:type": {}, "f:ports": {".": {}, 'k:{"port":1}': {}}}}
    assert taken_over([ours, theirs, status, other], THEM, WITH_SPEC) == [
        entry("pgherd", "Apply", merged),
        status,
        other,
    ]


@pytest.mark.parametrize("entries", [[], [entry("pgherd", "Apply", {}), entry("kubectl", "Update", {})]])
def test_nothing_to_adopt(entries: list[dict[str, Any]]) -> None:
    assert taken_over(entries, THEM, WITH_SPEC) is None


def test_only_the_fields_of_the_manifest_are_adopted() -> None:
    """The password of a Secret stays in place when its labels become ours."""
    theirs = entry("postgres-operator", "Update", {"f:metadata": {"f:labels": {}}, "f:data": {"f:password": {}}})
    assert taken_over([theirs], THEM, WITH_METADATA) == [
        entry("pgherd", "Apply", {"f:metadata": {"f:labels": {}}}),
        entry("postgres-operator", "Update", {"f:data": {"f:password": {}}}),
    ]
    assert taken_over([entry("postgres-operator", "Update", {"f:data": {}})], THEM, WITH_METADATA) is None
