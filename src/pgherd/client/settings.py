"""Loads the operator's settings from a file, from Kubernetes, or from the built-in defaults.

Invariant: the defaults never silently replace settings that may not be read.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any

from pgherd.api.configuration.configmap import keys, parse_configmap
from pgherd.api.configuration.crd_form import KIND, default_configuration, overridden, parse_operator_configuration
from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.client.manifests.files import ObjectInFile, objects
from pgherd.client.objects import at_path, conditions_of
from pgherd.errors import Forbidden, ManifestError, NotFound, PgherdError

if TYPE_CHECKING:
    from pgherd.client.published import Publication, Revealed
    from pgherd.client.session import LightSession
    from pgherd.planning.published_settings import PublishedObjects

CONFIG_MAP = "ConfigMap"
ASSUMED = "the operator's settings, so the built-in defaults are assumed"
LIKE_A_CONFIGURATION = 0.5
"""A ConfigMap counts as an operator configuration if at least this share of its keys are options."""


class UnknownSettings(Forbidden):
    """The user may not read the operator's configuration, and the operator has not published its settings."""


class UnclearSettings(PgherdError):
    """There are several configurations, and nothing shows which one the operator uses."""

    fix = "name one with --configuration"

    def __init__(self, names: Iterable[str]) -> None:
        self.problem = f"there are several OperatorConfigurations: {', '.join(names)}"
        super().__init__(f"{self.problem}. To fix: {self.fix}")


@dataclass(frozen=True)
class Settings:
    """A configuration and its ``source``. ``obj`` is the object as written, if it was read.

    ``warnings`` lists values that cannot be read. ``revealed`` is set if ``config`` comes from the ``publication``.
    """

    config: OperatorConfiguration
    source: str
    obj: Mapping[str, Any] | None = None
    warnings: tuple[str, ...] = ()
    publication: Publication | None = field(default=None, repr=False)
    revealed: Revealed | None = field(default=None, repr=False)
    start_refusal: str = ""
    """Why the overrides in the operator's pod could not be read."""

    @property
    def is_published(self) -> bool:
        """True if these are the settings that the operator has published in the user's namespace."""
        return self.revealed is not None

    @property
    def is_rejected(self) -> bool:
        """True if the operator has refused this version of the object, and keeps its previous settings."""
        verdict = conditions_of(self.obj or {}).get("ConfigurationValid", {})
        generation = ((self.obj or {}).get("metadata") or {}).get("generation")
        is_invalid = (verdict.get("status"), verdict.get("reason")) == ("False", "Invalid")
        return is_invalid and verdict.get("observedGeneration") == generation

    @property
    def namespace(self) -> str:
        """The object's namespace, which is also the operator's. Empty for the defaults."""
        if self.is_published:
            return self.config.source.partition(" ")[2].rpartition("/")[0]
        return str(((self.obj or {}).get("metadata") or {}).get("namespace") or "")

    @property
    def content(self) -> Mapping[str, Any]:
        """The keys as written: ``configuration`` of the object, ``data`` of the ConfigMap."""
        obj = self.obj or {}
        content = obj.get("data" if obj.get("kind") == CONFIG_MAP else "configuration")
        return content if isinstance(content, Mapping) else {}


def defaults(reason: str = "") -> Settings:
    """The built-in defaults."""
    return Settings(default_configuration(), f"built-in defaults{f' ({reason})' if reason else ''}")


def is_configuration(obj: Any) -> bool:
    """True for an OperatorConfiguration, or a ConfigMap that looks like an operator configuration."""
    kind = obj.get("kind") if isinstance(obj, Mapping) else None
    if kind != CONFIG_MAP:
        return kind == KIND
    data = obj.get("data")
    if not isinstance(data, Mapping) or not data:
        return False
    return sum(key in keys() for key in data) >= LIKE_A_CONFIGURATION * len(data)


def parse(obj: Mapping[str, Any], source: str) -> OperatorConfiguration:
    """Parse either format. Raises ManifestError with all errors."""
    if obj.get("kind") == CONFIG_MAP:
        data = obj.get("data")
        return parse_configmap(data if isinstance(data, Mapping) else {}, source)
    return parse_operator_configuration(obj)


