"""Loads the operator's settings from a file, from Kubernetes, or from the built-in defaults."""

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
"""A ConfigMap counts as an operator configuration if at least this share of its keys are options."""


@dataclass(frozen=True)
class Settings:
    """A configuration and its ``source``. ``obj`` is the object as written, or None for the defaults.

    ``remarks`` lists overrides whose values cannot be read.
    """

    config: OperatorConfiguration
    source: str
    obj: Mapping[str, Any] | None = None
    remarks: tuple[str, ...] = ()

    @property
    def namespace(self) -> str:
        """The object's namespace, which is also the operator's. Empty without an object."""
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


async def readable(session: Session) -> OperatorConfiguration:
    """The live configuration, or the defaults if it cannot be read."""
    try:
        return (await of_cluster(session)).config
    except PgherdError:
        return default_configuration()


async def of_cluster(session: Session, place: str = "", controller_id: str = "") -> Settings:
    """Load the live configuration: the one at ``place`` (NAMESPACE/NAME), or the only OperatorConfiguration.

    If there are several, the one in the session's namespace is used, since each operator then has its own namespace.
    If there is none, the running operator's ConfigMap is used. ``configmap/NAMESPACE/NAME`` names a ConfigMap.
    ``controller_id`` selects the operator whose overrides apply. Raises PgherdError if the choice is ambiguous.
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
        return await _of_config_map(session, controller_id, str(error))
    if not configurations:
        return await _of_config_map(session, controller_id, "there is no OperatorConfiguration")
    if len(configurations) > 1:
        own = [one for one in configurations if one["metadata"]["namespace"] == session.namespace]
        configurations = own if len(own) == 1 else configurations
    if len(configurations) > 1:
        names = ", ".join(_name(configuration) for configuration in configurations)
        raise PgherdError(f"there are several OperatorConfigurations: {names}. To fix: name one with --configuration")
    configuration = {"kind": KIND, **configurations[0]}
    source = f"{KIND} {_name(configuration)}"
    return await _as_started(session, Settings(parse(configuration, ""), source, configuration), controller_id)


async def _of_config_map(session: Session, controller_id: str, reason: str) -> Settings:
    """Load the ConfigMap that the running operator uses. Without one, return the defaults and the ``reason``."""
    from pgherd.client.operator_start import config_map_of_operator

    name = await config_map_of_operator(session, controller_id)
    try:
        return await of_cluster(session, f"configmap/{name}", controller_id) if name else defaults(reason)
    except (Forbidden, NotFound) as error:
        return defaults(str(error))


async def _as_started(session: Session, settings: Settings, controller_id: str) -> Settings:
    """Apply the overrides from the operator's environment and arguments."""
    from pgherd.client.operator_start import start_of_operator

    start = await start_of_operator(session, settings.namespace or session.namespace, controller_id)
    source = f"{settings.source}, overridden by Pod/{start.pod}" if start.overrides else settings.source
    config = overridden(settings.config, start.overrides)
    return replace(settings, config=config, source=source, remarks=start.remarks)


def _name(obj: Mapping[str, Any]) -> str:
    return f"{obj['metadata']['namespace']}/{obj['metadata']['name']}"
