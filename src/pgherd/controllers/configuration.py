"""Where the operator's settings come from (spec api 3.1, 3.9): an OperatorConfiguration, a ConfigMap, or neither."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from pgherd.api.configuration.configmap import parse_configmap
from pgherd.api.configuration.crd_form import default_configuration, overridden, parse_operator_configuration
from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.api.configuration.startup import overrides
from pgherd.errors import Fault, ManifestError
from pgherd.facts.objects.config_and_storage import ConfigMap
from pgherd.facts.objects.shared_objects import CustomObject
from pgherd.facts.objects.view import View, fields
from pgherd.kube.client import Kube
from pgherd.kube.resources import CONFIG_MAPS, OPERATOR_CONFIGURATIONS, Ref


@dataclass(frozen=True)
class ConfigurationSource:
    """Names as in the environment; the object wins over the ConfigMap. ``namespace`` is the operator's."""

    namespace: str
    configuration_object: str = ""
    config_map: str = ""
    overrides: Mapping[str, Any] = field(default_factory=dict, repr=False)
    """Startup overrides by option path. They take precedence and may contain credentials."""

    @classmethod
    def from_environment(
        cls, environment: Mapping[str, str], namespace: str, flags: Iterable[str] = ()
    ) -> ConfigurationSource:
        """``flags`` are the names of those that are set; see :mod:`pgherd.api.configuration.startup`."""
        return cls(
            namespace,
            environment.get("POSTGRES_OPERATOR_CONFIGURATION_OBJECT", ""),
            environment.get("CONFIG_MAP_NAME", ""),
            overrides(environment, flags),
        )

    @property
    def ref(self) -> Ref[Any] | None:
        """The object that is read; None for the built-in defaults."""
        if self.configuration_object:
            return OPERATOR_CONFIGURATIONS.at(self.namespace, self.configuration_object)
        if self.config_map:
            namespace, _, name = self.config_map.rpartition("/")
            return CONFIG_MAPS.at(namespace or self.namespace, name)
        return None

    @property
    def variable(self) -> str:
        """The environment variable that names the object."""
        return "POSTGRES_OPERATOR_CONFIGURATION_OBJECT" if self.configuration_object else "CONFIG_MAP_NAME"


async def load_configuration(kube: Kube, source: ConfigurationSource) -> OperatorConfiguration:
    """Read and check. Raises ManifestError with all faults, also when what is named does not exist."""
    ref = source.ref
    if ref is None:
        return overridden(default_configuration(), source.overrides)
    view = await kube.find(ref)
    if view is None:
        fix = f"create it, or change the environment variable {source.variable}"
        raise ManifestError(str(ref), [Fault("metadata.name", "does not exist", fix)])
    return read_configuration(view, source.overrides)


def read_configuration(view: View, overrides: Mapping[str, Any]) -> OperatorConfiguration:
    """Parse either form of the configuration and apply the overrides. Raises ManifestError with all errors."""
    return overridden(_read(view), overrides)


def _read(view: View) -> OperatorConfiguration:
    metadata = view.metadata
    if isinstance(view, ConfigMap):
        return parse_configmap(view.data, str(CONFIG_MAPS.at(metadata.namespace, metadata.name)))
    assert isinstance(view, CustomObject)
    named = {"name": metadata.name, "namespace": metadata.namespace}
    return parse_operator_configuration({"metadata": named, "configuration": fields(view.configuration)})


def content_of(view: View) -> Mapping[str, Any]:
    """The keys as they were written."""
    if isinstance(view, ConfigMap):
        return view.data
    return fields(view.configuration) if isinstance(view, CustomObject) else {}
