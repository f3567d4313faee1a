"""A kind that may not be listed or watched: it blocks nothing, and its objects are fetched each time."""

from __future__ import annotations

import asyncio
import logging
from dataclasses import replace
from typing import Any

import pytest

from pgherd.act import objects
from pgherd.api.crd import crds
from pgherd.controllers.registration import register
from pgherd.facts.key import Key
from pgherd.kube.caches import Caches, Scope
from pgherd.kube.client import Kube, Selection
from pgherd.kube.informer import Informer
from pgherd.kube.optional import follow
from pgherd.kube.resources import (
    CONFIG_MAPS,
    CUSTOM_RESOURCE_DEFINITIONS,
    DISRUPTION_BUDGETS,
    EVENT_STREAMS,
    POSTGRES_OPERATIONS,
    SECRETS,
)
from pgherd.kube.store import Change, Store
from pgherd.observe.children import read_children
from pgherd.plan.apply import difference
from pgherd.plan.steps import Apply
from tests.pgherd.kube.conftest import Server, new_namespace, patch_externally
from tests.pgherd.kube.following import BRISK, caches_of, following
from tests.pgherd.kube.manifests import config_map
from tests.support.host.polling import until

pytestmark = pytest.mark.system

CLUSTER = "acid-a"


def refuse(local: Server, *verbs: str) -> None:
    for verb in verbs:
        local.faults.add("status", verb=verb, resource="configmaps", code=403, times=0)


async def child(kube: Kube, namespace: str, name: str, cluster: str = CLUSTER) -> None:
    manifest = config_map(name, namespace)
    await kube.apply(
        CONFIG_MAPS, {**manifest, "metadata": {**manifest["metadata"], "labels": {"cluster-name": cluster}}}
    )


async def looked(caches: Caches, kube: Kube, namespace: str) -> tuple[set[str], dict[str, str]]:
    names = {"ConfigMap": (f"{CLUSTER}-config", f"{CLUSTER}-leader")}
    read = await read_children(caches, kube, Key(namespace, CLUSTER), names)
    return set(read.by_kind["ConfigMap"]), read.unread


@pytest.mark.parametrize(
    ("refused", "names", "gap"),
    [
        (("watch",), {f"{CLUSTER}-config", "never-referenced"}, False),
        (("list", "watch"), {f"{CLUSTER}-config"}, False),
        (("list", "watch", "get"), set(), True),
    ],
    ids=["watch", "list", "get"],
)
async def test_kinds_that_are_not_watched_are_fetched(
    local: Server, local_kube: Kube, refused: tuple[str, ...], names: set[str], gap: bool
) -> None:
    namespace = await new_namespace(local_kube)
    await child(local_kube, namespace, f"{CLUSTER}-config")
    await child(local_kube, namespace, "never-referenced")
    await child(local_kube, namespace, f"{CLUSTER}-leader", cluster="acid-b")
    refuse(local, *refused)
    async with caches_of(local_kube, Scope((namespace,), (CONFIG_MAPS,))) as (caches, _):
        await until(lambda: "ConfigMap" in caches.refusals(namespace))
        found, unread = await looked(caches, local_kube, namespace)
        assert found == names
        assert list(unread) == (["ConfigMap"] if gap else [])
        # This includes objects created since.
        if not gap:
            await child(local_kube, namespace, f"{CLUSTER}-leader")
            assert (await looked(caches, local_kube, namespace))[0] == names | {f"{CLUSTER}-leader"}


async def test_an_operation_is_seen_as_soon_as_the_server_allows_it(local: Server, local_kube: Kube) -> None:
    """The API server has just started and refused everything for some seconds. The watches resume one by one."""
    namespace = await new_namespace(local_kube)
    await register(local_kube, crds())
    refused = local.faults.add("status", resource=POSTGRES_OPERATIONS.name, code=403, times=0)
    caches, scope = Caches(resources=(POSTGRES_OPERATIONS,)), Scope((namespace,), (POSTGRES_OPERATIONS,))
    following = asyncio.create_task(caches.run(local_kube, lambda change: None, scope, replace(BRISK, refused=60)))
    try:
        await until(lambda: POSTGRES_OPERATIONS.kind in caches.refusals(namespace))
        cluster = Key(namespace, CLUSTER)
        read = await read_children(caches, local_kube, cluster, {})
        assert (read.by_kind, list(read.unread)) == ({}, [POSTGRES_OPERATIONS.kind])
        refused.times = refused.hits
        for name in (CLUSTER, "another"):
            operation = {"metadata": {"namespace": namespace, "name": name}}
            spec = {"cluster": name, "action": "Restart"}
            about = {"apiVersion": POSTGRES_OPERATIONS.api_version, "kind": POSTGRES_OPERATIONS.kind}
            await local_kube.create(POSTGRES_OPERATIONS, {**about, **operation, "spec": spec})
        operations = (await read_children(caches, local_kube, cluster, {})).by_kind[POSTGRES_OPERATIONS.kind]
        assert set(operations) == {CLUSTER}
    finally:
        following.cancel()
        await asyncio.wait((following,))


