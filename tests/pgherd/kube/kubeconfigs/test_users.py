"""Both clients act as the user that kubectl acts as on a real API server,
and send credentials only where kubectl would.

Addresses that no test listens on are only parsed.
"""

from __future__ import annotations

import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import pytest
import yaml
from aiohttp import web
from aiohttp.test_utils import RawTestServer

from pgherd.errors import Forbidden, KubernetesError, NotFound, PgherdError
from pgherd.facts.secret import Secret
from pgherd.kube import credentials
from pgherd.kube.call import Call
from pgherd.kube.client import connect
from pgherd.kube.identity import Identity
from pgherd.kube.light_client import Transport
from pgherd.kube.plain_connection import connect_lightly
from tests.support.kube.kubectl import Kubectl, kubectl_path
from tests.support.kube.kubeservers import KubeServer

__all__ = ["kubectl_path"]

REVIEW = {"apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview"}
WHO_AM_I = Call("POST", "/apis/authentication.k8s.io/v1/selfsubjectreviews", "who am I", body=REVIEW)
POD = "/api/v1/namespaces/default/pods/absent"
EXTRA = {"scopes": ["read", "list"], "example.org/cost centre%": ["7"]}

USERS: dict[str, dict[str, Any]] = {
    "the login": {},
    "empty fields": {"as": "", "as-groups": [], "as-user-extra": None},
    "a user": {"as": "reader"},
    "a name beyond ASCII": {"as": "zoë@example.org"},
    "a service account": {"as": "system:serviceaccount:default:reader"},
    "groups": {"as": "reader", "as-groups": ["support", "night shift"]},
    "everything": {"as": "reader", "as-uid": "4711", "as-groups": ["support"], "as-user-extra": EXTRA},
}
REFUSED_USERS: dict[str, dict[str, Any]] = {
    "groups without a user": {"as-groups": ["support"]},
    "a UID without a user": {"as-uid": "4711"},
    "extras without a user": {"as-user-extra": EXTRA},
    "groups that are no list": {"as": "reader", "as-groups": "support"},
    "extras that are no lists": {"as": "reader", "as-user-extra": {"scopes": "read"}},
    "a list as the user": {"as": ["reader"]},
    "two lines": {"as": "reader\nsecond"},
}


