"""A step never affects a recreated object with the same name. Checked against two API servers."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from pgherd.act.objects import adopt, create_secret, delete, patch_object
from pgherd.errors import Conflict, Invalid
from pgherd.facts.secret import Secret
from pgherd.kube.client import Kube
from pgherd.kube.resources import CONFIG_MAPS, PODS, SECRETS
from pgherd.plan.steps import Adopt, CreateSecret, Delete, PatchObject
from pgjobs.keys import SECRET_CLUSTER
from tests.pgherd.kube.conftest import new_namespace

PREVIOUS = "5f0c2c0e-0000-4000-8000-000000000000"


async def pod(kube: Kube) -> tuple[str, str]:
    """Namespace and uid of a pod ``a`` that is never started."""
    namespace = await new_namespace(kube)
    made = await kube.create(
        PODS,
        {
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {"name": "a", "namespace": namespace},
            "spec": {
                "containers": [{"name": "c", "image": "i"}],
                "automountServiceAccountToken": False,
                "nodeName": "nowhere",
            },
        },
    )
    return namespace, made.metadata.uid


def marking(namespace: str, uid: str, **patch: Any) -> PatchObject:
    patch = patch or {"metadata": {"annotations": {"mark": "set"}}}
    return PatchObject(reason="a test", kind="Pod", namespace=namespace, name="a", uid=uid, patch=patch, what="mark")


async def annotations(kube: Kube, namespace: str) -> dict[str, str]:
    return (await kube.get(PODS.at(namespace, "a"))).metadata.annotations


async def test_a_mark_reaches_only_the_observed_pod(kube: Kube) -> None:
    namespace, uid = await pod(kube)
    with pytest.raises(Conflict):
        await patch_object(kube, marking(namespace, PREVIOUS))
    assert "mark" not in await annotations(kube, namespace)
    await patch_object(kube, marking(namespace, uid))
    assert (await annotations(kube, namespace))["mark"] == "set"


async def test_a_mark_with_a_uid_also_requires_its_version(kube: Kube) -> None:
    namespace, uid = await pod(kube)
    ref = PODS.at(namespace, "a")
    observed = await kube.get(ref)
    await kube.patch(ref, {"metadata": {"annotations": {"mark": "newer"}}})
    with pytest.raises(Conflict):
        await patch_object(kube, replace(marking(namespace, uid), resource_version=observed.metadata.resource_version))
    assert (await annotations(kube, namespace))["mark"] == "newer"


async def test_a_refusal_by_the_server_itself_is_no_conflict(kube: Kube) -> None:
    namespace, uid = await pod(kube)
    with pytest.raises(Invalid):
        await patch_object(kube, marking(namespace, uid, spec={"containers": "no list"}))


async def test_a_pod_that_is_gone_needs_no_mark(kube: Kube) -> None:
    await patch_object(kube, marking(await new_namespace(kube), PREVIOUS))


async def test_an_adoption_marks_only_the_observed_pods(kube: Kube) -> None:
    namespace, uid = await pod(kube)
    step = Adopt(
        reason="a test", cluster="a", namespace=namespace, adoptions=(), pods=(("a", PREVIOUS),), digest="of another"
    )
    with pytest.raises(Conflict):
        await adopt(kube, step)
    assert "pgherd.io/template" not in await annotations(kube, namespace)
    await adopt(kube, Adopt(**{**vars(step), "pods": (("a", uid),)}))
    assert (await annotations(kube, namespace))["pgherd.io/template"] == "of another"


async def test_a_deletion_affects_only_the_observed_object(kube: Kube) -> None:
    namespace = await new_namespace(kube)
    manifest = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a", "namespace": namespace}}
    made = await kube.create(CONFIG_MAPS, manifest)
    step = Delete(reason="a test", kind="ConfigMap", namespace=namespace, name="a", uid=PREVIOUS)
    await delete(kube, step)
    assert await kube.find(CONFIG_MAPS.at(namespace, "a")) is not None
    await delete(kube, Delete(**{**vars(step), "uid": made.metadata.uid}))
    assert await kube.find(CONFIG_MAPS.at(namespace, "a")) is None


async def test_a_secret_in_another_namespace_belongs_to_the_first_cluster(kube: Kube) -> None:
    """Two clusters of one name, in two namespaces, want the same Secret in a third."""
    namespace = await new_namespace(kube)

    def desired(cluster: str, password: str) -> CreateSecret:
        metadata = {
            "name": "shop.reader.acid-demo",
            "namespace": namespace,
            "labels": {"application": "spilo", "cluster-name": "acid-demo"},
            "annotations": {SECRET_CLUSTER: cluster},
        }
        data = {"password": Secret(password)}
        return CreateSecret(
            reason="a test",
            manifest={"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "type": "Opaque", "data": data},
        )

    await create_secret(kube, desired("one/acid-demo", "MQ=="))
    with pytest.raises(Conflict, match="belongs to cluster one/acid-demo; rename the role") as refused:
        await create_secret(kube, desired("two/acid-demo", "Mg=="))
    assert refused.value.reason == "ForeignObject"
    live = await kube.get(SECRETS.at(namespace, "shop.reader.acid-demo"))
    assert live.metadata.annotations[SECRET_CLUSTER] == "one/acid-demo"
    assert live.data["password"] == Secret("1")
