"""Watches, on localkube and on a real API server."""

from __future__ import annotations

import json
from itertools import islice
from pathlib import Path
from typing import Any

import pytest

from localkube import watch_stream
from localkube.faults import Faults
from localkube.registry import Registry
from localkube.request import Target
from localkube.store import Store
from tests.support.kube.kubeservers import KubeServer

Event = dict[str, Any]


@pytest.fixture
def path(namespace: str) -> str:
    return f"/api/v1/namespaces/{namespace}/configmaps"


def put(kube: KubeServer, path: str, name: str, method: str = "POST", **more: Any) -> dict[str, Any]:
    labels = more.pop("labels", {})
    body = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name, "labels": labels}, "data": more}
    answer = kube.call(method, path if method == "POST" else f"{path}/{name}", body)
    assert answer.code in (200, 201), answer
    return dict(answer.body)


def first(count: int, kube: KubeServer, watch: str) -> list[Event]:
    return list(islice(kube.watch(f"{watch}&timeoutSeconds=60"), count))


def told(events: list[Event]) -> list[tuple[str, str]]:
    return [(e["type"], e["object"]["metadata"].get("name", "")) for e in events]


def listed(kube: KubeServer, path: str) -> str:
    return str(kube.call("GET", path).body["metadata"]["resourceVersion"])


def test_from_a_revision_every_change_is_sent_in_order(kube: KubeServer, path: str) -> None:
    put(kube, path, "before")
    revision = listed(kube, path)
    put(kube, path, "a", k="1")
    put(kube, path, "a", "PUT", k="2")
    put(kube, path, "a", "PUT", k="2")
    kube.call("DELETE", f"{path}/a")
    events = first(3, kube, f"{path}?watch=1&resourceVersion={revision}")
    assert told(events) == [("ADDED", "a"), ("MODIFIED", "a"), ("DELETED", "a")]
    revisions = [int(e["object"]["metadata"]["resourceVersion"]) for e in events]
    assert revisions == sorted(set(revisions))
    assert events[0]["object"]["kind"] == "ConfigMap"
    again = first(2, kube, f"{path}?watch=1&resourceVersion={revisions[0]}")
    assert told(again) == [("MODIFIED", "a"), ("DELETED", "a")]


@pytest.mark.parametrize("revision", ["", "&resourceVersion=0"])
def test_without_a_revision_existing_objects_come_first(kube: KubeServer, path: str, revision: str) -> None:
    put(kube, path, "a")
    put(kube, path, "b")
    assert kube.call("POST", path.replace("configmaps", "secrets"), {"metadata": {"name": "later"}}).code == 201
    events = first(2, kube, f"{path}?watch=true{revision}&fieldSelector=metadata.name!%3Dkube-root-ca.crt")
    assert sorted(told(events)) == [("ADDED", "a"), ("ADDED", "b")]


def test_a_watch_ends_after_its_timeout(kube: KubeServer, path: str) -> None:
    assert list(kube.watch(f"{path}?watch=1&labelSelector=x&timeoutSeconds=1")) == []


def test_a_live_stream_sends_changes_at_once(kube: KubeServer, path: str) -> None:
    events = kube.watch(f"{path}?watch=True&resourceVersion={listed(kube, path)}&timeoutSeconds=60")
    put(kube, path, "a")
    assert next(events)["object"]["metadata"]["name"] == "a"
    put(kube, path, "b")
    assert next(events)["object"]["metadata"]["name"] == "b"


