"""Reads team membership, and confirms it before any login is revoked (spec api 4.2).

Invariant: a failed, empty or changed Teams API response may add roles but never revokes a login. Membership is
confirmed once two responses, :data:`BELIEVED` seconds apart, agree. After a failure the last known members stay. This
state is in memory, so nothing is confirmed just after a start (spec lifecycle W-33).

An edited ``PostgresTeam`` takes effect immediately. A deleted one may be in the middle of a replacement, so its
deletion is unconfirmed for :data:`BELIEVED` seconds. After a start, the same delay applies to teams that no object
names.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from functools import cache
from typing import NoReturn
from urllib.parse import quote, urlsplit

import msgspec

from pgarchive.system.network import trust
from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.api.types import namespaced
from pgherd.desired.databases.teams import teams_of
from pgherd.errors import PgherdError
from pgherd.facts.objects.teams import AdditionalTeams, PostgresTeam, Teams
from pgherd.facts.secret import Secret
from pgherd.http_library import aiohttp
from pgherd.kube.client import Kube
from pgherd.kube.resources import SECRETS

BELIEVED = 300.0
RETRY = 60.0
"""Seconds until a Teams API that gave no answer is asked again."""
LIMITS = aiohttp.ClientTimeout(total=10, connect=5)
EXAMPLE = "teams.example.com"
"""The host in the Zalando operator's defaults, which exists nowhere: it means that there is no Teams API."""

logger = logging.getLogger(__name__)
_trust = cache(trust)


class TeamsApiError(PgherdError):
    """No usable answer; the message says why, without the token."""


class _Answer(msgspec.Struct):
    """The one part of an answer that counts."""

    member: list[str] | None = None


@dataclass
class _Snapshot:
    """The last response, the times when it first appeared and was last checked, and the last error."""

    content: object
    since: float
    checked: float
    trouble: str = ""

    def update(self, content: object, now: float) -> None:
        if content != self.content:
            self.content, self.since = content, now
        self.checked, self.trouble = now, ""

    @property
    def is_agreed(self) -> bool:
        return not self.trouble and self.checked >= self.since + BELIEVED


@dataclass
class _Objects:
    """Names of the ``PostgresTeam`` objects, and when each of the deleted ones was missed first."""

    names: frozenset[str]
    first: float
    missed: dict[str, float] = field(default_factory=dict)

    def update(self, names: frozenset[str], now: float) -> None:
        self.missed |= dict.fromkeys(self.names - names, now)
        self.missed = {name: at for name, at in self.missed.items() if name not in names and now < at + BELIEVED}
        self.names = names


