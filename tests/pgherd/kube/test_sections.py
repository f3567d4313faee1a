"""Steps that are skipped after a step fails."""

from __future__ import annotations

import aiohttp
import pytest

from pgherd.act.clients import Clients, Target
from pgherd.act.executor import act
from pgherd.facts.key import Key
from pgherd.kube.client import Kube
from pgherd.kube.resources import NAMESPACES, SECRETS, STATEFUL_SETS
from pgherd.plan.plan import Plan, Section
from pgherd.plan.planner import plan_cluster
from pgherd.plan.steps import CreateSecret
from tests.pgherd.kube.conftest import Server, new_namespace
from tests.pgherd.plan.worlds import KEY, LEADER, REPLICA, make_cluster


async def test_a_refused_service_annotation_does_not_keep_the_cluster_from_growing(
    local: Server, local_kube: Kube
) -> None:
    """A cloud refuses a load balancer annotation for as long as it is in the manifest."""
    await local_kube.apply(NAMESPACES, {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": KEY.namespace}})
    local.faults.add("status", verb="patch", resource="services", code=422, times=0)
    request = {"serviceAnnotations": {"cloud/thing": "wrong"}, "numberOfInstances": 3}
    plan = plan_cluster(make_cluster([LEADER, REPLICA], spec=request, was={}))
    async with aiohttp.ClientSession() as http:
        outcome = await act(plan, Clients(local_kube, http), Target(), lambda step: None)
    assert outcome.failed.keys() == {"services"}
    assert outcome.skipped == ()
    statefulset = await local_kube.get(STATEFUL_SETS.at(*KEY))
    assert statefulset.spec.replicas == 3


def secret(namespace: str, name: str) -> CreateSecret:
    metadata = {"name": name, "namespace": namespace, "labels": {"cluster-name": "acid-demo"}}
    manifest = {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "type": "Opaque", "data": {}}
    return CreateSecret(reason="a test", manifest=manifest)


@pytest.mark.parametrize("independent", [False, True])
async def test_a_missing_namespace_blocks_only_its_own_secrets(kube: Kube, independent: bool) -> None:
    """The namespace must exist (spec lifecycle 4.13). The Secrets of other roles do not wait for it."""
    here = await new_namespace(kube)
    steps = (secret("nowhere", "shop.reader"), secret(here, "app"))
    plan = Plan(
        Key(here, "acid-demo"),
        (
            Section("role secrets", steps, independent=independent),
            Section("after", (secret(here, "after"),), needs=("role secrets",)),
            Section("beside", (secret(here, "beside"),)),
        ),
    )
    async with aiohttp.ClientSession() as http:
        outcome = await act(plan, Clients(kube, http), Target(), lambda step: None)
    (failure,) = outcome.failed["role secrets"]
    assert failure.step is steps[0]
    assert outcome.skipped == ("after",)
    made = {name for name in ("app", "after", "beside") if await kube.find(SECRETS.at(here, name)) is not None}
    assert made == ({"app", "beside"} if independent else {"beside"})
