"""Caches with servers that have no faults: localkube and a real kube-apiserver."""

from __future__ import annotations

import asyncio
from dataclasses import replace

import pytest

from pgherd.facts.key import Key
from pgherd.kube.caches import Scope
from pgherd.kube.client import Kube, Preconditions
from pgherd.kube.informer import Timing
from pgherd.kube.resources import CONFIG_MAPS, PODS, POSTGRESQLS, SECRETS, SERVICES
from tests.pgherd.kube.conftest import new_namespace, patch_externally, serve_postgresqls
from tests.pgherd.kube.following import BRISK, caches_of, clusters, following, names, shows_the_truth
from tests.pgherd.kube.manifests import config_map, metadata, service
from tests.pgherd.kube.resources import postgresql, remembering
from tests.support.host.polling import until


async def test_all_changes_are_seen(kube: Kube) -> None:
    namespace = await new_namespace(kube)
    await kube.apply(CONFIG_MAPS, config_map("before", namespace))
    async with following(kube, namespace, "cluster-name") as follow:
        assert [(name, change.initial) for name, change in zip(names(follow.changes), follow.changes, strict=True)] == [
            ("before", True)
        ]
        await kube.apply(CONFIG_MAPS, config_map("later", namespace, a="1"))
        await kube.apply(CONFIG_MAPS, config_map("later", namespace, a="2"))
        await kube.delete(CONFIG_MAPS.at(namespace, "before"))
        await until(lambda: follow.deletions == ["before"])
        later = follow.store.get(namespace, "later")
        assert later is not None
        assert later.data == {"a": "2"}
        assert not any(change.initial for change in follow.changes[1:])
        assert clusters(follow.changes) == {Key(namespace, "c")}
        assert (follow.informer.lists, follow.informer.watches) == (1, 1)
        assert await shows_the_truth(kube, follow)


async def test_an_object_that_leaves_the_selection_leaves_the_cache_and_wakes_both_clusters(kube: Kube) -> None:
    namespace = await new_namespace(kube)
    await kube.apply(CONFIG_MAPS, config_map("m", namespace))
    ref = CONFIG_MAPS.at(namespace, "m")
    async with following(kube, namespace, "cluster-name") as follow:
        await patch_externally(kube, ref, {"metadata": {"labels": {"cluster-name": "other"}}})
        await until(lambda: len(follow.changes) == 2)
        assert follow.changes[-1].clusters == (Key(namespace, "c"), Key(namespace, "other"))
        assert follow.store.of_cluster(Key(namespace, "c")) == []
        await patch_externally(kube, ref, {"metadata": {"labels": {"cluster-name": None}}})
        await until(lambda: len(follow.store) == 0)


async def test_a_normal_end_of_the_stream_causes_no_new_list(kube: Kube) -> None:
    namespace = await new_namespace(kube)
    short = replace(BRISK, watch=1.5)
    async with following(kube, namespace, timing=short) as follow:
        await until(lambda: follow.informer.watches >= 3)
        await kube.apply(CONFIG_MAPS, config_map("m", namespace))
        await until(lambda: "m" in follow.names)
        assert follow.informer.lists == 1


async def test_objects_are_listed_again_every_hour(kube: Kube) -> None:
    namespace = await new_namespace(kube)
    async with following(kube, namespace, timing=replace(BRISK, relist=1.0)) as follow:
        await until(lambda: follow.informer.lists >= 3)
        assert await shows_the_truth(kube, follow)


async def test_no_request_is_sent_while_nothing_happens(kube: Kube) -> None:
    namespace = await new_namespace(kube)
    await serve_postgresqls(kube)
    scope = Scope(namespaces=(namespace,))
    asked = kube.connection.counts["GET", 200]
    async with caches_of(kube, scope) as (caches, _):
        await until(lambda: kube.connection.counts["GET", 200] >= asked + 2 * len(caches.informers))
        # The shared API server ends a watch when another test updates the CRD, so not every period is quiet.
        for _ in range(5):
            before = kube.connection.counts.copy()
            await asyncio.sleep(2)
            if kube.connection.counts == before:
                break
        assert kube.connection.counts == before


