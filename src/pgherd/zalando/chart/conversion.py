"""``pgherd helm-values``: values of the reference's Helm chart become values of ours, with the same meaning.

Invariant: an operator that starts with the result wants of every cluster what the former one wanted. So all options are
written that the reference's chart decides, its defaults included, and what our chart decides for new installations is
taken back (``null``) where the former one said nothing. What has no counterpart is said, never dropped in silence.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator, Mapping
from datetime import timedelta
from typing import Any, Literal

from pydantic import SecretStr

from pgherd.api.configuration.configmap import base_type, decode
from pgherd.api.configuration.options import Option, all_options
from pgherd.cli import output
from pgherd.client.manifests.files import objects
from pgherd.client.manifests.line_numbers import is_template
from pgherd.client.manifests.yaml_text import dump
from pgherd.errors import PgherdError
from pgherd.zalando.chart.values import DEFAULTS, SECTIONS

Values = dict[str, Any]

CHART_SETS = (
    "docker_image",
    "enable_crd_registration",
    "kubernetes.watched_namespace",
    "kubernetes.pod_service_account_name",
    "kubernetes.pod_security_restricted",
    "patroni.enable_patroni_failsafe_mode",
    "load_balancer.enable_master_load_balancer",
    "teams_api.enable_teams_api",
    "teams_api.enable_admin_role_for_users",
    "teams_api.enable_postgres_team_crd",
    "logging_rest_api.api_port",
)
"""Options with a value in our chart's values.yaml (a test compares)."""

AS_THEY_ARE = (
    "fullnameOverride",
    "configTarget",
    "imagePullSecrets",
    "podAnnotations",
    "podLabels",
    "extraEnvs",
    "enableStreams",
    "rbac",
    "serviceAccount",
    "priorityClassName",
    "resources",
    "securityContext",
    "affinity",
    "nodeSelector",
    "tolerations",
    "controllerID",
)
FLAGS = {"-kubeqps": "--kubeqps", "-kubeburst": "--kubeburst"}
FULLNAME = '{{ include "pgherd.fullname" . }}'


def show(file: str) -> None:
    """Print the new values; what they cannot say goes to standard error. Raises PgherdError for what is no values."""
    found = objects(file)
    old = found[0].content if found else {}
    if len(found) > 1 or not isinstance(old, dict):
        raise PgherdError(f"{file}: these are no values of a chart. Cure: helm get values RELEASE > {file}")
    values, remarks = convert(old)
    for remark in remarks:
        output.note(f"note: {remark}", style="yellow")
    sys.stdout.write("# Made by pgherd helm-values.\n")
    sys.stdout.write(dump(values, width=10**6))


def convert(old: Mapping[str, Any]) -> tuple[Values, list[str]]:
    """The new values, and what has to be said about them."""
    remarks: list[str] = []
    values: Values = {"nameOverride": old.get("nameOverride") or "postgres-operator"}
    values |= {key: old[key] for key in AS_THEY_ARE if old.get(key) is not None}
    for key, value in old.items():
        if key in _CONVERTED:
            values |= _CONVERTED[key](value, remarks)
        elif key not in (*AS_THEY_ARE, *SECTIONS, "nameOverride", "podServiceAccount"):
            remarks.append(f"{key}: not a value of the reference's chart; left out")
    values["configuration"] = _configuration(old, values, remarks)
    _environment(values, remarks)
    # The former chart had none, and a Teams API or an API server may listen at any port.
    values["networkPolicy"] = {"enabled": False}
    # Running pods have their rights by the ClusterRole of the former release, which would go without this.
    values["rbac"] = {**values.get("rbac", {}), "clusterWide": True}
    return _renamed(values, remarks), remarks


def _configuration(old: Mapping[str, Any], values: Mapping[str, Any], remarks: list[str]) -> Values:
    config: Values = {}
    options = all_options()
    for group, section in SECTIONS.items():
        old_section = old.get(group) or {}
        if _never_counted(group, values) and old_section:
            remarks.append(
                f"{group}: the reference's chart never wrote it into a ConfigMap, so the operator's defaults counted;"
                " left out, because it would change the pods"
            )
        if _never_counted(group, values):
            continue
        for key, value in {**DEFAULTS[group], **old_section}.items():
            path = f"{section}.{key}" if section else key
            if path not in options:
                remarks.append(f"{group}.{key}: no option of this group; left out")
            elif value is not None:
                _set(config, path, _typed(options[path], value, f"{group}.{key}", remarks))
    for path, value in _written_by_its_template(old, values, config):
        _set(config, path, value)
    for path in CHART_SETS:
        section, _, key = path.rpartition(".")
        if key not in (config.get(section, {}) if section else config):
            _set(config, path, None)
    return config


