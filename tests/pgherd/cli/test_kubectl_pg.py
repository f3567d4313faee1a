"""``kubectl pg``: the Zalando plugin's verbs do what scripts expect, and refuse what it refused (spec deployment 3)."""

from __future__ import annotations

import pytest
import yaml

from pgherd.cli.kubectl_pg.verbs import add_database, add_user, check, enlarge, scale, send
from pgherd.errors import PgherdError
from pgherd.kube.resources import POSTGRESQLS
from tests.pgherd.cli.servers import ROOT, Server

pytestmark = pytest.mark.system

NAME = "acid-minimal-cluster"
CLUSTER = POSTGRESQLS.whole().at("default", NAME)
FILE = str(ROOT / "examples/minimal.yaml")


@pytest.fixture
async def demo(server: Server) -> Server:
    manifest = yaml.safe_load((ROOT / "examples/minimal.yaml").read_text())
    await server.kube.create(POSTGRESQLS, manifest | {"metadata": {"name": NAME, "namespace": "default"}})
    return server


async def test_roles_databases_and_volumes(demo: Server) -> None:
    before = (await demo.kube.get(CLUSTER))["spec"]
    await add_user(demo.invocation, NAME, "app", "CREATEDB,login")
    await add_user(demo.invocation, NAME, "app", "createdb, createrole")
    await add_database(demo.invocation, NAME, "shop", "app")
    await enlarge(demo.invocation, NAME, "2Gi")
    await scale(demo.invocation, NAME, 3, yes=True)
    after = (await demo.kube.get(CLUSTER))["spec"]
    assert after == {
        **before,
        "users": {**before["users"], "app": ["createdb", "login", "createrole"]},
        "databases": {**before["databases"], "shop": "app"},
        "volume": {"size": "2Gi"},
        "numberOfInstances": 3,
    }


async def test_refused_commands(demo: Server) -> None:
    here = demo.invocation
    for refused, message in (
        (add_user(here, NAME, "app", "root"), "ROOT: no such privilege"),
        (add_database(here, NAME, "template1", "zalando"), "reserved by PostgreSQL"),
        (add_database(here, NAME, "shop", "stranger"), "stranger is not a user"),
        (enlarge(here, NAME, "2"), "no unit"),
        (enlarge(here, NAME, "1Mi"), "no volume can shrink"),
        (send(here, FILE, exists=False), "exists. To fix: change it with update"),
    ):
        with pytest.raises(PgherdError, match=message):
            await refused


async def test_create_and_update_are_separate_commands(server: Server) -> None:
    await check(server.invocation)
    with pytest.raises(PgherdError, match=r"does not exist\. To fix: create it"):
        await send(server.invocation, FILE, exists=True)
    await send(server.invocation, FILE, exists=False, yes=True)
    await send(server.invocation, FILE, exists=True, yes=True)
    assert (await server.kube.get(CLUSTER))["spec"]["numberOfInstances"] == 2
