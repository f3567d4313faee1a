"""The editor's answers to mistakes, and what it stores."""

from __future__ import annotations

import html
import re
from collections.abc import AsyncIterator
from typing import Any

import httpx2
import pytest
import yaml

from pgherd.kube.resources import OPERATOR_CONFIGURATIONS, POSTGRESQLS
from pgherd.ui.access import Access
from pgherd.ui.application import application
from pgherd.ui.change_preview import editable
from tests.pgherd.cli.conftest import cluster, server
from tests.pgherd.cli.servers import ROOT, Server
from tests.pgherd.ui.doors import HERE, OpenDoor

__all__ = ["cluster", "server"]

MANIFEST = yaml.safe_load((ROOT / "examples/minimal.yaml").read_text())
MANIFEST["metadata"] |= {"namespace": "default", "labels": {"old": "1"}}
CLUSTER = POSTGRESQLS.whole().of(MANIFEST)
PAGE = "/clusters/default/acid-minimal-cluster"
BEGUN = editable(MANIFEST)


@pytest.fixture
async def browser(server: Server) -> AsyncIterator[httpx2.AsyncClient]:
    await server.kube.create(POSTGRESQLS, MANIFEST)
    console = application(server.kube)
    transport = httpx2.ASGITransport(Access(console, {"console.example": HERE}, OpenDoor()))
    async with console.router.lifespan_context(console):
        yield httpx2.AsyncClient(transport=transport, base_url=HERE, headers={"origin": HERE})


def written(**metadata: Any) -> str:
    return yaml.safe_dump({**MANIFEST, "metadata": {**MANIFEST["metadata"], **metadata}})


async def reviewed(browser: httpx2.AsyncClient, path: str, text: str) -> dict[str, str]:
    """Return the form that the plan's button sends."""
    form = {"manifest": text, "begun": BEGUN}
    found = re.search(r'name="apply" value="([^"]+)"', (await browser.post(path, data=form)).text)
    assert found is not None
    return {**form, "apply": found[1]}


async def test_labels_and_annotations_are_merged_and_saved(server: Server, browser: httpx2.AsyncClient) -> None:
    form = await reviewed(browser, f"{PAGE}/plan", written(labels=None, annotations={"note": "mine"}))
    await server.kube.patch(CLUSTER, {"metadata": {"labels": {"theirs": "1"}}})
    for _ in range(2):  # without a key, as if another process got the repeat
        assert (await browser.post(f"{PAGE}/plan", data=form)).headers["location"] == f"{PAGE}/history"
    metadata = (await server.kube.get(CLUSTER))["metadata"]
    assert (metadata["labels"], metadata["annotations"]) == ({"theirs": "1"}, {"note": "mine"})


async def test_a_label_that_changed_since_the_plan_is_not_overwritten(
    server: Server, browser: httpx2.AsyncClient
) -> None:
    form = await reviewed(browser, f"{PAGE}/plan", written(labels={"old": "mine"}))
    await server.kube.patch(CLUSTER, {"metadata": {"labels": {"old": "theirs"}}})
    assert "Another user changed metadata.labels.old" in (await browser.post(f"{PAGE}/plan", data=form)).text
    assert (await server.kube.get(CLUSTER))["metadata"]["labels"] == {"old": "theirs"}


async def test_a_repeated_creation_leads_to_the_cluster(browser: httpx2.AsyncClient) -> None:
    form = await reviewed(browser, "/new", written(name="acid-second"))
    for _ in range(2):
        assert (await browser.post("/new", data=form)).headers["location"] == "/clusters/default/acid-second"
    other = form["manifest"].replace("numberOfInstances: 2", "numberOfInstances: 3")
    assert "already exists; choose" in (await browser.post("/new", data={**form, "manifest": other})).text


NEW = {
    written(): "metadata.name: default/acid-minimal-cluster already exists",
    written(namespace="absent"): "metadata.namespace: absent does not exist",
    written(namespace="a/../b"): "metadata.namespace: is not the name of a namespace",
    written(namespace=["a"]): "metadata.namespace: is not the name of a namespace",
    written(name="a" * 69): "metadata.name: is too long",
    written(name="a" * 55): "metadata.name: is too long",
    written(name=7): "metadata.name: is required",
}
BOTH = {
    yaml.safe_dump({**MANIFEST, "metadata": "foo"}): "metadata: must be a mapping",
    yaml.safe_dump({**MANIFEST, "metadata": ["a"]}): "metadata: must be a mapping",
    yaml.safe_dump({**MANIFEST, "spec": "foo"}): "spec: must be a mapping",
    written(labels="foo"): "metadata.labels: must be a mapping",
    written(annotations=["a"]): "metadata.annotations: must be a mapping",
    written(labels={"a": 1}): "metadata.labels.a: must be a string",
    "- a list": "write one manifest",
    "": "write one manifest",
    "a: \x00": "control character",
    "a: &a [*a]": "is not YAML",
}
EDITED = {written(finalizers=["mine"]): "metadata.finalizers: cannot be changed here"}


@pytest.mark.parametrize(
    ("check", "plan", "cases"), [("/new/check", "/new", NEW), (f"{PAGE}/check", f"{PAGE}/plan", EDITED)]
)
async def test_a_mistake_is_named_in_the_editor(
    server: Server, browser: httpx2.AsyncClient, check: str, plan: str, cases: dict[str, str]
) -> None:
    before = await server.kube.get(CLUSTER)
    for text, expected in (BOTH | cases).items():
        answer = (await browser.post(check, data={"manifest": text, "begun": text})).json()
        assert any(expected in remark["text"] and remark["stops"] for remark in answer["remarks"]), answer
        assert answer["sentence"] == ""
        page = await browser.post(plan, data={"manifest": text})
        assert (page.status_code, expected in html.unescape(page.text)) == (422, True), text
    assert await server.kube.get(CLUSTER) == before


async def test_a_field_without_a_place_in_the_text_stops_the_plan(browser: httpx2.AsyncClient) -> None:
    text = yaml.safe_dump({**MANIFEST, "spec": {**MANIFEST["spec"], "volume": "big"}})
    fields = {"field:spec.volume.size": "7Gi", "before:spec.volume.size": ""}
    page = await browser.post(f"{PAGE}/plan", data={"manifest": text, **fields})
    assert "spec.volume: is not a mapping" in page.text
    assert 'value="7Gi"' in page.text


@pytest.mark.parametrize("place", ["default/%0a", "default/%3F", "a%00/b"])
async def test_an_impossible_name_has_no_page(browser: httpx2.AsyncClient, place: str) -> None:
    assert (await browser.get(f"/clusters/{place}/configuration")).status_code == 404


async def test_warnings_follow_the_configuration_of_the_operator(server: Server, browser: httpx2.AsyncClient) -> None:
    clone = {"cluster": "acid-shop", "timestamp": "2026-03-02T10:00:00+00:00"}
    text = yaml.safe_dump({**MANIFEST, "metadata": {"name": "acid-copy"}, "spec": {**MANIFEST["spec"], "clone": clone}})
    form, warning = {"manifest": text, "back": ""}, "no WAL archive is configured"
    assert warning in (await browser.post("/new", data=form)).text
    settings = {
        "metadata": {"name": "settings", "namespace": "default"},
        "configuration": {"aws_or_gcp": {"wal_s3_bucket": "backups"}},
    }
    await server.kube.create(OPERATOR_CONFIGURATIONS.whole(), settings)
    answer = await browser.post("/new", data=form)
    assert answer.status_code == 200
    assert warning not in answer.text