async def test_heartbeats_are_read_in_batches_and_changes_are_not_lost(
    kube: Kube, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Patroni renews its leader object all the time: this triggers nothing, and events are read in batches."""
    namespace = await new_namespace(kube)
    pause = 0.5
    async with following(kube, namespace, timing=replace(BRISK, heartbeats=pause)) as follow:
        manifest = config_map("c-leader", namespace)
        await kube.apply(CONFIG_MAPS, manifest)
        await until(lambda: bool(follow.changes))
        readings = 0
        alive = follow.informer.alive

        def counted() -> None:
            nonlocal readings
            readings += 1
            alive()

        monkeypatch.setattr(follow.informer, "alive", counted)
        started = asyncio.get_running_loop().time()
        for number in range(40):
            renewal = {"metadata": {"annotations": {"renewTime": str(number)}}}
            await kube.patch(CONFIG_MAPS.of(manifest), renewal)
        await until(lambda: next(iter(follow.store)).metadata.annotations.get("renewTime") == "39")
        assert readings <= (asyncio.get_running_loop().time() - started) / pause + 3
        assert len(follow.changes) == 1
        await kube.patch(CONFIG_MAPS.of(manifest), {"data": {"news": "1"}})
        await until(lambda: len(follow.changes) == 2)


def test_waiting_informers_read_at_the_same_time() -> None:
    timing = Timing(heartbeats=0.5)
    assert [now + timing.until_reading(now) for now in (7.0, 7.125, 7.375)] == [7.5, 7.5, 7.5]


async def test_children_are_found_by_label_or_owner(kube: Kube) -> None:
    namespace = await new_namespace(kube)
    await serve_postgresqls(kube)
    key = Key(namespace, "c")
    async with caches_of(kube, Scope(namespaces=(namespace,))) as (caches, changes):
        await kube.create(POSTGRESQLS, postgresql("c", namespace))
        await kube.apply(SERVICES, service("c-repl", namespace))
        await kube.apply(SERVICES, service("c", namespace))
        owned = service("elsewhere", namespace)
        owned["metadata"]["labels"] = {"application": "other"}
        await kube.apply(SERVICES, owned)
        stranger = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "theirs", "namespace": namespace}}
        await kube.apply(SECRETS, stranger)
        await kube.apply(SECRETS, {**stranger, "metadata": metadata("ours", namespace)})
        await until(lambda: caches.get(SECRETS, namespace, "ours") is not None)
        await until(lambda: len(caches.children(SERVICES, key)) == 3)
        assert [child.metadata.name for child in caches.children(SERVICES, key)] == ["c", "c-repl", "elsewhere"]
        assert [child.metadata.name for child in caches.children(SECRETS, key)] == ["ours"]
        assert caches.clusters() == [key]
        assert clusters(changes) == {key}


async def test_an_own_status_triggers_nothing_and_any_other_change_does(kube: Kube) -> None:
    namespace = await new_namespace(kube)
    await serve_postgresqls(kube)
    await kube.create(POSTGRESQLS, postgresql("c", namespace))
    ref = POSTGRESQLS.at(namespace, "c")
    async with caches_of(kube, Scope((namespace,), (POSTGRESQLS,))) as (caches, changes):
        await kube.patch(ref, {"status": {"PostgresClusterStatus": "Creating"}}, subresource="status")
        await until(lambda: len(changes) == 2)

    # The watch has ended, because an event that overtakes the response to its write triggers a pass.
    writing = remembering(kube, caches)
    written = await writing.patch(ref, {"status": {"PostgresClusterStatus": "Running"}}, subresource="status")
    assert caches.get(POSTGRESQLS, namespace, "c") == written
    assert caches.store(POSTGRESQLS).put(written) is None, "its event is a duplicate"
    assert len(changes) == 2
    await writing.patch(ref, {"spec": {"teamId": "another"}})
    assert [b"another" in bytes(change.new.spec) for change in changes[2:]] == [True]


async def test_several_namespaces_but_no_other(kube: Kube) -> None:
    desired = [await new_namespace(kube), await new_namespace(kube)]
    other = await new_namespace(kube)
    scope = Scope(namespaces=tuple(desired), resources=(CONFIG_MAPS,), children_label="cluster-name")
    async with caches_of(kube, scope) as (caches, _):
        for namespace in (other, *desired):
            await kube.apply(CONFIG_MAPS, config_map("m", namespace))
        await until(lambda: len(caches.store(CONFIG_MAPS)) == 2)
        assert caches.store(CONFIG_MAPS).keys() == {Key(namespace, "m") for namespace in desired}
        await kube.delete(CONFIG_MAPS.at(desired[0], "m"))
        await until(lambda: caches.store(CONFIG_MAPS).keys() == {Key(desired[1], "m")})


async def test_an_own_write_is_visible_at_once_and_never_reverted(kube: Kube) -> None:
    namespace = await new_namespace(kube)
    async with caches_of(kube, Scope((namespace,), (CONFIG_MAPS, PODS))) as (caches, changes):
        writing, ref = remembering(kube, caches), CONFIG_MAPS.at(namespace, "m")
        first = await writing.apply(CONFIG_MAPS, config_map("m", namespace, a="1"))
        for value in map(str, range(20)):
            written = await writing.apply(CONFIG_MAPS, config_map("m", namespace, a=value))
            caches.absorb(CONFIG_MAPS, first)
            assert caches.get(CONFIG_MAPS, namespace, "m") == written
        await writing.delete(ref, Preconditions(uid=first.metadata.uid))
        assert caches.get(CONFIG_MAPS, namespace, "m") is None
        assert [change.new is None for change in changes] == [False] * 21 + [True]
        assert not await writing.delete(ref)

        spec = {"nodeName": "n", "containers": [{"name": "postgres", "image": "i"}]}
        pod = {"apiVersion": "v1", "kind": "Pod", "metadata": metadata("p", namespace), "spec": spec}
        uid = (await writing.create(PODS, pod)).metadata.uid
        await writing.delete(PODS.at(namespace, "p"), Preconditions(uid=uid))
        ending = caches.get(PODS, namespace, "p")
        assert ending is not None
        assert ending.metadata.deleting, "it ends when its processes have"


async def test_a_late_response_does_not_restore_a_deleted_object(kube: Kube) -> None:
    namespace = await new_namespace(kube)
    async with caches_of(kube, Scope((namespace,), (CONFIG_MAPS,))) as (caches, _):
        late = await kube.apply(CONFIG_MAPS, config_map("m", namespace))
        await until(lambda: caches.get(CONFIG_MAPS, namespace, "m") is not None)
        await kube.delete(CONFIG_MAPS.at(namespace, "m"))
        await until(lambda: caches.get(CONFIG_MAPS, namespace, "m") is None)
        caches.absorb(CONFIG_MAPS, late)
        assert caches.get(CONFIG_MAPS, namespace, "m") is None


async def test_a_response_about_an_unwatched_object_is_not_cached(kube: Kube) -> None:
    namespace, elsewhere = await new_namespace(kube), await new_namespace(kube)
    scope = Scope((namespace,), (SECRETS,), children_label="cluster-name")
    async with caches_of(kube, scope) as (caches, _):
        writing = remembering(kube, caches)
        secret = {"apiVersion": "v1", "kind": "Secret"}
        await writing.apply(SECRETS, {**secret, "metadata": {"name": "unlabelled", "namespace": namespace}})
        await writing.apply(SECRETS, {**secret, "metadata": metadata("away", elsewhere)})
        await writing.apply(SECRETS, {**secret, "metadata": metadata("followed", namespace)})
        assert caches.store(SECRETS).keys() == {Key(namespace, "followed")}


async def test_more_objects_than_one_page(kube: Kube, monkeypatch: pytest.MonkeyPatch) -> None:
    namespace = await new_namespace(kube)
    for number in range(7):
        await kube.apply(CONFIG_MAPS, config_map(f"m{number}", namespace))
    monkeypatch.setattr("pgherd.kube.informer.PAGE", 2)
    async with following(kube, namespace, "cluster-name") as follow:
        assert follow.names == {f"m{number}" for number in range(7)}
        assert follow.informer.lists == 1
