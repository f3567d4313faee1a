"""The settings with which the operator plans one cluster, published for the users of the cluster's namespace.

They are the key ``settings`` of the cluster's history ConfigMap, so reading them needs no further permission.

Invariant: they contain no credential, and no team that has no access to the cluster. A value that may be secret is
replaced by a marker. If the cluster's own pods have the value in clear text, the marker carries a digest, with which
:func:`revealed` finds it there. Whoever may edit ConfigMaps in the namespace can forge the settings, so a reader must
not contact a server or read another namespace because of them.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Callable, Iterable, Mapping
from functools import partial
from typing import TYPE_CHECKING, Any

import msgspec
from pydantic import SecretStr

from pgherd.api.configuration.compat import plain
from pgherd.api.configuration.crd_form import default_configuration
from pgherd.api.configuration.operator_configuration import OperatorConfiguration, Origin
from pgherd.api.configuration.options import all_options, value_of
from pgherd.desired.databases.teams import teams_of
from pgherd.facts.objects.teams import PostgresTeamSpec, TeamMap
from pgherd.fields.paths import SENSITIVE
from pgherd.planning.options import differing

if TYPE_CHECKING:
    from pgherd.desired.context import Context
    from pgherd.facts.observed import Observed

KEY = "settings"
WITHHELD = "<withheld>"
OF_OTHER_TEAMS = ("kubernetes.watched_namespace",)
_MARKER = re.compile(r"<withheld:[0-9a-f]{8}>")
_LOGIN_IN_URL = re.compile(r"(?<=://)[^/@\s]+@")

Hide = Callable[[str], str]


class PublishedRole(msgspec.Struct, frozen=True, omit_defaults=True, rename="camel"):
    """An infrastructure role without its password, which is in the cluster's own Secret."""

    flags: tuple[str, ...] = ()
    member_of: tuple[str, ...] = ()
    admin: str = ""
    settings: dict[str, str] = {}


class PublishedObjects(msgspec.Struct, frozen=True, omit_defaults=True, rename="camel"):
    """Content of the objects outside the namespace that the configuration names.

    ``existing`` lists shared objects as ``Kind/name``. ``teams`` and ``members``, which is the answer of the Teams API,
    cover only the teams that have access to a cluster of ``owner``.
    """

    pod_environment: dict[str, str] | None = None
    roles: dict[str, PublishedRole] = {}
    roles_unread: str = ""
    existing: tuple[str, ...] = ()
    owner: str = ""
    teams: PostgresTeamSpec = PostgresTeamSpec()
    members: dict[str, tuple[str, ...]] = {}


class PublishedSettings(msgspec.Struct, frozen=True, omit_defaults=True, rename="camel"):
    """``options`` has those that differ from the built-in defaults, by path.

    ``source`` names the configuration object, and is empty if the operator has none. ``origins`` omits the options that
    are written there. ``objects`` is None while the cluster's manifest is invalid, because none are read then.
    """

    source: str
    options: dict[str, Any] = {}
    origins: dict[str, Origin] = {}
    objects: PublishedObjects | None = None


def changed_options(config: OperatorConfiguration) -> tuple[str, ...]:
    """Paths of the options to publish. They are the same for all clusters."""
    return tuple(differing(default_configuration(), config))


def published(config: OperatorConfiguration, paths: Iterable[str], observed: Observed, context: Context | None) -> str:
    """Encode the settings of one cluster. ``paths`` is the result of :func:`changed_options`."""
    marker = partial(_marker, observed.resource.metadata.uid if observed.resource is not None else "")
    options = {path: _option(config, path, marker if _is_in_pods(config, path, context) else _omit) for path in paths}
    origins = {path: config.origins[path] for path in options if config.origins.get(path) not in (None, Origin.GIVEN)}
    objects = None if context is None else _objects(observed, context, marker)
    return msgspec.json.encode(PublishedSettings(config.source, options, origins, objects), order="sorted").decode()


def decoded(data: Mapping[str, str]) -> PublishedSettings | None:
    """The settings in the ``data`` of a history ConfigMap. None if they are absent or damaged."""
    try:
        return msgspec.json.decode(data.get(KEY, ""), type=PublishedSettings)
    except msgspec.DecodeError:
        return None