def of_file(file: str) -> Settings:
    """Load a file. Raises PgherdError unless it contains exactly one valid configuration."""
    configurations = [configuration for configuration in objects(file) if configuration.kind in (KIND, CONFIG_MAP)]
    if len(configurations) > 1:
        configurations = [configuration for configuration in configurations if is_configuration(configuration.content)]
    if len(configurations) != 1:
        problem = (
            "contains several configurations"
            if configurations
            else "contains neither an OperatorConfiguration nor a ConfigMap"
        )
        raise PgherdError(f"{file}: {problem}. To fix: pass a file with exactly one")
    return of_object(configurations[0])


def of_object(file: ObjectInFile) -> Settings:
    """Parse a configuration object. Raises PgherdError with the line of each error."""
    try:
        return Settings(parse(file.content, file.source), file.source, file.content)
    except ManifestError as error:
        lines = "".join(f"\n  {file.place(fault)}: {fault}" for fault in error.faults)
        raise PgherdError(f"{file.source}: the configuration cannot be used{lines}") from None


def of_option(file: str) -> Settings:
    """Load the ``--config`` file, or the defaults if none is given."""
    return of_file(file) if file else defaults()


async def readable(session: LightSession, controller_id: str = "", cluster: str = "") -> OperatorConfiguration:
    """The live configuration. If it cannot be read, the defaults, and ``session.unread`` says so."""
    try:
        return (await of_cluster(session, "", controller_id, cluster)).config
    except (Forbidden, UnclearSettings, ManifestError) as error:
        session.unread.add(ASSUMED, error)
        return default_configuration()


async def of_cluster(session: LightSession, place: str = "", controller_id: str = "", cluster: str = "") -> Settings:
    """Load the live configuration: the one at ``place``, or the one that the operator of ``cluster`` uses.

    ``place`` is NAMESPACE/NAME or ``configmap/NAMESPACE/NAME``. ``controller_id`` selects the operator. Without a
    ``cluster``, any of its clusters in the session's namespace counts. If the configuration may not be read, or the
    operator has rejected it, the result is the published settings. Raises UnknownSettings if there are none, and
    UnclearSettings if the choice is ambiguous.
    """
    from pgherd.client.published import find_publication

    try:
        publication, why = await find_publication(session, controller_id, cluster), None
    except Forbidden as refusal:
        publication, why = None, refusal
    try:
        own = await _stored(session.operator or session, place, controller_id, publication)
    except (Forbidden, ManifestError) as error:
        if not place and (settings := await _published(session, publication, isinstance(error, ManifestError))):
            return settings
        if place or isinstance(error, ManifestError):
            raise
        raise _unknown(session, error, why) from None
    is_named = place or (session.operator or session).configuration
    if publication is not None and not is_named and not _is_in_effect(own, publication):
        own = await _published(session, publication, own.is_rejected) or own
    if own.start_refusal:
        session.unread.add("the options that the operator's pod overrides", own.start_refusal)
    return replace(own, publication=publication)


async def published_objects(
    session: LightSession, settings: Settings
) -> tuple[PublishedObjects | None, tuple[str, ...]]:
    """The published content of the objects that the configuration names, and warnings about its withheld values."""
    from pgherd.client.published import reveal

    revealed = settings.revealed or (settings.publication and await reveal(session, settings.publication))
    return (revealed.objects, revealed.warnings) if revealed else (None, ())


async def _published(session: LightSession, publication: Publication | None, is_rejected: bool) -> Settings | None:
    from pgherd.client.published import reveal

    revealed = await reveal(session, publication) if publication is not None else None
    if publication is None or revealed is None:
        return None
    source = f"{publication.settings.source or 'built-in defaults'}, as published in {publication.ref}"
    rejected = ("the stored configuration has errors, so the operator keeps its previous settings",) * is_rejected
    return Settings(revealed.config, source, None, (*rejected, *revealed.warnings), publication, revealed)


def _unknown(session: LightSession, refusal: Forbidden, of_publication: Forbidden | None) -> UnknownSettings:
    ask = "ask an administrator to run this command"
    if of_publication is not None:
        rest = f"nor its published settings ({of_publication}). To fix: {ask}, or for these permissions"
    else:
        rest = (
            f"and no operator has published its settings in namespace {session.namespace}. pgherd's operator does "
            f"that for each of its clusters. To fix: {ask}, or to update the operator if the namespace has clusters"
        )
    return UnknownSettings(f"cannot read the operator's configuration ({refusal}), {rest}", code=refusal.code)