@dataclass
class TeamsReader:
    """``namespace``: the operator's own, where the token's Secret is checked for."""

    kube: Kube
    http: aiohttp.ClientSession = field(repr=False)
    namespace: str
    _answers: dict[str, _Snapshot] = field(default_factory=dict)
    _objects: _Objects | None = None
    _locks: dict[str, asyncio.Lock] = field(default_factory=dict)

    async def read(self, config: OperatorConfiguration, owner: str, objects: Iterable[PostgresTeam] | str) -> Teams:
        """Return the teams for clusters owned by ``owner``. ``objects`` is an error message if they are unreadable."""
        doubts, troubles = [], []
        additional, unconfirmed = AdditionalTeams(), ""
        if config.teams_api.enable_postgres_team_crd:
            if isinstance(objects, str):
                doubts.append(objects)
            else:
                objects = tuple(objects)
                additional = AdditionalTeams.of(objects)
                now = asyncio.get_running_loop().time()
                names = frozenset(str(found.key) for found in objects)
                seen = self._objects = self._objects or _Objects(names, now)
                seen.update(names, now)
                if seen.missed:
                    doubts.append(f"PostgresTeam {', '.join(sorted(seen.missed))} was deleted less than 5 minutes ago")
                if now < seen.first + BELIEVED:
                    unconfirmed = "the operator started less than 5 minutes ago, and a PostgresTeam may be missing"
        members: dict[str, tuple[str, ...]] = {}
        if has_api(config):
            for team in teams_of(config, owner, additional):
                snapshot = await self._members(config, team)
                members[team] = snapshot.content if isinstance(snapshot.content, tuple) else ()
                if snapshot.trouble:
                    troubles.append(snapshot.trouble)
                if snapshot.trouble or not members[team]:
                    doubts.append(snapshot.trouble or f"the Teams API names no member of team {team}")
                elif not snapshot.is_agreed:
                    doubts.append(f"the Teams API has not confirmed the members of team {team} yet")
        return Teams(additional, members, tuple(doubts), unconfirmed, tuple(troubles), has_api(config))

    async def _members(self, config: OperatorConfiguration, team: str) -> _Snapshot:
        """Return the cached members or fetch them, with one request at a time per team."""
        async with self._locks.setdefault(team, asyncio.Lock()):
            now = asyncio.get_running_loop().time()
            snapshot = self._answers.get(team)
            if snapshot is not None and now < snapshot.checked + (RETRY if snapshot.trouble else BELIEVED):
                return snapshot
            snapshot = self._answers.setdefault(team, _Snapshot(None, now, now))
            try:
                snapshot.update(await self._ask(config, team), now)
            except PgherdError as error:
                snapshot.checked, snapshot.trouble = now, f"members of team {team} are not known: {error}"
            return snapshot

    async def _ask(self, config: OperatorConfiguration, team: str) -> tuple[str, ...]:
        token = await self._token(config)
        url = f"{config.teams_api.teams_api_url.rstrip('/')}/teams/{quote(team, safe='')}"
        headers = {"Authorization": f"Bearer {token.reveal()}"}
        try:
            async with self.http.get(
                url, headers=headers, timeout=LIMITS, allow_redirects=False, ssl=_trust()
            ) as response:
                body = await response.read()
        except (aiohttp.ClientError, TimeoutError) as error:
            raise TeamsApiError(f"{url} does not answer ({type(error).__name__})") from None
        if response.status == 404:
            raise TeamsApiError(
                f"{url} knows no such team (404); correct spec.teamId, or name members in a PostgresTeam"
            )
        if response.status != 200:
            raise TeamsApiError(f"{url} answers {response.status}")
        try:
            return tuple(msgspec.json.decode(body, type=_Answer).member or ())
        except (msgspec.DecodeError, UnicodeDecodeError):
            raise TeamsApiError(f"{url} did not return a team") from None

    async def _token(self, config: OperatorConfiguration) -> Secret:
        """Read the token for every request, so that a rotation takes effect immediately."""
        name = config.kubernetes.oauth_token_secret_name
        if not name:
            raise TeamsApiError("the option oauth_token_secret_name is empty")
        ref = SECRETS.at(*namespaced(name, self.namespace))
        secret = await self.kube.find(ref)
        if secret is None:
            raise TeamsApiError(f"{ref}, which the option oauth_token_secret_name names, does not exist")
        kind, token = secret.data.get("read-only-token-type"), secret.data.get("read-only-token-secret")
        if not kind or kind.reveal().strip() != "Bearer" or not token:
            raise TeamsApiError(
                f"{ref} needs the keys read-only-token-type, with the value Bearer, and read-only-token-secret"
            )
        return Secret(token.reveal().strip())

    async def follow(
        self, configuration: Callable[[], OperatorConfiguration], on_change: Callable[[], None]
    ) -> NoReturn:
        """Poll all known teams until cancelled, and call ``on_change`` when one changes."""
        while True:
            await asyncio.sleep(BELIEVED + 1)
            news = False
            for team, snapshot in list(self._answers.items()):
                previous = (snapshot.content, snapshot.is_agreed)
                present = await self._members(configuration(), team)
                news = news or previous != (present.content, present.is_agreed)
            if news:
                logger.info("team membership changed: reconciling all clusters")
                on_change()


def has_api(config: OperatorConfiguration) -> bool:
    """True if a Teams API is configured."""
    return bool(config.teams_api.enable_teams_api) and urlsplit(config.teams_api.teams_api_url).hostname != EXAMPLE
