"""A real API server identifies and authorizes the requester of a login, whatever the request claims.

The operator's part runs with the rights that the manifests give it.
"""

from __future__ import annotations

import asyncio
import base64
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest
import yaml

from pgherd.act import objects
from pgherd.certificates import make_request
from pgherd.client.operations import logins
from pgherd.errors import Forbidden, PgherdError
from pgherd.facts.databases.catalogs import Catalogs, RoleFacts
from pgherd.facts.databases.verifiers import Verifier
from pgherd.facts.key import Key
from pgherd.facts.objects.logins import SIGNER, SUBJECT, PendingLogin, login_role
from pgherd.kube.caches import Caches
from pgherd.kube.client import Kube, connect
from pgherd.kube.resources import LOGIN_REQUESTS, POSTGRESQLS
from pgherd.observe.logins import pending_logins
from pgherd.plan.databases.personal_logins import plan_personal_logins
from pgherd.plan.databases.sql_steps import GiveLogin
from pgherd.plan.steps import PatchObject
from tests.pgherd.kube.conftest import new_namespace
from tests.pgherd.plan.worlds import LEADER, make_cluster
from tests.support.host.polling import until
from tests.support.kube.kubeservers import KubeServer, kubeconfig

ROOT = Path(__file__).parents[3]
RBAC = "/apis/rbac.authorization.k8s.io/v1"
VERIFIER = "SCRAM-SHA-256$4096:QUFBQUFBQUFBQUFBQUFBQQ==$" + "A" * 43 + "=:" + "B" * 43 + "="
ASKING = {"apiGroups": ["certificates.k8s.io"], "resources": ["certificatesigningrequests"]}


@dataclass
class People:
    """Test users: ``ann`` may log in to ``shop``, and ``eve`` may only ask. The operator has its own role."""

    server: KubeServer
    namespace: str
    admin: Kube
    ann: Kube
    eve: Kube
    operator: Kube

    def user(self, name: str) -> str:
        return f"system:serviceaccount:{self.namespace}:{name}"

    async def asked(self, cluster: str = "shop") -> dict[str, PendingLogin]:
        """The operator's view of each request, by name."""
        caches = Caches("cluster-name", (POSTGRESQLS, LOGIN_REQUESTS))
        caches.fill(LOGIN_REQUESTS, await self.operator.list(LOGIN_REQUESTS))
        seen = await pending_logins(self.operator, caches, Key(self.namespace, cluster))
        return {asked.request: asked for asked in seen}


@pytest.fixture
async def people(kubernetes_server: KubeServer, tmp_path: Path) -> AsyncIterator[People]:
    server = kubernetes_server
    async with AsyncExitStack() as stack:

        async def client(token: str, name: str) -> Kube:
            kube = await connect(kubeconfig(tmp_path / name, server.url, token))
            stack.push_async_callback(kube.close)
            return kube

        admin = await client(server.token, "admin")
        namespace = await new_namespace(admin)
        made = {name: await client(account(server, namespace, name), name) for name in ("ann", "eve", "operator")}
        for name in ("ann", "eve"):
            allow(server, namespace, name, [{**ASKING, "verbs": ["create", "get"]}], f"{namespace}-{name}")
        (role,) = (
            document
            for document in yaml.safe_load_all((ROOT / "manifests/operator.yaml").read_text())
            if document["kind"] == "ClusterRole" and document["metadata"]["name"] == "pgherd"
        )
        allow(server, namespace, "operator", role["rules"], f"{namespace}-operator")
        login = {"apiGroups": ["acid.zalan.do"], "resources": ["postgresqls/login"], "verbs": ["create"]}
        allow(server, namespace, "ann", [{**login, "resourceNames": ["shop"]}])
        yield People(server, namespace, admin, **made)


def account(server: KubeServer, namespace: str, name: str) -> str:
    """A token of a new service account."""
    accounts = f"/api/v1/namespaces/{namespace}/serviceaccounts"
    assert server.call("POST", accounts, {"metadata": {"name": name}}).code == 201
    answer = server.call("POST", f"{accounts}/{name}/token", {"spec": {"expirationSeconds": 3600}})
    return str(answer.body["status"]["token"])


def allow(server: KubeServer, namespace: str, name: str, rules: list[Any], everywhere: str = "") -> None:
    """``everywhere``: name of a ClusterRole; without one the rules count in the namespace."""
    kind, place = ("ClusterRole", RBAC) if everywhere else ("Role", f"{RBAC}/namespaces/{namespace}")
    metadata = {"name": everywhere or f"{name}-login"}
    subject = {"kind": "ServiceAccount", "name": name, "namespace": namespace}
    reference = {"apiGroup": "rbac.authorization.k8s.io", "kind": kind, "name": metadata["name"]}
    binding = {"metadata": metadata, "subjects": [subject], "roleRef": reference}
    assert server.call("POST", f"{place}/{kind.lower()}s", {"metadata": metadata, "rules": rules}).code == 201
    assert server.call("POST", f"{place}/{kind.lower()}bindings", binding).code == 201


