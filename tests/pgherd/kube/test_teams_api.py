"""The Teams API over HTTP: team members, and responses that need confirmation."""

from __future__ import annotations

import asyncio
import base64
from collections.abc import AsyncIterator
from dataclasses import dataclass, field
from typing import Any

import aiohttp
import pytest
from aiohttp import web

from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.facts.objects.metadata import Metadata
from pgherd.facts.objects.teams import AdditionalTeams, PostgresTeam, PostgresTeamSpec
from pgherd.kube.client import Kube
from pgherd.kube.resources import SECRETS
from pgherd.observe import teams
from pgherd.observe.teams import TeamsReader
from tests.pgherd.kube.conftest import new_namespace

pytestmark = pytest.mark.system

TOKEN = "not-for-logs"


@dataclass
class TeamsApi:
    """``answers``: team → status and body. ``asked``: paths, in their order."""

    url: str = ""
    answers: dict[str, tuple[int, str]] = field(default_factory=dict)
    asked: list[str] = field(default_factory=list)
    waits: float = 0.0

    async def serve(self, request: web.Request) -> web.Response:
        self.asked.append(request.raw_path)
        if request.headers["Authorization"] != f"Bearer {TOKEN}":
            return web.Response(status=401)
        await asyncio.sleep(self.waits)
        status, body = self.answers.get(request.match_info["team"], (404, '{"error": "no such team"}'))
        return web.Response(status=status, text=body)


@pytest.fixture
async def api() -> AsyncIterator[TeamsApi]:
    made = TeamsApi()
    application = web.Application()
    application.router.add_get("/api/teams/{team}", made.serve)
    runner = web.AppRunner(application, shutdown_timeout=0.1)
    await runner.setup()
    site = web.TCPSite(runner, "127.0.0.1", 0)
    await site.start()
    made.url = f"{site.name}/api/"
    yield made
    await runner.cleanup()


@dataclass
class Asker:
    reader: TeamsReader
    config: OperatorConfiguration

    async def members(self, team: str = "acid", *objects: PostgresTeam) -> tuple[dict[str, tuple[str, ...]], str]:
        found = await self.reader.read(self.config, team, objects)
        return dict(found.members), "; ".join(found.doubts)


@pytest.fixture
async def asker(api: TeamsApi, local_kube: Kube) -> AsyncIterator[Asker]:
    namespace = await new_namespace(local_kube)
    data = {"read-only-token-type": "Bearer", "read-only-token-secret": f"{TOKEN}\n"}
    await make_token(local_kube, namespace, data)
    options = {"enable_teams_api": True, "teams_api_url": api.url, "enable_postgres_team_crd": False}
    config = OperatorConfiguration.model_validate(
        {"teams_api": options, "kubernetes": {"oauth_token_secret_name": "token"}}
    )
    async with aiohttp.ClientSession() as http:
        yield Asker(TeamsReader(local_kube, http, namespace), config)


