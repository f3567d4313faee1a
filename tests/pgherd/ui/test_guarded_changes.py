"""Edits and deletions of a cluster that was recreated, is protected, or is applied by a tool."""

from __future__ import annotations

import httpx2
import pytest
import yaml

from pgherd.client.manifests.apply import MANAGER
from pgherd.client.manifests.field_owners import Owners, dotted
from pgherd.kube.resources import POSTGRESQLS
from pgherd.ui.access import Access
from pgherd.ui.application import application
from tests.pgherd.cli.conftest import cluster, server
from tests.pgherd.cli.servers import ROOT, Server
from tests.pgherd.ui.doors import HERE, OpenDoor

__all__ = ["cluster", "server"]

MANIFEST = yaml.safe_load((ROOT / "examples/minimal.yaml").read_text())
MANIFEST["metadata"]["namespace"] = "default"
CLUSTER = POSTGRESQLS.whole().of(MANIFEST)
PAGE = "/clusters/default/acid-minimal-cluster"


@pytest.fixture
async def browser(server: Server) -> httpx2.AsyncClient:
    app = Access(application(server.kube), {"console.example": HERE}, OpenDoor())
    return httpx2.AsyncClient(transport=httpx2.ASGITransport(app), base_url=HERE, headers={"origin": HERE})


async def test_neither_a_change_nor_a_deletion_reaches_the_new_cluster(
    server: Server, browser: httpx2.AsyncClient
) -> None:
    await server.kube.create(POSTGRESQLS, MANIFEST)
    previous = (await server.kube.get(CLUSTER))["metadata"]
    await server.kube.delete(CLUSTER)
    await server.kube.create(POSTGRESQLS, MANIFEST)
    present = await server.kube.get(CLUSTER)
    assert present["metadata"]["generation"] == previous["generation"]

    edited = yaml.safe_dump({**MANIFEST, "spec": {**MANIFEST["spec"], "numberOfInstances": 1}})
    change = {"manifest": edited, "begun": yaml.safe_dump(MANIFEST), "apply": "{uid}/{generation}".format(**previous)}
    answer = await browser.post(f"{PAGE}/plan", data=change)
    assert "Nothing has happened yet" in answer.text
    deletion = {"name": "default/acid-minimal-cluster", "uid": previous["uid"]}
    answer = await browser.post(f"{PAGE}/delete", data=deletion)
    assert "recreated" in answer.text
    assert await server.kube.get(CLUSTER) == present

    change["apply"] = "{uid}/{generation}".format(**present["metadata"])
    assert (await browser.post(f"{PAGE}/plan", data=change)).status_code == 303
    assert (await server.kube.get(CLUSTER))["spec"]["numberOfInstances"] == 1


async def test_a_protected_cluster_is_not_deleted(server: Server, browser: httpx2.AsyncClient) -> None:
    await server.kube.create(POSTGRESQLS, {**MANIFEST, "spec": {**MANIFEST["spec"], "deletionProtection": True}})
    present = await server.kube.get(CLUSTER)
    deletion = {"name": "default/acid-minimal-cluster", "uid": present["metadata"]["uid"]}
    for answer in (await browser.get(f"{PAGE}/delete"), await browser.post(f"{PAGE}/delete", data=deletion)):
        assert "deletionProtection=false" in answer.text
    assert await server.kube.get(CLUSTER) == present


async def test_the_plan_has_the_change_for_git(server: Server, browser: httpx2.AsyncClient) -> None:
    await server.kube.create(POSTGRESQLS, MANIFEST, manager="argocd-controller")
    edited = yaml.safe_dump({**MANIFEST, "spec": {**MANIFEST["spec"], "numberOfInstances": 1}})
    answer = await browser.post(f"{PAGE}/plan", data={"manifest": edited, "begun": yaml.safe_dump(MANIFEST)})
    assert "Argo CD (argocd-controller) will undo this change" in answer.text
    assert "<pre>  spec:\n    numberOfInstances: 1</pre>" in answer.text


async def test_the_console_is_the_author_of_its_edits(server: Server, browser: httpx2.AsyncClient) -> None:
    await server.kube.create(POSTGRESQLS, MANIFEST, manager="kubectl-create")
    edited = yaml.safe_dump({**MANIFEST, "spec": {**MANIFEST["spec"], "numberOfInstances": 1}})
    for path in ("hibernate", "access/role?role=reader", "wake", "plan"):
        seen = "{uid}/{generation}".format(**(await server.kube.get(CLUSTER))["metadata"])
        form = {"seen": seen, "apply": seen, "manifest": edited, "begun": yaml.safe_dump(MANIFEST)}
        assert (await browser.post(f"{PAGE}/{path}", data=form)).status_code == 303
        owners = Owners.of(await server.kube.get(CLUSTER), MANAGER)
        assert {entry["manager"] for entry in owners.entries} == {"kubectl-create", "pgherd-console-edit"}
    assert {"spec.users.reader", "spec.numberOfInstances"} <= set(map(dotted, owners.single_edits()))
    stale = await browser.post(f"{PAGE}/hibernate", data=form)
    assert "<h1>The request was refused</h1>" in stale.text


async def test_a_role_that_cannot_be_created_is_refused(server: Server, browser: httpx2.AsyncClient) -> None:
    await server.kube.create(POSTGRESQLS, MANIFEST)
    present = await server.kube.get(CLUSTER)
    form = {"seen": "{uid}/{generation}".format(**present["metadata"])}
    for role in ("admin", "postgres", "pg_reader", "public"):
        answer = await browser.post(f"{PAGE}/access/role?role={role}", data=form)
        assert "This cannot be done" in answer.text
        assert "choose another" in answer.text
    assert await server.kube.get(CLUSTER) == present