async def requested(namespace: str, name: str, cluster: str = "shop", **claims: Any) -> dict[str, Any]:
    pem = await make_request(SUBJECT.format(cluster=f"{namespace}/{cluster}", verifier=VERIFIER))
    request = base64.b64encode(pem.encode()).decode()
    return {
        "apiVersion": LOGIN_REQUESTS.api_version,
        "kind": LOGIN_REQUESTS.kind,
        "metadata": {"name": f"{namespace}-{name}"},
        "spec": {"request": request, "signerName": SIGNER, "usages": ["client auth"], **claims},
    }


async def create(kube: Kube, request: dict[str, Any]) -> str:
    """Create a request, retrying until new permissions take effect."""

    async def created() -> bool:
        try:
            await kube.create(LOGIN_REQUESTS, request)
        except Forbidden:
            return False
        return True

    await until(created)
    return str(request["metadata"]["name"])


async def test_no_user_can_request_a_login_for_another(people: People) -> None:
    ann = people.user("ann")
    claims = {"username": ann, "uid": "1", "groups": ["system:masters"], "extra": {"a": ["b"]}}
    forged = await create(people.eve, await requested(people.namespace, "forged", **claims))
    honest = await create(people.ann, await requested(people.namespace, "honest"))

    async def judged() -> bool:
        asked = await people.asked()
        return forged in asked and honest in asked and asked[honest].allowed

    await until(judged)
    asked = await people.asked()
    assert (asked[forged].user, asked[forged].allowed, asked[forged].edits) == (people.user("eve"), False, False)
    assert (asked[honest].user, asked[honest].allowed, asked[honest].edits) == (ann, True, False)
    assert asked[honest].verifier.reveal() == VERIFIER


async def test_no_user_changes_the_request_of_another(people: People) -> None:
    name = await create(people.ann, await requested(people.namespace, "ann"))
    other = (await requested(people.namespace, "ann", "elsewhere"))["spec"]
    with pytest.raises(Forbidden):
        await people.eve.patch(LOGIN_REQUESTS.at("", name), {"spec": other})
    before = (await people.admin.get(LOGIN_REQUESTS.at("", name))).spec
    await people.admin.patch(LOGIN_REQUESTS.at("", name), {"spec": {**other, "username": "eve"}})
    assert (await people.admin.get(LOGIN_REQUESTS.at("", name))).spec == before


async def test_a_permission_for_one_cluster_does_not_apply_to_another(people: People) -> None:
    name = await create(people.ann, await requested(people.namespace, "other", "till"))
    assert not (await people.asked("till"))[name].allowed


async def test_the_response_of_the_operator_reaches_the_requester(people: People) -> None:
    """Ann logs in once the database has the verifier. Eve gets the reason for the refusal."""
    cluster = make_cluster([LEADER])
    catalogs = Catalogs(180000, {"admin": RoleFacts("admin", frozenset())})

    async def serve() -> None:
        nonlocal catalogs
        while True:
            seen = tuple((await people.asked()).values())
            observed = replace(cluster.observed, logins=seen, catalogs=catalogs)
            for step in plan_personal_logins(replace(cluster, observed=observed, now=datetime.now(UTC))):
                if isinstance(step, GiveLogin):
                    given = RoleFacts(step.role, frozenset({"LOGIN"}), Verifier(step.verifier.reveal()))
                    catalogs = replace(catalogs, roles={**catalogs.roles, step.role: given})
                else:
                    assert isinstance(step, PatchObject)
                    await objects.patch_object(people.operator, step)
            await asyncio.sleep(0.05)

    key = Key(people.namespace, "shop")
    await create(people.ann, await requested(people.namespace, "first"))
    await until(lambda: _all_allowed(people))
    serving = asyncio.create_task(serve())
    try:
        given = await logins.ask(people.ann, key)
        assert given.role == login_role(people.user("ann"))
        verifier = catalogs.roles[given.role].verifier
        assert verifier is not None
        assert verifier.matches(given.role, given.password)
        with pytest.raises(PgherdError, match=r"no login for .*:eve: .* may not create postgresqls/login for"):
            await logins.ask(people.eve, key)
    finally:
        serving.cancel()


async def _all_allowed(people: People) -> bool:
    return all(asked.allowed for asked in (await people.asked()).values())