@pytest.fixture(autouse=True)
def _no_proxies(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("http_proxy", "https_proxy", "all_proxy"):
        monkeypatch.delenv(name, raising=False)
        monkeypatch.delenv(name.upper(), raising=False)


def kubeconfig(folder: Path, cluster: dict[str, Any], user: dict[str, Any]) -> Path:
    content = {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": "a", "cluster": cluster}],
        "users": [{"name": "a", "user": {"token": "the-token", **user}}],
        "contexts": [{"name": "a", "context": {"cluster": "a", "user": "a"}}],
        "current-context": "a",
    }
    (folder / "kubeconfig").write_text(yaml.safe_dump(content))
    return folder / "kubeconfig"


def kubeconfig_of(server: KubeServer, folder: Path, user: dict[str, Any], scheme: str = "https") -> Path:
    authority = str(server.kubeconfig.parent / "certs/apiserver.crt")
    cluster = {"server": server.url.replace("https", scheme), "certificate-authority": authority}
    return kubeconfig(folder, cluster, {"token": server.token, **user})


@asynccontextmanager
async def both_clients(path: Path) -> AsyncIterator[tuple[Transport, Transport]]:
    full = await connect(path)
    try:
        async with connect_lightly(path, None) as (light, _):
            yield light.connection, full.connection
    finally:
        await full.close()


async def user_of(client: Transport) -> Any:
    return json.loads(await client.fetch(WHO_AM_I))["status"]["userInfo"]


@pytest.mark.system
@pytest.mark.parametrize(("user", "scheme"), [*((name, "https") for name in USERS), ("a user", "HTTPS")])
async def test_both_clients_act_as_kubectl_does(
    schemaless_server: KubeServer, kubectl_path: Path, tmp_path: Path, user: str, scheme: str
) -> None:
    path = kubeconfig_of(schemaless_server, tmp_path, USERS[user], scheme)
    expected = json.loads(Kubectl(kubectl_path, path, tmp_path)("auth", "whoami", "-o", "json"))["status"]["userInfo"]
    assert expected["username"] == (USERS[user].get("as") or "admin")
    refusal = Forbidden if USERS[user].get("as") else NotFound
    async with both_clients(path) as clients:
        for client in clients:
            assert await user_of(client) == expected
            for subresource, parameter in (("exec", ("command", "true")), ("portforward", ("ports", "5432"))):
                with pytest.raises(refusal):
                    async with client.socket(f"{POD}/{subresource}", [parameter]):
                        pass


@pytest.mark.system
@pytest.mark.parametrize("user", REFUSED_USERS)
async def test_both_clients_refuse_what_kubectl_refuses(
    schemaless_server: KubeServer, kubectl_path: Path, tmp_path: Path, user: str
) -> None:
    path = kubeconfig_of(schemaless_server, tmp_path, REFUSED_USERS[user])
    Kubectl(kubectl_path, path, tmp_path)("auth", "whoami", fails=True)
    with pytest.raises(PgherdError, match=r"cannot be used: user\.as"):
        await connect(path)
    with pytest.raises(PgherdError, match=r"cannot be used: user\.as"):
        async with connect_lightly(path, None):
            pass


@pytest.mark.system
async def test_watches_and_the_consoles_users_get_no_rights_of_the_login(
    schemaless_server: KubeServer, tmp_path: Path
) -> None:
    kube = await connect(kubeconfig_of(schemaless_server, tmp_path, USERS["a user"]))
    try:
        with pytest.raises(Forbidden, match='User "reader" cannot watch'):
            async with kube.connection.stream(Call("GET", "/api/v1/pods", "watch", {"watch": "true"})):
                pass
        local_user = kube.acting_as(Identity(writes=False))
        assert (await user_of(local_user.connection))["username"] == "reader"
        with_own_token = kube.acting_as(Identity(token=Secret(schemaless_server.token)))
        assert (await user_of(with_own_token.connection))["username"] == "admin"
        with pytest.raises(Forbidden, match="already impersonates reader"):
            await user_of(kube.acting_as(Identity(user="writer", login="writer")).connection)
    finally:
        await kube.close()


@pytest.mark.parametrize(
    "server",
    ["api.test:6443", "api.test", "//api.test", "https://", "https://:6443", "ftp://api.test", "https://a.test:x", ""],
)
async def test_a_server_needs_a_scheme_and_a_host(tmp_path: Path, server: str) -> None:
    path = kubeconfig(tmp_path, {"server": server}, {})
    with pytest.raises(PgherdError, match=r"cannot be used: cluster\.server: .* https://HOST:PORT"):
        await credentials.load(path)


@pytest.mark.parametrize(
    ("server", "sent"),
    [
        ("https://api.test", True),
        ("HTTPS://api.test:6443/prefix/", True),
        ("http://api.test:8080", False),
        ("http://127.0.0.1.test", False),
        ("http://192.0.2.1", False),
        ("http://127.64.0.1:8080", True),
        ("http://localhost:8001", True),
        ("http://[::1]:8001", True),
    ],
)
async def test_a_token_leaves_the_machine_only_with_tls(tmp_path: Path, server: str, sent: bool) -> None:
    path = kubeconfig(tmp_path, {"server": server}, {})
    loaded = await credentials.load(path)
    assert loaded.server.url == server.lower().rstrip("/")
    assert (await loaded.current()).authorization == ("Bearer the-token" if sent else "")


@pytest.mark.parametrize("status", [301, 302, 307])
async def test_a_redirect_is_an_error(tmp_path: Path, status: int) -> None:
    paths = []

    async def redirect(request: web.BaseRequest) -> web.Response:
        paths.append(request.path)
        return web.Response(status=status, headers={"Location": "/login?state=private"})

    message = rf"redirects to /login, .*cluster\.server.*\({status}\)"
    async with RawTestServer(redirect, host="127.0.0.1") as server:
        path = kubeconfig(tmp_path, {"server": f"http://127.0.0.1:{server.port}"}, {})
        async with both_clients(path) as clients:
            for client in clients:
                with pytest.raises(KubernetesError, match=message):
                    await client.fetch(WHO_AM_I)
                with pytest.raises(KubernetesError, match=message):
                    async with client.socket(f"{POD}/exec", []):
                        pass
    assert paths == [WHO_AM_I.path, f"{POD}/exec"] * 2
