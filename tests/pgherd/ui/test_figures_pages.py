"""Figures in the list of clusters and on Overview, with a real API server whose pods run nothing."""

from __future__ import annotations

import json
import re
import secrets
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

import httpx2
import pytest

from pgherd.api.crd import crds
from pgherd.controllers.registration import register
from pgherd.kube.client import Kube, connect
from pgherd.kube.identity import Identity
from pgherd.kube.resources import OPERATOR_CONFIGURATIONS, PODS, POSTGRESQLS, SERVICES
from pgherd.ui.access import YOU, Access
from pgherd.ui.application import application
from pgherd.ui.permissions import Person
from tests.pgherd.cli.conftest import cluster, server
from tests.pgherd.cli.servers import Server
from tests.pgherd.ui.doors import HERE, OpenDoor
from tests.support.host.polling import until
from tests.support.kube.api_client import Api
from tests.support.kube.kubeservers import KubeServer, kubernetes_server
from tests.support.platform.clusters import manifest

__all__ = ["cluster", "kubernetes_server", "server"]

SAMPLED = {"slow": {"sessions": 0}, "usage": {"load": 3.5, "size": 3 * 2**30, "cpus": 2}}
RBAC = "rbac.authorization.k8s.io"


@asynccontextmanager
async def browsing(kube: Kube, namespace: str = "default", person: Person = YOU) -> AsyncIterator[httpx2.AsyncClient]:
    console = application(kube, (namespace,))
    app = Access(console, {"console.example": HERE}, OpenDoor(person))
    async with console.router.lifespan_context(console):
        yield httpx2.AsyncClient(transport=httpx2.ASGITransport(app), base_url=HERE)


async def create(kube: Kube, name: str, *members: Any, namespace: str = "default", label: str = "cluster-name") -> None:
    """Create a cluster whose pods each claim to be the primary. A StatefulSet would replace them."""
    metadata = {"name": name, "namespace": namespace, "labels": {label: name}}
    await kube.create(POSTGRESQLS, {**manifest(name), "metadata": metadata})
    await kube.create(SERVICES, {"metadata": metadata, "spec": {"ports": [{"port": 5432}]}})
    container = {"name": "postgres", "image": "none"}
    status = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}
    status["containerStatuses"] = [container | {"ready": True, "state": {"running": {}}}]
    for number, member in enumerate(members):
        annotations = {"status": json.dumps({"role": "primary", "state": "running", "timeline": 1} | member)}
        pod = metadata | {"name": f"{name}-{number}", "annotations": annotations}
        await kube.create(PODS, {"metadata": pod, "spec": {"containers": [container]}})
        await kube.patch(PODS.at(namespace, pod["name"]), {"status": status}, subresource="status")


async def page_with(browser: httpx2.AsyncClient, path: str, text: str) -> str:
    async def shown() -> str:
        page = (await browser.get(path)).text
        return page if text in page else ""

    return await until(shown, f"{path} shows {text}")


async def test_the_list_has_the_size_and_load_of_each_primary(server: Server) -> None:
    """The pods are found by the label in the operator's configuration."""
    configuration = {"configuration": {"kubernetes": {"cluster_name_label": "database"}}}
    await server.kube.create(
        OPERATOR_CONFIGURATIONS, {"metadata": {"name": "a", "namespace": "default"}} | configuration
    )
    await create(server.kube, "acid-bad", {"tags": {"usage": {"load": "<b>"}}}, label="database")
    await create(server.kube, "acid-spilo", {}, label="database")
    lost, heir = {"tags": {"usage": {"load": 99}}}, {"tags": SAMPLED, "timeline": 2}
    await create(server.kube, "acid-used", lost, heir, label="database")
    async with browsing(server.kube) as browser:
        cells = re.findall(r'data-label="(?:Load|Size)">(.*?)</td>', (await browser.get("/")).text)
    assert [re.sub("<.*?>", "", cell) for cell in cells] == [*["\N{EN DASH}"] * 4, "3.5", "3 GB"]