def revealed(value: Any, uid: str, texts: Iterable[str]) -> Any:
    """Replace each marker in ``value`` by the one of ``texts`` that it stands for. ``uid`` is the cluster's."""
    known = {_marker(uid, text): text for text in texts}

    def reveal(part: Any) -> Any:
        if isinstance(part, Mapping):
            return {key: reveal(below) for key, below in part.items()}
        if isinstance(part, list):
            return [reveal(item) for item in part]
        return known.get(part, part) if isinstance(part, str) else part

    return reveal(value)


def has_marker(value: Any) -> bool:
    """True if ``value`` lacks a text that the cluster's pods need."""
    return _MARKER.search(msgspec.json.encode(value).decode()) is not None


def _marker(uid: str, text: str) -> str:
    return f"<withheld:{hashlib.sha256(f'{uid}/{text}'.encode()).hexdigest()[:8]}>"


def _omit(_: str) -> str:
    return WITHHELD


def _is_in_pods(config: OperatorConfiguration, path: str, context: Context | None) -> bool:
    """True if the cluster's pods get the option's value. A digest of any other value would allow guessing it."""
    if path.startswith("logical_backup."):
        return context is not None and bool(context.postgresql.spec.enable_logical_backup)
    return bool(config.kubernetes.enable_sidecars) if path == "sidecars" else path not in OF_OTHER_TEAMS


def _option(config: OperatorConfiguration, path: str, hide: Hide) -> Any:
    value = value_of(config, path)
    is_secret = isinstance(value, SecretStr) or all_options()[path].key in SENSITIVE or path in OF_OTHER_TEAMS
    if path == "teams_api.teams_api_url":
        return _LOGIN_IN_URL.sub("", value)
    return _without_secrets(plain(value), hide, is_secret=is_secret)


def _without_secrets(value: Any, hide: Hide, *, is_secret: bool) -> Any:
    """Variables and headers keep their names and references."""
    if isinstance(value, Mapping):
        return {
            key: _without_secrets(below, hide, is_secret=key in SENSITIVE or (is_secret and key == "value"))
            for key, below in value.items()
        }
    if isinstance(value, list):
        return [_without_secrets(item, hide, is_secret=is_secret) for item in value]
    return hide(value) if isinstance(value, str) and value and (is_secret or _LOGIN_IN_URL.search(value)) else value


def _objects(observed: Observed, context: Context, marker: Hide) -> PublishedObjects:
    named, spec = observed.named, context.postgresql.spec
    existing = [f"{kind}/{name}" for kind, names in observed.surroundings.items() for name in names]
    priority_class = spec.pod_priority_class_name or context.config.kubernetes.pod_priority_class_name
    existing += [f"PriorityClass/{priority_class}"] if priority_class and named.missing is None else []
    additional = observed.teams.additional
    own = teams_of(context.config, context.team, additional).keys()

    def own_part(teams: TeamMap) -> dict[str, tuple[str, ...]]:
        return {team: names for team, names in teams.items() if team in own}

    def edges(teams: TeamMap) -> dict[str, tuple[str, ...]]:
        return {team: tuple(name for name in names if name in own) for team, names in own_part(teams).items()}

    return PublishedObjects(
        pod_environment=_pod_environment(context, marker),
        roles={
            name: PublishedRole(role.flags, role.member_of, role.admin, dict(role.settings))
            for name, role in named.infrastructure_roles.items()
        },
        roles_unread=named.roles_unread,
        existing=tuple(sorted(existing)),
        owner=context.team,
        teams=PostgresTeamSpec(
            additional_teams=edges(additional.teams),
            additional_superuser_teams=edges(additional.superuser_teams),
            additional_members=own_part(additional.members),
        ),
        members=own_part(observed.teams.members),
    )


def _pod_environment(context: Context, marker: Hide) -> dict[str, str] | None:
    """The manifest's variables and those of the Secret take precedence, so their namesakes reach no pod."""
    if not isinstance(context.pod_configmap, Mapping):
        return None
    from_secret = context.pod_secret_keys if isinstance(context.pod_secret_keys, tuple) else ()
    from_manifest = (str(variable.get("name")) for variable in context.postgresql.spec.env or ())
    replaced = {name.lower() for name in (*from_secret, *from_manifest)}
    return {
        name: value and (WITHHELD if name.lower() in replaced else marker(value))
        for name, value in context.pod_configmap.items()
    }
