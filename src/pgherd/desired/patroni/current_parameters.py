"""The parameters of PostgreSQL that a running cluster has as of its last manifest."""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from pgherd.desired.patroni.spilo_configuration import LOCAL_PARAMETERS
from pgherd.facts.members import PatroniCluster
from pgherd.facts.objects.view import fields
from pgherd.facts.observed import Observed
from pgjobs import writer


@dataclass(frozen=True)
class CurrentParameters:
    """Parameter values as text. If Patroni's configuration is unknown, ``is_whole`` is false and only the pod
    template's values are included.
    """

    values: Mapping[str, str]
    is_whole: bool

    def is_known(self, name: str) -> bool:
        """True if the parameter's current value, or its absence, is known."""
        return self.is_whole or name in LOCAL_PARAMETERS


def current_parameters(observed: Observed) -> CurrentParameters | None:
    """Return the parameters of the pods and Patroni, or None if the cluster does not exist yet."""
    if not observed.is_created:
        return None
    patroni = observed.patroni
    dynamic = patroni.dynamic if isinstance(patroni, PatroniCluster) else {}
    is_whole = isinstance(dynamic, Mapping) and bool(dynamic)
    parameters = ((dynamic.get("postgresql") or {}).get("parameters") or {}) if isinstance(dynamic, Mapping) else {}
    shared = {name: value for name, value in parameters.items() if name not in (*LOCAL_PARAMETERS, writer.PARAMETER)}
    local = local_section(template_configuration(observed)).get("parameters") or {}
    return CurrentParameters({name: _text(value) for name, value in {**shared, **local}.items()}, is_whole)


def template_configuration(observed: Observed) -> str:
    """``SPILO_CONFIGURATION`` of the pod template or, while the StatefulSet is being replaced, of the pods."""
    if observed.statefulset is None:
        texts = (container.configuration for pod in observed.pods for container in pod.spec.containers)
        return next(filter(None, texts), "")
    pod = fields(observed.statefulset.spec.template).get("spec") or {}
    variables = (variable for container in pod.get("containers") or () for variable in container.get("env") or ())
    return next((one.get("value") or "" for one in variables if one.get("name") == "SPILO_CONFIGURATION"), "")


def local_section(configuration: str) -> Mapping[str, Any]:
    """Return what a ``SPILO_CONFIGURATION`` sets outside Patroni's dynamic configuration."""
    try:
        return dict(json.loads(configuration)["postgresql"])
    except (ValueError, KeyError, TypeError):
        return {}


def _text(value: Any) -> str:
    """Format a value as in a manifest: JSON's ``true`` becomes ``on``."""
    if isinstance(value, bool):
        return "on" if value else "off"
    return str(value)
