"""Reads what a forecast needs from outside the cluster's namespace, or takes it from the published settings.

The user's own read comes first, because it is newer. Published settings never make these readers leave the namespace,
because its users can forge them. Whatever neither source has is added to :attr:`Outside.unknown`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any, TypeVar

from pgherd.api.configuration.operator_configuration import OperatorConfiguration, Origin
from pgherd.api.configuration.options import value_of
from pgherd.client.session import Session
from pgherd.client.settings import Settings, published_objects
from pgherd.errors import Forbidden, NotFound
from pgherd.facts.named_objects import InfrastructureRole, NamedObjects
from pgherd.facts.objects.config_and_storage import SecretObject
from pgherd.facts.objects.metadata import Metadata
from pgherd.facts.objects.teams import PostgresTeam, Teams
from pgherd.facts.secret import Secret
from pgherd.facts.unknown import Unknown
from pgherd.kube.caches import Caches
from pgherd.kube.reader import Selection
from pgherd.kube.resources import POSTGRES_TEAMS, PRIORITY_CLASSES, SECRETS, Ref
from pgherd.observe.named_objects import NamedObjectsReader
from pgherd.observe.surroundings import Surroundings
from pgherd.observe.teams import TeamsApiError, TeamsReader
from pgherd.planning.published_settings import WITHHELD, PublishedObjects

if TYPE_CHECKING:
    import aiohttp

T = TypeVar("T")
R = TypeVar("R")

ASK = ". To fix: ask an administrator to run this command"
NOT_PUBLISHED = "the operator has not published it"


@dataclass
class Outside:
    """The sources of one forecast. ``unknown`` collects a sentence for each thing that none of them has."""

    session: Session
    settings: Settings
    unknown: dict[str, None] = field(default_factory=dict)
    _objects: list[PublishedObjects | None] = field(default_factory=list, repr=False)

    @property
    def namespace(self) -> str:
        """The operator's namespace."""
        return self.settings.namespace or self.session.namespace

    async def published(self, config: OperatorConfiguration | None = None, *paths: str) -> PublishedObjects | None:
        """The published objects, unless ``config`` names others in the options at ``paths``."""
        if config is not None and any(value_of(config, path) != value_of(self.settings.config, path) for path in paths):
            return None
        if not self._objects:
            objects, warnings = await published_objects(self.session, self.settings)
            self._objects.append(objects)
            self.unknown |= dict.fromkeys(warnings)
        return self._objects[0]

    def may_be_watched(self, namespace: str) -> bool:
        """False if it is certain that the operator does not watch this namespace."""
        settings, path = self.settings, "kubernetes.watched_namespace"
        if settings.publication is None or settings.is_published:
            return True
        overrides = (settings.publication.settings.origins.get(path), settings.config.origins.get(path))
        if overrides[0] is Origin.OVERRIDDEN and overrides[1] is not Origin.OVERRIDDEN:
            return True
        watched = settings.config.kubernetes.watched_namespace or self.namespace
        return watched == "*" or namespace in (name.strip() for name in watched.split(","))

    def lacks(self, what: str, why: object) -> None:
        """Record that the forecast was made without ``what``."""
        self.unknown[f"{what}: {why}{'' if 'To fix: ' in str(why) else ASK}"] = None


