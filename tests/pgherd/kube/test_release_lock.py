"""A leader lock is released only as it was observed."""

from __future__ import annotations

import pytest

from pgherd.act.patroni_state import release_lock
from pgherd.errors import Conflict
from pgherd.facts.patroni_state import PatroniState
from pgherd.kube.client import Kube
from pgherd.kube.resources import ENDPOINTS
from pgherd.observe.patroni_state import read_patroni_state
from pgherd.plan.store_steps import ReleaseLock
from tests.pgherd.kube.conftest import new_namespace


@pytest.mark.parametrize("removes_address", [False, True])
async def test_a_renewed_lock_stays(kube: Kube, removes_address: bool) -> None:
    namespace = await new_namespace(kube)
    ref = ENDPOINTS.at(namespace, "c")
    metadata = {"name": "c", "namespace": namespace, "annotations": {"leader": "c-0"}}
    subsets = [{"addresses": [{"ip": "10.0.0.1"}], "ports": [{"port": 5432}]}]
    await kube.create(ENDPOINTS, {"apiVersion": "v1", "kind": "Endpoints", "metadata": metadata, "subsets": subsets})

    async def observed_step() -> ReleaseLock:
        state = read_patroni_state("c", {"Endpoints": {"c": await kube.get(ref)}})
        assert isinstance(state, PatroniState)
        (lock,) = state.locks
        return ReleaseLock(reason="a test", namespace=namespace, lock=lock, what="", removes_address=removes_address)

    outdated = await observed_step()
    await kube.patch(ref, {"metadata": {"annotations": {"renewTime": "2026-05-04T10:00:07+00:00"}}})
    with pytest.raises(Conflict):
        await release_lock(kube, outdated)
    await release_lock(kube, await observed_step())
    released = await kube.get(ref)
    assert "leader" not in released.metadata.annotations
    assert bool(released.subsets) is not removes_address
