"""Commands and the console treat a hibernation and zero members as the same stop, and name a start that works."""

from __future__ import annotations

import re
import shlex
from collections.abc import AsyncIterator
from typing import Any

import httpx2
import pytest
import yaml

from pgherd.fields.stops import stop_of
from pgherd.forecast.forecast import forecast
from pgherd.forecast.headline import headline
from pgherd.kube.resources import POSTGRESQLS
from pgherd.ui.access import Access
from pgherd.ui.application import application
from pgherd.ui.forecast_view import lanes
from tests.pgherd.cli.conftest import cluster, server
from tests.pgherd.cli.servers import ROOT, Server
from tests.pgherd.plan.worlds import LEADER, NOW, REPLICA, make_cluster
from tests.pgherd.ui.doors import HERE, OpenDoor
from tests.support.suite.tiers import every

__all__ = ["cluster", "server"]

NAME = "acid-minimal-cluster"
CLUSTER = POSTGRESQLS.whole().at("default", NAME)
PAGE = f"/clusters/default/{NAME}"
STOPS = {
    "is hibernated": {"hibernated": True},
    "is scaled to zero": {"numberOfInstances": 0},
    "is hibernated and scaled to zero": {"hibernated": True, "numberOfInstances": 0},
}


@pytest.fixture
async def stopped(server: Server, state: str) -> None:
    manifest = yaml.safe_load((ROOT / "examples/minimal.yaml").read_text())
    manifest["metadata"]["namespace"] = "default"
    manifest["spec"] |= STOPS[state]
    await server.kube.create(POSTGRESQLS, manifest)
    ready = {"type": "Ready", "status": "False", "reason": "Hibernated" if "hibernated" in state else "NoInstances"}
    await server.kube.patch(CLUSTER, {"status": {"conditions": [ready]}}, subresource="status")


@pytest.fixture
async def client(server: Server, stopped: None) -> AsyncIterator[httpx2.AsyncClient]:
    console = application(server.kube)
    transport = httpx2.ASGITransport(Access(console, {"console.example": HERE}, OpenDoor()))
    async with console.router.lifespan_context(console):
        yield httpx2.AsyncClient(transport=transport, base_url=HERE, headers={"origin": HERE})


def hidden_fields(page: str) -> dict[str, str]:
    return dict(re.findall(r'type="hidden" name="(\w+)" value="([^"]*)"', page))


async def spec(server: Server) -> Any:
    return (await server.kube.get(CLUSTER))["spec"]


@pytest.mark.parametrize("state", STOPS)
async def test_the_console_offers_the_start_and_no_operation(
    server: Server, client: httpx2.AsyncClient, state: str
) -> None:
    for page in (PAGE, f"{PAGE}/access"):
        links = set(re.findall(rf'href="{PAGE}/([a-z]+)', (await client.get(page)).text))
        assert links.isdisjoint({"switchover", "restart", "reload", "rebuild", "pause", "backup", "rotate"})
        assert ("wake" in links) == (page == PAGE)
    restart = (await client.get(f"{PAGE}/restart")).text
    assert "disabled>Restart now" in restart
    assert f"the cluster {state}; start it first" in restart

    assert (await client.post(f"{PAGE}/restart", data=hidden_fields(restart))).status_code == 409
    for page in ("performance", "performance/advice"):
        assert f"The cluster {state}" in (await client.get(f"{PAGE}/{page}")).text

    wake = (await client.get(f"{PAGE}/wake")).text
    assert 'wide-button">Wake now' in wake
    assert (await client.post(f"{PAGE}/wake", data=hidden_fields(wake) | {"seen": "another"})).status_code == 409
    assert (await client.post(f"{PAGE}/wake", data=hidden_fields(wake))).status_code == 303
    assert stop_of(NAME, await spec(server)) is None


@pytest.mark.parametrize("state", every(3, reversed(STOPS)))
@pytest.mark.usefixtures("stopped")
async def test_commands_name_the_start(server: Server, state: str) -> None:
    assert re.search(r"status: +asleep\n(.*\n)* +members: +0 of 0 desired", (await server.pgherd("status", NAME)).out)
    errors = {" ".join((await server.pgherd(verb, NAME)).err.split()) for verb in ("psql", "logs", "advise", "slow")}
    (error,) = errors
    _, *start = shlex.split(error.partition(f"default/{NAME} {state}. To fix: ")[2])
    await server.pgherd(*start, "--yes")
    assert stop_of(NAME, await spec(server)) is None


@pytest.mark.parametrize("state", STOPS)
def test_the_forecast_says_that_the_database_stops(state: str) -> None:
    running = make_cluster([LEADER, REPLICA], spec=STOPS[state], was={"numberOfInstances": 2})
    ahead = forecast(running.observed, running.config, NOW)
    assert headline(ahead) == "The database stops. Nothing is deleted."
    drawn = lanes(ahead.steps, ["acid-demo-0", "acid-demo-1"], "acid-demo-0")
    assert drawn is not None
    assert [bar.label for bar in drawn.lanes[-1].bars] == ["writes stop"]