def _typed(option: Option, value: Any, name: str, remarks: list[str]) -> Any:
    """The value with the type of its option. The reference's chart also took the notation of a ConfigMap: ``"6"``,
    ``"false"``, ``key:value,key:value``."""
    kind = base_type(option.field.annotation)
    if kind is str:
        return str(value) if isinstance(value, int | float) and not isinstance(value, bool) else value
    if not isinstance(value, str) or kind in (Literal, timedelta, SecretStr) or is_template(value):
        return value
    try:
        return decode(option, value)
    except ValueError as error:
        remarks.append(f"{name}: cannot be read: {error}")
        return value


def _never_counted(group: str, values: Mapping[str, Any]) -> bool:
    return group == "configPostgresPodResources" and values.get("configTarget") == "ConfigMap"


def _written_by_its_template(
    old: Mapping[str, Any], values: Mapping[str, Any], config: Mapping[str, Any]
) -> Iterator[tuple[str, Any]]:
    """Options that the reference's chart derives from its other values."""
    kubernetes = config.get("kubernetes", {})
    account = (old.get("podServiceAccount") or {}).get("name", "postgres-pod")
    yield "kubernetes.pod_service_account_name", account or f"{FULLNAME}-pod"
    into_configmap = values.get("configTarget") == "ConfigMap"
    if not into_configmap and "oauth_token_secret_name" not in kubernetes:
        yield "kubernetes.oauth_token_secret_name", FULLNAME
    priority = old.get("podPriorityClassName") or {}
    name = priority.get("name")
    if "pod_priority_class_name" not in kubernetes:
        if name:
            yield "kubernetes.pod_priority_class_name", name
        elif not into_configmap:
            # Its chart makes the class and does not tell the operator.
            yield "kubernetes.pod_priority_class_name", ""


def _set(config: Values, path: str, value: Any) -> None:
    section, _, key = path.rpartition(".")
    (config.setdefault(section, {}) if section else config)[key] = value


def _image(value: Any, remarks: list[str]) -> Values:
    remarks.append("image: of the reference's operator; left out. An own registry: set image.registry")
    return {}


def _logging(value: Any, remarks: list[str]) -> Values:
    if not value:
        remarks.append("enableJsonLogging: the operator logs in JSON wherever its output is not a terminal")
    return {}


def _arguments(arguments: Any, remarks: list[str]) -> Values:
    words = []
    for word in arguments or ():
        flag, _, value = str(word).partition("=")
        new = FLAGS.get("-" + flag.lstrip("-"))
        if new and value:
            words += [new, value]
        else:
            remarks.append(f"extraArgs: {word} has no counterpart here; left out")
    return {"extraArgs": words} if words else {}


def _priority(priority: Any, remarks: list[str]) -> Values:
    names = {"create": "create", "name": "name", "priority": "value"}
    return {"podPriorityClass": {names[key]: value for key, value in (priority or {}).items() if key in names}}


def _readiness(value: Any, remarks: list[str]) -> Values:
    return {"readinessProbe": dict(value) if value else None}


_CONVERTED: Mapping[str, Callable[[Any, list[str]], Values]] = {
    "image": _image,
    "enableJsonLogging": _logging,
    "extraArgs": _arguments,
    "podPriorityClassName": _priority,
    "readinessProbe": _readiness,
}


def _environment(values: Values, remarks: list[str]) -> None:
    """What the new chart decides otherwise: the namespace that is watched, by the configuration alone."""
    left = []
    for variable in values.get("extraEnvs", ()):
        name = variable.get("name")
        if name == "WATCHED_NAMESPACE" and "value" in variable:
            values["configuration"]["kubernetes"]["watched_namespace"] = variable["value"]
        elif name in ("WATCHED_NAMESPACE", "OPERATOR_NAMESPACE", "CRD_READY_WAIT_INTERVAL", "CRD_READY_WAIT_TIMEOUT"):
            remarks.append(f"extraEnvs: {name} is the chart's business; left out")
        else:
            left.append(variable)
    values.pop("extraEnvs", None)
    if left:
        values["extraEnvs"] = left


def _renamed(value: Any, remarks: list[str]) -> Any:
    """Template expressions in values: the names of the chart's own templates are others."""
    if isinstance(value, dict):
        return {key: _renamed(inner, remarks) for key, inner in value.items()}
    if isinstance(value, list):
        return [_renamed(inner, remarks) for inner in value]
    if isinstance(value, str) and "postgres-operator." in value and "{{" in value:
        return value.replace('"postgres-operator.', '"pgherd.')
    return value