async def test_all_missing_permissions_are_logged_in_one_line(
    local: Server, local_kube: Kube, caplog: pytest.LogCaptureFixture
) -> None:
    namespace = await new_namespace(local_kube)
    caplog.set_level(logging.INFO)
    kinds = (CONFIG_MAPS, SECRETS)
    for resource, verb in zip(kinds, ("list", "watch"), strict=True):
        local.faults.add("status", verb=verb, resource=resource.name, code=403, times=0)
    # Refusals are collected for eight times the first backoff. The brisk one is too short for a busy machine.
    async with caches_of(local_kube, Scope((namespace,), kinds), replace(BRISK, first_backoff=0.75)) as (caches, _):
        await caches.synced()
        await until(lambda: any("may not list" in message for message in caplog.messages))
    (line,) = [message for message in caplog.messages if "403" in message or "may not list" in message]
    assert "configmaps, secrets: these objects are fetched for every reconcile" in line


async def test_a_permission_that_is_granted_later_is_used(
    local: Server, local_kube: Kube, caplog: pytest.LogCaptureFixture
) -> None:
    namespace = await new_namespace(local_kube)
    await child(local_kube, namespace, "a")
    refuse(local, "list")
    async with following(local_kube, namespace) as follow:
        assert follow.informer.refusal is not None
        assert not follow.names
        lists = follow.informer.lists
        assert lists == 3, "a server that has just started gets three tries"
        await until(lambda: follow.informer.lists > lists + 2)
        assert len([one for one in caplog.messages if "fetched for every reconcile" in one]) == 1, "it is said once"
        local.faults.clear()
        await until(lambda: follow.informer.refusal is None)
        assert follow.names == {"a"}
        assert follow.changes[-1].new is follow.changes[-1].old is None, "all clusters are looked at"


def definition() -> dict[str, Any]:
    names = {"plural": EVENT_STREAMS.plural, "singular": "fabriceventstream", "kind": EVENT_STREAMS.kind}
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    version = {"name": EVENT_STREAMS.version, "served": True, "storage": True, "schema": schema}
    return {
        "apiVersion": CUSTOM_RESOURCE_DEFINITIONS.api_version,
        "kind": CUSTOM_RESOURCE_DEFINITIONS.kind,
        "metadata": {"name": EVENT_STREAMS.name},
        "spec": {"group": EVENT_STREAMS.group, "scope": "Namespaced", "names": names, "versions": [version]},
    }


async def test_a_definition_that_is_installed_later(local_kube: Kube) -> None:
    """Until then it blocks nothing."""
    changes: list[Change] = []
    informer = Informer(local_kube, Store(EVENT_STREAMS, "cluster-name"), Selection(), changes.append, BRISK)
    task = asyncio.create_task(follow(local_kube, informer, pause=0.02))
    try:
        await until(informer.synced.is_set)
        assert informer.refusal is not None and informer.refusal.missing  # noqa: PT018
        await local_kube.apply(CUSTOM_RESOURCE_DEFINITIONS, definition())
        await until(lambda: informer.refusal is None)
        assert [(change.old, change.new) for change in changes] == [(None, None)]
    finally:
        task.cancel()
        await asyncio.wait((task,))


async def test_a_budget_that_may_not_be_patched_is_recreated(local: Server, local_kube: Kube) -> None:
    """It is then left alone until it is edited or the desired state changes."""
    namespace = await new_namespace(local_kube)
    local.faults.add("status", verb="patch", resource="poddisruptionbudgets.policy", code=403, times=0)
    first, second = (budget(namespace, available) for available in (0, 1))
    for manifest in (first, second):
        live = await local_kube.find(DISRUPTION_BUDGETS.of(manifest))
        assert difference(live, manifest)
        await objects.apply(local_kube, Apply(reason="", manifest=manifest, exists=live is not None))
        live = await local_kube.get(DISRUPTION_BUDGETS.of(manifest))
        assert difference(live, manifest) == ""
    local.faults.clear()
    await patch_externally(local_kube, DISRUPTION_BUDGETS.of(second), {"spec": {"minAvailable": 7}})
    assert difference(await local_kube.get(DISRUPTION_BUDGETS.of(second)), second)


def budget(namespace: str, available: int) -> dict[str, Any]:
    spec = {"minAvailable": available, "selector": {"matchLabels": {"cluster-name": CLUSTER}}}
    metadata = {"name": "a", "namespace": namespace, "labels": {"cluster-name": CLUSTER}}
    return {"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": metadata, "spec": spec}
