"""The operator's settings for a command: of a file in either form, of the cluster, or the built-in defaults."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any

from pgherd.api.configuration.configmap import keys, parse_configmap
from pgherd.api.configuration.crd_form import KIND, default_configuration, overridden, parse_operator_configuration
from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.client.manifests.files import ObjectInFile, objects
from pgherd.errors import Forbidden, ManifestError, NotFound, PgherdError

if TYPE_CHECKING:
    from pgherd.client.session import Session

CONFIG_MAP = "ConfigMap"
LIKE_A_CONFIGURATION = 0.5
"""The share of a ConfigMap's keys that must be options for it to be taken for a configuration of the operator."""


@dataclass(frozen=True)
class Settings:
    """``source`` says where they are from; ``given`` is the object as written, None for the built-in defaults.

    ``remarks``: what the operator overrides and cannot be read here.
    """

    config: OperatorConfiguration
    source: str
    obj: Mapping[str, Any] | None = None
    remarks: tuple[str, ...] = ()

    @property
    def namespace(self) -> str:
        """Of the object, which is the operator's own; empty when there is none."""
        return str(((self.obj or {}).get("metadata") or {}).get("namespace") or "")

    @property
    def content(self) -> Mapping[str, Any]:
        """The keys as written: ``configuration`` of the object, ``data`` of the ConfigMap."""
        obj = self.obj or {}
        content = obj.get("data" if obj.get("kind") == CONFIG_MAP else "configuration")
        return content if isinstance(content, Mapping) else {}


def defaults(reason: str = "") -> Settings:
    """What counts when nothing is configured."""
    return Settings(default_configuration(), f"built-in defaults{f' ({reason})' if reason else ''}")


def is_configuration(obj: Any) -> bool:
    """An OperatorConfiguration, or a ConfigMap that reads like the other form of one."""
    kind = obj.get("kind") if isinstance(obj, Mapping) else None
    if kind != CONFIG_MAP:
        return kind == KIND
    data = obj.get("data")
    if not isinstance(data, Mapping) or not data:
        return False
    return sum(key in keys() for key in data) >= LIKE_A_CONFIGURATION * len(data)


def parse(obj: Mapping[str, Any], source: str) -> OperatorConfiguration:
    """Read either form. Raises ManifestError with all faults."""
    if obj.get("kind") == CONFIG_MAP:
        data = obj.get("data")
        return parse_configmap(data if isinstance(data, Mapping) else {}, source)
    return parse_operator_configuration(obj)


def of_file(file: str) -> Settings:
    """The one configuration in a file. Raises PgherdError when there is none, several, or one with faults."""
    configurations = [configuration for configuration in objects(file) if configuration.kind in (KIND, CONFIG_MAP)]
    if len(configurations) > 1:
        configurations = [configuration for configuration in configurations if is_configuration(configuration.content)]
    if len(configurations) != 1:
        problem = (
            "holds several configurations"
            if configurations
            else "holds neither an OperatorConfiguration nor a ConfigMap"
        )
        raise PgherdError(f"{file}: {problem}. Cure: give a file with exactly one")
    return of_object(configurations[0])


def of_object(file: ObjectInFile) -> Settings:
    """Read it; each fault gets its line."""
    try:
        return Settings(parse(file.content, file.source), file.source, file.content)
    except ManifestError as error:
        lines = "".join(f"\n  {file.place(fault)}: {fault}" for fault in error.faults)
        raise PgherdError(f"{file.source}: the configuration cannot be used{lines}") from None


def of_option(file: str) -> Settings:
    """Of the file that ``--config`` names, or the built-in defaults when it names none."""
    return of_file(file) if file else defaults()


async def readable(session: Session) -> OperatorConfiguration:
    """What a manifest is checked with: the cluster's configuration, or built-in defaults where it cannot be read."""
    try:
        return (await of_cluster(session)).config
    except PgherdError:
        return default_configuration()


async def of_cluster(session: Session, place: str = "", controller_id: str = "") -> Settings:
    """The configuration in a cluster: the one that is named as NAMESPACE/NAME, or the only OperatorConfiguration.

    Of several, that of the session's namespace counts: each operator has a namespace of its own then.
    ``configmap/NAMESPACE/NAME`` names a ConfigMap. ``controller_id`` tells which operator's start may override it.
    Raises PgherdError when there are several and none is named.
    """
    from pgherd.kube.resources import CONFIG_MAPS, OPERATOR_CONFIGURATIONS, Ref

    session = session.operator or session
    place = place or session.configuration
    if place:
        form, _, name = place.partition("/")
        resource = CONFIG_MAPS if form.lower() in ("configmap", "cm") else OPERATOR_CONFIGURATIONS
        namespace, _, name = (place if resource is OPERATOR_CONFIGURATIONS else name).rpartition("/")
        ref: Ref[dict[str, Any]] = resource.whole().at(namespace or session.namespace, name)
        obj = await session.kube.get(ref)
        configuration = {"kind": resource.kind, **obj}
        return await _as_started(
            session, Settings(parse(configuration, str(ref)), str(ref), configuration), controller_id
        )
    resource_there = OPERATOR_CONFIGURATIONS.whole()
    try:
        configurations = await session.kube.list(resource_there)
    except (Forbidden, NotFound) as error:
        return defaults(str(error))
    if not configurations:
        return defaults("there is no OperatorConfiguration")
    if len(configurations) > 1:
        own = [one for one in configurations if one["metadata"]["namespace"] == session.namespace]
        configurations = own if len(own) == 1 else configurations
    if len(configurations) > 1:
        names = ", ".join(_name(configuration) for configuration in configurations)
        raise PgherdError(f"there are several OperatorConfigurations: {names}. Cure: name one with --configuration")
    configuration = {"kind": KIND, **configurations[0]}
    source = f"{KIND} {_name(configuration)}"
    return await _as_started(session, Settings(parse(configuration, ""), source, configuration), controller_id)


async def _as_started(session: Session, settings: Settings, controller_id: str) -> Settings:
    """With what the operator that uses them was started with, which wins."""
    from pgherd.client.operator_start import start_of_operator

    start = await start_of_operator(session, settings.namespace or session.namespace, controller_id)
    source = f"{settings.source}, overridden by the start of Pod/{start.pod}" if start.overrides else settings.source
    config = overridden(settings.config, start.overrides)
    return replace(settings, config=config, source=source, remarks=start.remarks)


def _name(obj: Mapping[str, Any]) -> str:
    return f"{obj['metadata']['namespace']}/{obj['metadata']['name']}"