async def test_overview_does_not_wait_and_says_what_it_could_not_read(server: Server) -> None:
    await create(server.kube, "acid-spilo", {})
    await create(server.kube, "acid-silent", {"tags": SAMPLED})
    async with browsing(server.kube) as browser:
        assert "acid-spilo-0 runs no sampler" in (await browser.get("/clusters/default/acid-spilo")).text
        assert "reading…" in (await browser.get("/clusters/default/acid-silent")).text
        await page_with(browser, "/clusters/default/acid-silent", "connections and disk could not be read: ")


def reader(api: Api, name: str, *groups: str) -> Person:
    """Return a user who may read these API groups in the namespace."""
    rules = [{"apiGroups": groups, "resources": ["*"], "verbs": ["get", "list"]}]
    api.call("POST", f"{api.root(f'{RBAC}/v1')}/roles", {"metadata": {"name": name}, "rules": rules})
    binding = {"roleRef": {"kind": "Role", "name": name}, "subjects": [{"kind": "User", "name": name}]}
    api.call("POST", f"{api.root(f'{RBAC}/v1')}/rolebindings", {"metadata": {"name": name}} | binding)
    return Person(name, Identity(user=name, login=name))


@pytest.mark.long
async def test_figures_name_the_right_that_they_need(kubernetes_server: KubeServer) -> None:
    namespace = f"figures-{secrets.token_hex(3)}"
    api = Api(kubernetes_server.url, kubernetes_server.token, namespace, kubernetes_server.pool)
    kube = await connect(kubernetes_server.kubeconfig)
    try:
        await register(kube, crds())
        api.call("POST", "/api/v1/namespaces", {"metadata": {"name": namespace}})
        api.call("POST", f"{api.root()}/serviceaccounts", {"metadata": {"name": "default"}})
        await create(kube, "acid-used", {"tags": SAMPLED}, namespace=namespace)
        without_pods, without_exec = reader(api, "ann", "acid.zalan.do"), reader(api, "bob", "*")
        async with browsing(kube, namespace, without_exec) as browser:
            await page_with(browser, "/", "3 GB")
            await page_with(browser, f"/clusters/{namespace}/acid-used", "need the right to create pods/exec")
        async with browsing(kube, namespace, without_pods) as browser:
            assert "3 GB" not in await page_with(browser, "/", "size and load: they need the right to list pods")
    finally:
        await kube.close()


async def test_a_standby_shows_the_age_of_its_data(server: Server) -> None:
    report = {"mode": "stream", "completeUntil": 1, "fault": {"stage": "receive", "cause": "password", "since": 2}}
    await create(server.kube, "acid-spare", {"role": "standby_leader", "tags": {"replication": report}})
    async with browsing(server.kube) as browser:
        page = await page_with(browser, "/clusters/default/acid-spare", "The data is")
    assert re.search(r"The data is \d+ days old, from .*its source rejects the password", page)
    assert 'data-label="Lag">-<' in page


async def test_the_overview_lists_the_tenants(server: Server) -> None:
    await create(server.kube, "acid-shared", {})
    served = {"namespace": "wiki", "name": "main", "database": "wiki_main", "state": "Served"}
    tenants = [served, served | {"name": "old", "state": "Released", "message": "<b>"}]
    cluster = POSTGRESQLS.at("default", "acid-shared")
    await server.kube.patch(cluster, {"status": {"tenants": tenants}}, subresource="status")
    async with browsing(server.kube) as browser:
        page = await page_with(browser, "/clusters/default/acid-shared", "wiki/main")
    assert re.search(r"wiki/old.*Released.*&lt;b&gt;", page)


async def test_the_overview_lists_templates_and_the_expiry_of_branches(server: Server) -> None:
    await create(server.kube, "acid-preview", {})
    branch = {"namespace": "ci", "name": "pr", "database": "ci_pr", "state": "Served", "from": "shop", "expires": "T"}
    status = {"tenants": [branch], "templates": [{"name": "shop", "source": "a/b/c", "thin": True, "problem": "<b>"}]}
    await server.kube.patch(POSTGRESQLS.at("default", "acid-preview"), {"status": status}, subresource="status")
    async with browsing(server.kube) as browser:
        page = await page_with(browser, "/clusters/default/acid-preview", "from shop, until T")
    assert re.search(r"<code>shop</code>.*>thin<.*&lt;b&gt;", page)
