"""The API server identifies the user, through the newest version of SelfSubjectReview that it serves."""

from __future__ import annotations

import json
from collections.abc import AsyncIterator
from pathlib import Path

import pytest
from aiohttp import web

from pgherd.errors import Forbidden, PgherdError
from pgherd.facts.secret import Secret
from pgherd.kube.budget import Budget
from pgherd.kube.client import Kube
from pgherd.kube.connection import Connection
from pgherd.kube.credentials import load
from pgherd.ui.sign_in.identities import Identities, Impersonation

TOKEN = "of-ann"


@pytest.fixture
async def identities(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[Identities]:
    """Handler is a server that serves only the version of the parameter."""

    async def review(asked: web.Request) -> web.Response:
        if asked.headers["Authorization"] != f"Bearer {TOKEN}":
            return web.json_response({"kind": "Status", "code": 401}, status=401)
        if asked.match_info["version"] != request.param:
            return web.json_response({"kind": "Status", "code": 404}, status=404)
        body = await asked.json()
        assert body["apiVersion"] == f"authentication.k8s.io/{request.param}"
        return web.json_response({**body, "status": {"userInfo": {"username": "ann"}}}, status=201)

    application = web.Application()
    application.router.add_post("/apis/authentication.k8s.io/{version}/selfsubjectreviews", review)
    runner = web.AppRunner(application, shutdown_timeout=0.1)
    await runner.setup()
    site = web.TCPSite(runner, "127.0.0.1", 0)
    await site.start()
    config = {
        "current-context": "a",
        "contexts": [{"name": "a", "context": {"cluster": "a", "user": "a"}}],
        "clusters": [{"name": "a", "cluster": {"server": site.name}}],
        "users": [{"name": "a", "user": {"token": "of-the-console"}}],
    }
    (tmp_path / "config").write_text(json.dumps(config))
    kube = Kube(Connection(await load(tmp_path / "config"), Budget(rate=100, burst=100)))
    yield Identities(kube, Impersonation())
    await kube.close()
    await runner.cleanup()


@pytest.mark.parametrize("identities", ["v1", "v1beta1"], indirect=True)
async def test_a_token_is_known_to_each_supported_kubernetes(identities: Identities) -> None:
    assert (await identities.program(Secret(TOKEN))).name == "ann"
    with pytest.raises(Forbidden, match="does not accept this token"):
        await identities.program(Secret("unknown"))


@pytest.mark.parametrize("identities", ["none"], indirect=True)
async def test_a_server_without_the_review_is_reported_with_a_fix(identities: Identities) -> None:
    with pytest.raises(PgherdError, match=r"use Kubernetes 1\.28 or newer"):
        await identities.program(Secret(TOKEN))