def _is_in_effect(settings: Settings, publication: Publication) -> bool:
    is_source = settings.config.source == publication.settings.source
    return is_source and not settings.is_rejected and not settings.start_refusal


async def _stored(session: LightSession, place: str, controller_id: str, publication: Publication | None) -> Settings:
    """Read the configuration object. Raises Forbidden unless it is certain that there is none."""
    from pgherd.client.operator_start import config_map_of_operator
    from pgherd.kube.resources import OPERATOR_CONFIGURATIONS

    if place := place or session.configuration:
        return await _at(session, place, controller_id)
    refusal, configurations = None, []
    try:
        configurations = await session.kube.list(OPERATOR_CONFIGURATIONS.whole())
    except Forbidden as error:
        refusal = error
    except NotFound:
        pass
    if publication is not None:
        configurations = [one for one in configurations if f"{KIND} {_name(one)}" == publication.settings.source]
    if configurations:
        configuration = {"kind": KIND, **await _used(session, configurations, controller_id)}
        source = f"{KIND} {_name(configuration)}"
        return await _as_started(session, Settings(parse(configuration, ""), source, configuration), controller_id)
    try:
        name = await config_map_of_operator(session, controller_id)
    except Forbidden as error:
        raise refusal or error from None
    if name:
        try:
            return await _at(session, f"configmap/{name}", controller_id)
        except NotFound as error:
            return defaults(str(error))
    if refusal is not None:
        raise refusal
    return defaults("there is no OperatorConfiguration")


async def _at(session: LightSession, place: str, controller_id: str) -> Settings:
    from pgherd.kube.resources import CONFIG_MAPS, OPERATOR_CONFIGURATIONS, Ref

    form, _, name = place.partition("/")
    resource = CONFIG_MAPS if form.lower() in ("configmap", "cm") else OPERATOR_CONFIGURATIONS
    namespace, _, name = (place if resource is OPERATOR_CONFIGURATIONS else name).rpartition("/")
    ref: Ref[dict[str, Any]] = resource.whole().at(namespace or session.namespace, name)
    obj = await session.kube.get(ref)
    configuration = {"kind": resource.kind, **obj}
    return await _as_started(session, Settings(parse(configuration, str(ref)), str(ref), configuration), controller_id)


async def _used(session: LightSession, configurations: list[dict[str, Any]], controller_id: str) -> dict[str, Any]:
    """Choose the configuration that an operator's pod names, that watches the session's namespace, or is in it."""
    from pgherd.client.operator_start import start_of_operator

    if len(configurations) > 1:
        namespaces = {one["metadata"]["namespace"] for one in configurations}
        named = {(await start_of_operator(session, one, controller_id)).configuration_object for one in namespaces}
        configurations = [one for one in configurations if _name(one) in named] or configurations
    if len(configurations) > 1:
        configurations = [one for one in configurations if _watches(one, session.namespace)] or configurations
        own = [one for one in configurations if one["metadata"]["namespace"] == session.namespace]
        if len(own or configurations) != 1:
            raise UnclearSettings(map(_name, configurations))
        configurations = own or configurations
    return configurations[0]


def _watches(configuration: Mapping[str, Any], namespace: str) -> bool:
    watched = at_path(configuration, "configuration.kubernetes.watched_namespace")
    names = str(watched or configuration["metadata"]["namespace"]).split(",")
    return not {"*", namespace}.isdisjoint(map(str.strip, names))


async def _as_started(session: LightSession, settings: Settings, controller_id: str) -> Settings:
    """Apply the overrides from the operator's environment and arguments."""
    from pgherd.client.operator_start import start_of_operator

    start = await start_of_operator(session, settings.namespace or session.namespace, controller_id)
    source = f"{settings.source}, overridden by Pod/{start.pod}" if start.overrides else settings.source
    config = overridden(settings.config, start.overrides)
    return replace(settings, config=config, source=source, warnings=start.warnings, start_refusal=start.refusal)


def _name(obj: Mapping[str, Any]) -> str:
    return f"{obj['metadata']['namespace']}/{obj['metadata']['name']}"