class NamedOrPublished(NamedObjectsReader):
    """Reads the objects that the configuration names. ``caches`` have the cluster's copies of the roles' passwords.

    ``anywhere`` allows reads in other namespaces, for a caller that sends the results nowhere. Without
    ``has_secrets``, the passwords are unknown, and so the roles are too.
    """

    def __init__(
        self, outside: Outside, caches: Caches | None = None, *, anywhere: bool = False, has_secrets: bool = True
    ) -> None:
        super().__init__(outside.session.kube, outside.namespace, caches=caches)
        self._outside = outside
        self._has_secrets = has_secrets
        self._is_confined = outside.settings.is_published and not anywhere

    async def read(self, namespace: str, config: OperatorConfiguration, *, backup: bool) -> NamedObjects:
        named = await super().read(namespace, config, backup=backup)
        if isinstance(named.pod_configmap, Unknown):
            objects = await self._outside.published(config, "kubernetes.pod_environment_configmap")
            if objects is not None and objects.pod_environment is not None:
                named = replace(named, pod_configmap=objects.pod_environment)
        if named.roles_unread and self._has_secrets:
            options = ("kubernetes.infrastructure_roles_secrets", "kubernetes.infrastructure_roles_secret_name")
            if (objects := await self._outside.published(config, *options)) is not None:
                roles = self._roles(objects)
                named = replace(named, infrastructure_roles=roles, complaints=(), roles_unread=objects.roles_unread)
        if named.roles_unread:
            self._outside.lacks("infrastructure roles", named.roles_unread)
        return named

    def _roles(self, objects: PublishedObjects) -> dict[str, InfrastructureRole]:
        secrets: Iterable[SecretObject] = self._caches.store(SECRETS) if self._caches is not None else ()
        passwords = {
            secret.data["username"].reveal(): secret.data["password"]
            for secret in secrets
            if secret.data.get("username") and secret.data.get("password")
        }
        return {
            name: InfrastructureRole(
                password=passwords.get(name, Secret(WITHHELD)),
                flags=role.flags,
                member_of=role.member_of,
                admin=role.admin,
                settings=role.settings,
            )
            for name, role in objects.roles.items()
        }

    async def _read(self, ref: Ref[T], part: Callable[[T], R]) -> R | Unknown | None:
        if self._is_confined and ref.namespace not in ("", self._outside.session.namespace):
            return Unknown(f"{ref} is in another namespace, and {NOT_PUBLISHED}")
        value = await super()._read(ref, part)
        if isinstance(value, Unknown) and ref.resource is PRIORITY_CLASSES:
            objects = await self._outside.published()
            if objects is None or f"{PRIORITY_CLASSES.kind}/{ref.name}" not in objects.existing:
                self._outside.lacks(f"whether {ref} exists", value.reason)
        return value


class SurroundingsOrPublished(Surroundings):
    """Checks for the pods' ServiceAccount and RoleBinding. The role ``edit`` may not read RoleBindings."""

    def __init__(self, outside: Outside) -> None:
        super().__init__(outside.session.kube)
        self._outside = outside

    async def known(self, kind: str, namespace: str, names: Iterable[str], *, doubt: bool = False) -> frozenset[str]:
        names = tuple(names)
        try:
            return await super().known(kind, namespace, names, doubt=doubt)
        except Forbidden:
            objects = await self._outside.published()
            if objects is None or any(f"{kind}/{name}" not in objects.existing for name in names):
                raise
            return frozenset(names)


class TeamsOrPublished(TeamsReader):
    """Reads the ``PostgresTeam`` objects of all namespaces, and asks the Teams API."""

    def __init__(self, outside: Outside, http: aiohttp.ClientSession) -> None:
        super().__init__(outside.session.kube, http, outside.namespace)
        self._outside = outside

    async def read(self, config: OperatorConfiguration, owner: str, objects: Iterable[PostgresTeam] | str) -> Teams:
        if config.teams_api.enable_postgres_team_crd:
            objects = await self._postgres_teams(owner)
        return await super().read(config, owner, objects)

    async def _postgres_teams(self, owner: str) -> Iterable[PostgresTeam] | str:
        try:
            teams = await self.kube.list(POSTGRES_TEAMS, Selection(""))
            return [team for team in teams if self._outside.may_be_watched(team.metadata.namespace)]
        except NotFound:
            return ()
        except Forbidden as refusal:
            objects = await self._outside.published()
            if objects is not None and objects.owner == owner:
                return (PostgresTeam(metadata=Metadata(name="published"), spec=objects.teams),)
            self._outside.lacks(f"the members of team {owner}", refusal)
            return f"PostgresTeam objects cannot be read: {refusal}"

    async def _ask(self, config: OperatorConfiguration, team: str) -> tuple[str, ...]:
        why: Any = NOT_PUBLISHED
        if not self._outside.settings.is_published:
            try:
                return await super()._ask(config, team)
            except Forbidden as refusal:
                why = refusal
        objects = await self._outside.published(config, "teams_api.teams_api_url")
        members: Mapping[str, tuple[str, ...]] = objects.members if objects is not None else {}
        if team not in members:
            self._outside.lacks(f"the members of team {team}", why)
            raise TeamsApiError(str(why))
        return members[team]
