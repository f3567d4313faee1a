"""Which sizes of a claim Kubernetes accepts after a growth that failed."""

from __future__ import annotations

import pytest

from pgherd.errors import PgherdError
from pgherd.kube.client import Kube
from pgherd.kube.resources import CLAIMS
from tests.pgherd.kube.conftest import new_namespace


def size(text: str) -> dict[str, object]:
    return {"spec": {"resources": {"requests": {"storage": text}}}}


async def test_a_request_can_be_lowered_to_more_than_the_volume_has(kube: Kube, request: pytest.FixtureRequest) -> None:
    if "kube-apiserver" not in request.node.name:
        pytest.skip("the local Kubernetes accepts any size")
    namespace = await new_namespace(kube)
    spec = {"accessModes": ["ReadWriteOnce"], "volumeName": "pv", **size("9Ti")["spec"]}  # type: ignore[dict-item]
    metadata = {"name": "pgdata-a-0", "namespace": namespace}
    await kube.create(CLAIMS, {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata, "spec": spec})
    claim = CLAIMS.at(namespace, "pgdata-a-0")
    status = {"phase": "Bound", "capacity": {"storage": "10Gi"}}
    await kube.patch(claim, {"status": status}, subresource="status")
    for refused in ("10Gi", "5Gi"):
        with pytest.raises(PgherdError, match=r"status\.capacity"):
            await kube.patch(claim, size(refused))
    assert (await kube.patch(claim, size("20Gi"))).spec.storage == "20Gi"