def test_entering_and_leaving_a_selector(kube: KubeServer, path: str) -> None:
    put(kube, path, "a")
    revision = listed(kube, path)
    put(kube, path, "a", "PUT", labels={"x": "1"})
    put(kube, path, "a", "PUT", labels={"x": "1"}, k="2")
    put(kube, path, "a", "PUT", k="2")
    put(kube, path, "a", "PUT", k="3")
    kube.call("DELETE", f"{path}/a")
    put(kube, path, "last", labels={"x": "1"})
    events = first(4, kube, f"{path}?watch=1&labelSelector=x%3D1&resourceVersion={revision}")
    assert told(events) == [("ADDED", "a"), ("MODIFIED", "a"), ("DELETED", "a"), ("ADDED", "last")]
    modified, deleted = (event["object"]["metadata"] for event in events[1:3])
    assert deleted["labels"] == {"x": "1"}, "the last state that matched"
    assert int(deleted["resourceVersion"]) > int(modified["resourceVersion"])


def test_one_object_by_field_selector(kube: KubeServer, path: str) -> None:
    revision = listed(kube, path)
    put(kube, path, "a")
    put(kube, path, "b")
    events = first(1, kube, f"{path}?watch=1&fieldSelector=metadata.name%3Db&resourceVersion={revision}")
    assert told(events) == [("ADDED", "b")]


def test_all_namespaces(kube: KubeServer, path: str, namespace: str) -> None:
    revision = listed(kube, path)
    put(kube, path, "a")
    events = kube.watch(f"/api/v1/configmaps?watch=1&resourceVersion={revision}&timeoutSeconds=60")
    assert (namespace, "a") in ((e["object"]["metadata"]["namespace"], e["object"]["metadata"]["name"]) for e in events)


def test_a_custom_resource(kube: KubeServer, namespace: str, crd: dict[str, str]) -> None:
    path = f"{crd['path']}/namespaces/{namespace}/widgets"
    revision = listed(kube, path)
    body = {"apiVersion": crd["api"], "kind": "Widget", "metadata": {"name": "w"}, "spec": {"team": "a"}}
    assert kube.call("POST", path, body).code == 201
    events = first(1, kube, f"{path}?watch=1&resourceVersion={revision}")
    seen = [(e["type"], e["object"]["apiVersion"], e["object"]["spec"]["n"]) for e in events]
    assert seen == [("ADDED", crd["api"], 1)]


def test_deleting_a_crd_deletes_its_objects(kube: KubeServer, namespace: str, crd: dict[str, str]) -> None:
    path = f"{crd['path']}/namespaces/{namespace}/widgets"
    body = {"apiVersion": crd["api"], "kind": "Widget", "metadata": {"name": "w"}, "spec": {"team": "a"}}
    assert kube.call("POST", path, body).code == 201
    events = kube.watch(f"{path}?watch=1&resourceVersion={listed(kube, path)}&timeoutSeconds=60")
    name = f"widgets.{crd['group']}"
    definition = f"/apis/apiextensions.k8s.io/v1/customresourcedefinitions/{name}"
    kube.call("DELETE", definition)
    assert next(e for e in events if e["type"] == "DELETED")["object"]["metadata"]["name"] == "w"


async def test_a_bookmark_is_not_later_than_the_sent_events(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A client that resumes from the bookmark gets a change that arrived while events were being sent."""
    monkeypatch.setattr(watch_stream, "BOOKMARK_SECONDS", 0.0)
    store = Store(tmp_path / "objects")

    def write(name: str) -> int:
        metadata = {"name": name, "namespace": "ns"}
        return store.write(
            "configmaps", ("ns", name), {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata}
        ).revision

    (kind,) = (kind for kind in Registry().all() if kind.resource == "configmaps")
    query = {"resourceVersion": str(write("before")), "allowWatchBookmarks": "true", "timeoutSeconds": "60"}
    target = Target(kind, "watch", "ns", "", "", query)
    lines = watch_stream.Watch(store, target, Faults(), lambda stored: json.dumps(stored.obj).encode()).lines()
    write("told")
    assert json.loads(await anext(lines))["object"]["metadata"]["name"] == "told"
    later = write("later")
    bookmark = json.loads(await anext(lines))
    assert bookmark["type"] == "BOOKMARK"
    assert int(bookmark["object"]["metadata"]["resourceVersion"]) < later
    await lines.aclose()
    store.close()