async def make_token(kube: Kube, namespace: str, data: dict[str, str]) -> None:
    encoded = {key: base64.b64encode(value.encode()).decode() for key, value in data.items()}
    metadata = {"namespace": namespace, "name": "token"}
    await kube.create(SECRETS, {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": encoded})


@pytest.fixture
def hurry(monkeypatch: pytest.MonkeyPatch) -> None:
    """Every observation asks again, and the second one agrees."""
    monkeypatch.setattr(teams, "BELIEVED", 0.001)
    monkeypatch.setattr(teams, "RETRY", 0.0)


async def test_members_are_fetched_once_and_unconfirmed_until_the_second_read(api: TeamsApi, asker: Asker) -> None:
    api.answers["acid"] = (200, '{"id": "acid", "member": ["ann", "bob"], "alias": [], "unknown": {"a": 1}}')
    doubt = "the Teams API has not confirmed the members of team acid yet"
    assert await asker.members() == ({"acid": ("ann", "bob")}, doubt)
    assert await asker.members() == ({"acid": ("ann", "bob")}, doubt)
    assert api.asked == ["/api/teams/acid"]


async def test_two_equal_reads_are_trusted_and_a_change_is_not(api: TeamsApi, asker: Asker, hurry: None) -> None:
    api.answers["acid"] = (200, '{"member": ["ann", "bob"]}')
    await asker.members()
    await asyncio.sleep(0.01)
    assert await asker.members() == ({"acid": ("ann", "bob")}, "")
    api.answers["acid"] = (200, '{"member": ["ann"]}')
    await asyncio.sleep(0.01)
    members, doubt = await asker.members()
    assert members == {"acid": ("ann",)}
    assert doubt


@pytest.mark.parametrize(
    ("answer", "why"),
    [
        ((500, "{}"), "answers 500"),
        ((404, "{}"), "knows no such team (404)"),
        ((302, ""), "answers 302"),
        ((200, '["ann"]'), "did not return a team"),
        ((200, '{"member": "ann"}'), "did not return a team"),
        ((200, '{"member": ["ann'), "did not return a team"),
    ],
    ids=str,
)
async def test_a_failure_keeps_the_previous_members(
    api: TeamsApi, asker: Asker, hurry: None, answer: tuple[int, str], why: str
) -> None:
    api.answers["acid"] = (200, '{"member": ["ann"]}')
    await asker.members()
    api.answers["acid"] = answer
    await asyncio.sleep(0.01)
    members, doubt = await asker.members()
    assert members == {"acid": ("ann",)}
    assert why in doubt
    assert TOKEN not in doubt


async def test_an_empty_response_is_never_trusted(api: TeamsApi, asker: Asker, hurry: None) -> None:
    api.answers["acid"] = (200, '{"member": []}')
    for _ in range(3):
        assert await asker.members() == ({"acid": ()}, "the Teams API names no member of team acid")
        await asyncio.sleep(0.01)


async def test_a_server_that_does_not_answer_blocks_nothing(
    api: TeamsApi, asker: Asker, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(teams, "LIMITS", aiohttp.ClientTimeout(total=0.2))
    api.waits = 600.0
    _, doubt = await asker.members()
    assert "does not answer (TimeoutError)" in doubt
    await asker.members()
    assert len(api.asked) == 1


async def test_a_token_that_is_missing_or_of_another_kind_is_named(
    api: TeamsApi, asker: Asker, local_kube: Kube
) -> None:
    asker.reader.namespace = await new_namespace(local_kube)
    _, doubt = await asker.members()
    assert "token, which the option oauth_token_secret_name names, does not exist" in doubt
    await make_token(
        local_kube, asker.reader.namespace, {"read-only-token-type": "Basic", "read-only-token-secret": "a"}
    )
    _, doubt = await asker.members("other")
    assert "needs the keys read-only-token-type, with the value Bearer, and read-only-token-secret" in doubt
    assert api.asked == []


async def test_a_hostile_team_stays_one_segment_of_the_path(api: TeamsApi, asker: Asker) -> None:
    await asker.members("../admin?x=1")
    assert api.asked == ["/api/teams/..%2Fadmin%3Fx=1"]


async def test_an_edited_object_applies_and_a_deleted_one_is_unconfirmed(
    asker: Asker, monkeypatch: pytest.MonkeyPatch
) -> None:
    options = {"enable_postgres_team_crd": True, "enable_teams_api": False}
    config = asker.config.model_copy(update={"teams_api": asker.config.teams_api.model_copy(update=options)})

    def objects(**members: tuple[str, ...]) -> list[PostgresTeam]:
        return [
            PostgresTeam(metadata=Metadata(name=name), spec=PostgresTeamSpec(additional_members={"acid": names}))
            for name, names in members.items()
        ]

    first = await asker.reader.read(config, "acid", objects(one=("ann", "bob"), two=("cid",)))
    assert (first.doubts, first.unconfirmed != "") == ((), True)
    edit = await asker.reader.read(config, "acid", objects(one=("ann",), two=("cid",)))
    assert edit.doubts == ()
    (doubt,) = (await asker.reader.read(config, "acid", objects(one=("ann",)))).doubts
    assert "/two was deleted" in doubt
    assert (await asker.reader.read(config, "acid", objects(one=("ann",), two=("cid",)))).doubts == ()
    await asker.reader.read(config, "acid", objects(one=("ann",)))
    monkeypatch.setattr(teams, "BELIEVED", 0.0)
    later = await asker.reader.read(config, "acid", objects(one=("ann",)))
    assert (later.doubts, later.unconfirmed) == ((), "")


async def test_additional_teams_are_requested(api: TeamsApi, asker: Asker) -> None:
    options = asker.config.teams_api.model_copy(update={"enable_postgres_team_crd": True})
    asker.config = asker.config.model_copy(update={"teams_api": options})
    added = PostgresTeam(spec=PostgresTeamSpec(additional_teams={"acid": ("web",)}))
    found = await asker.reader.read(asker.config, "acid", [added])
    assert found.additional == AdditionalTeams(teams={"acid": ("web",)})
    assert api.asked == ["/api/teams/web", "/api/teams/acid"]
    unseen: Any = "PostgresTeam objects cannot be seen: forbidden"
    assert (await asker.reader.read(asker.config, "acid", unseen)).doubts[0] == unseen
