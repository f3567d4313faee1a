"""The executor reads the claims again before it ends a member's pod."""

from __future__ import annotations

from dataclasses import replace

import aiohttp
import pytest

from pgherd.act.clients import Clients, Target
from pgherd.act.executor import act
from pgherd.facts.key import Key
from pgherd.kube.client import Kube
from pgherd.kube.resources import CLAIMS, PODS
from pgherd.plan.plan import Plan, Section
from pgherd.plan.steps import RecreatePod
from tests.pgherd.kube.conftest import Server, new_namespace
from tests.pgherd.plan.claims import bound_claim
from tests.pgherd.plan.worlds import KEY, LEADER, observed


async def pod_survives(kube: Kube, *, claim_is_deleted: bool) -> bool:
    """Run a plan that recreates the only member, whose claim was intact when it was observed."""
    namespace = await new_namespace(kube)
    claim = bound_claim(0, namespace=namespace, finalizers=["kubernetes.io/pvc-protection"])
    claim["spec"]["accessModes"] = ["ReadWriteOnce"]
    await kube.create(CLAIMS, claim)
    metadata, spec = {"name": "acid-demo-0", "namespace": namespace}, {"containers": [{"name": "a", "image": "none"}]}
    pod = await kube.create(PODS, {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})
    seen = replace(observed([LEADER], extra=[bound_claim(0)]), key=Key(namespace, KEY.name))
    step = RecreatePod(reason="a test", namespace=namespace, name="acid-demo-0", uid=pod.metadata.uid)
    if claim_is_deleted:
        await kube.delete(CLAIMS.of(claim))
    async with aiohttp.ClientSession() as http:
        plan = Plan(seen.key, (Section("rolling update", (step,)),))
        await act(plan, Clients(kube, http), Target(observed=seen), lambda step: None)
    left = await kube.find(PODS.at(*pod.key))
    return left is not None and not left.metadata.deleting


@pytest.mark.parametrize("deleted", [False, True])
async def test_a_claim_that_was_deleted_after_the_observation_keeps_its_pod(kube: Kube, deleted: bool) -> None:
    assert await pod_survives(kube, claim_is_deleted=deleted) is deleted


async def test_a_claim_that_cannot_be_read_keeps_its_pod(local: Server, local_kube: Kube) -> None:
    local.faults.add("status", verb="list", resource="persistentvolumeclaims", code=403, times=0)
    assert await pod_survives(local_kube, claim_is_deleted=False)
