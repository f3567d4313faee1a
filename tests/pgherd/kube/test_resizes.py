"""A resize on real API servers: accepted, or refused and recorded on the pod."""

from __future__ import annotations

from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest

from pgherd.act.objects import resize
from pgherd.errors import Conflict
from pgherd.facts.objects.pods import Pod
from pgherd.facts.records.resizes import ResizeRequest, resize_request
from pgherd.kube.client import Kube
from pgherd.kube.resources import PODS
from pgherd.plan.members.resize import ResizePod
from tests.pgherd.kube.conftest import Server, new_namespace
from tests.support.kube.kubeservers import own_kubernetes

REQUEST = ResizeRequest("digest", datetime(2026, 3, 2, tzinfo=UTC))


async def resized(kube: Kube, limits: dict[str, str], uid: str = "") -> tuple[Any, str]:
    """Resize a new pod. Return its limits and the recorded refusal."""
    namespace = await new_namespace(kube)
    resources = {"requests": {"cpu": "100m"}, "limits": {"cpu": "1", "memory": "1Gi"}}
    spec = {"containers": [{"name": "postgres", "image": "a", "resources": resources}]}
    metadata = {"name": "db-0", "namespace": namespace}
    pod: Pod = await kube.create(PODS, {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})
    patch = ({"op": "add", "path": "/spec/containers/0/resources/limits", "value": limits},)
    uid = uid or pod.metadata.uid
    await resize(kube, ResizePod(reason="", namespace=namespace, name="db-0", uid=uid, request=REQUEST, patch=patch))
    pod = await kube.get(PODS.at(namespace, "db-0"))
    request = resize_request(pod.metadata.annotations)
    assert request is not None
    assert (request.template, request.since) == (REQUEST.template, REQUEST.since)
    return pod.spec.containers[0].resources.limits, request.refused


async def test_a_resize_changes_the_spec(kube: Kube) -> None:
    assert await resized(kube, {"cpu": "2", "memory": "2Gi"}) == ({"cpu": "2", "memory": "2Gi"}, "")


async def test_an_invalid_resize_is_recorded(kube: Kube) -> None:
    limits, refused = await resized(kube, {"cpu": "100m", "memory": "1Gi"})
    assert limits["cpu"] == "1"
    assert "Pod QOS Class may not change" in refused


async def test_a_replaced_pod_is_left_alone(kube: Kube) -> None:
    with pytest.raises(Conflict):
        await resized(kube, {"cpu": "2", "memory": "1Gi"}, uid="previous")


async def test_a_missing_permission_is_recorded(local: Server, local_kube: Kube) -> None:
    local.faults.add("status", code=403, message="not granted", subresource="resize")
    assert "not granted (403)" in (await resized(local_kube, {"cpu": "2", "memory": "1Gi"}))[1]


@pytest.mark.long
async def test_a_server_without_the_subresource_is_recorded(tmp_path: Path) -> None:
    with own_kubernetes(tmp_path, "--feature-gates=InPlacePodVerticalScaling=false") as server:
        kube = await Server(server.kubeconfig).connect()
        try:
            assert "(404)" in (await resized(kube, {"cpu": "2", "memory": "1Gi"}))[1]
        finally:
            await kube.close()
