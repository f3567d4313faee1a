"""``pgherd helm-values``: converts values of the Zalando operator's Helm chart to equivalent pgherd values.

Invariant: with the result, the desired state of every cluster stays the same. So every option that the Zalando chart
sets is written out, including the defaults of its release. Defaults of pgherd's chart are reset to ``null`` where the
Zalando chart sets nothing. Values without a counterpart are always reported.

An option comes from the first of these that has it: the file, the installation or else the chart's defaults, and the
defaults of the operator's release. Notes never show the value of an option, which can be a credential.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator, Mapping
from datetime import timedelta
from typing import Any, Literal

from pydantic import SecretStr

from pgherd.api.configuration.configmap import base_type, decode
from pgherd.api.configuration.options import Option, all_options
from pgherd.api.configuration.removed import REMOVED_OPTIONS, is_former_default
from pgherd.cli import output
from pgherd.cli.helm_values.installation import Installation
from pgherd.cli.helm_values.releases import ASSUMED, RELEASES, Release, dotted, nearest_release, version_of
from pgherd.cli.helm_values.values import DEFAULTS, SECTIONS
from pgherd.cli.helm_values.values_file import Values, read_values
from pgherd.client.manifests.line_numbers import is_template
from pgherd.client.manifests.yaml_text import dump
from pgherd.errors import PgherdError
from pgherd.fields.suggestions import nearest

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
TEXT_MAPS = ("podAnnotations", "podLabels", "nodeSelector")
FLAGS = {"-kubeqps": "--kubeqps", "-kubeburst": "--kubeburst"}
NEVER_COUNTED = (
    "the Zalando chart never wrote it into a ConfigMap, so the operator's defaults applied;"
    " left out, because it would change the pods"
)
FULLNAME = '{{ include "pgherd.fullname" . }}'

OPTION = "--zalando-version"
READ_INSTALLATION = "--configuration NAMESPACE/NAME"


def show(file: str, version: str = "", installation: Installation | None = None) -> None:
    """Print the new values, and notes on standard error. ``version`` is the user's choice of the Zalando release.

    Raises PgherdError if the file is not a values file.
    """
    old = read_values(file, _names())
    release, choice = _choose_release(version, installation, old.versions)
    values, notes = convert(old.values, release, installation)
    for note in (*choice, *old.notes, *notes):
        output.note(f"note: {note}", style="yellow")
    sys.stdout.write("# Made by pgherd helm-values.\n")
    sys.stdout.write(dump(values, width=10**6))


def convert(
    old: Mapping[str, Any], release: Release = ASSUMED, installation: Installation | None = None
) -> tuple[Values, list[str]]:
    """Return the converted values and notes for the user. Raises PgherdError for a value of the wrong type."""
    notes: list[str] = []
    old = _with_priority_mapping(old, release)
    _require_shapes(old)
    values: Values = {"nameOverride": old.get("nameOverride") or "postgres-operator"}
    values |= {key: old[key] for key in AS_THEY_ARE if old.get(key) is not None}
    values |= {key: _with_empty_texts(values[key], key, notes) for key in TEXT_MAPS if key in values}
    for key, value in old.items():
        if key in _CONVERTED:
            values |= _CONVERTED[key](value, notes)
        elif key not in _names():
            hint = f". Did you mean {near}?" if (near := nearest(str(key), _names())) else ""
            notes.append(f"{key}: not a value of the Zalando chart; left out{hint}")
    values["configuration"] = _configuration(old, release, installation, notes)
    _environment(values, notes)
    # The Zalando chart has no NetworkPolicy, and a Teams API or API server may listen on any port.
    values["networkPolicy"] = {"enabled": False}
    # Running pods depend on the previous release's ClusterRole, which Helm would otherwise delete.
    values["rbac"] = {**values.get("rbac", {}), "clusterWide": True}
    return _renamed(values, notes), notes


def _names() -> tuple[str, ...]:
    """The top-level keys of the Zalando chart's values."""
    return (*AS_THEY_ARE, *SECTIONS, *_CONVERTED, "nameOverride", "podServiceAccount")


def _with_priority_mapping(old: Mapping[str, Any], release: Release) -> Mapping[str, Any]:
    """Return the values with ``podPriorityClassName`` as a mapping.

    The chart 1.10 takes only the name of the pods' PriorityClass. Without a name, they have none.
    """
    priority = old.get("podPriorityClassName")
    if isinstance(priority, str) or (priority is None and release.version < (1, 11)):
        return {**old, "podPriorityClassName": {"name": priority} if priority else {"create": False}}
    return old


def _require_shapes(old: Mapping[str, Any]) -> None:
    for key in (*SECTIONS, *TEXT_MAPS, "rbac", "podServiceAccount", "podPriorityClassName", "readinessProbe"):
        if old.get(key) and not isinstance(old[key], dict):
            raise PgherdError(f"{key}: must be a mapping. To fix: write key: value, indented below it")
    for key, kind, entry in (("extraArgs", object, "- ARGUMENT"), ("extraEnvs", dict, "- name: NAME")):
        if old.get(key) and not (isinstance(old[key], list) and all(isinstance(item, kind) for item in old[key])):
            raise PgherdError(f"{key}: must be a list. To fix: write each entry as {entry}")


def _with_empty_texts(texts: Any, name: str, notes: list[str]) -> Values:
    """Kubernetes stores a label or an annotation without a value as an empty text."""
    notes += [f'{name}.{key}: has no value; written as ""' for key, text in (texts or {}).items() if text is None]
    return {key: "" if text is None else text for key, text in (texts or {}).items()}


def _configuration(
    old: Mapping[str, Any], release: Release, installation: Installation | None, notes: list[str]
) -> Values:
    given = dict(_options_of_file(old, notes))
    options = _of_chart(old, given)
    if installation is not None:
        options = _of_installation(installation, given, {**release.defaults, **options}, notes)
    for path, default in release.defaults.items():
        value = options.get(path)
        if value is None or (value == "" and all_options()[path].defaults.fallback):
            options[path] = default
    config: Values = {}
    for path in all_options():
        if options.get(path) is not None or path in CHART_SETS:
            _set(config, path, options.get(path))
    return config


def _options_of_file(old: Mapping[str, Any], notes: list[str]) -> Iterator[tuple[str, Any]]:
    """The options of the file, by path. None removes a default of the chart."""
    options = all_options()
    for group, section in SECTIONS.items():
        if _never_counted(group, old):
            notes += [f"{group}: {NEVER_COUNTED}"] if old.get(group) else []
            continue
        for key, value in (old.get(group) or {}).items():
            path = _path(section, key)
            if path in options:
                merged = _with_default_keys(value, DEFAULTS[group].get(key))
                yield path, _typed(options[path], merged, f"{group}.{key}", notes)
            elif key not in REMOVED_OPTIONS:
                notes.append(f"{group}.{key}: not an option of this group; left out")
            elif not is_former_default(path, value):
                notes.append(f"{group}.{key}: was removed and has no effect; left out")


def _with_default_keys(value: Any, default: Any) -> Any:
    """Helm merges a mapping, such as ``cluster_labels``, into the chart's default."""
    return {**default, **value} if isinstance(value, dict) and isinstance(default, dict) else value


def _of_chart(old: Mapping[str, Any], given: Values) -> Values:
    """The options that the Zalando chart writes for these values, by path."""
    options = {
        _path(section, key): value
        for group, section in SECTIONS.items()
        for key, value in DEFAULTS[group].items()
        if not _never_counted(group, old)
    }
    options |= given
    return options | dict(_written_by_its_template(old, options))


def _of_installation(installation: Installation, given: Values, expected: Values, notes: list[str]) -> Values:
    """Merge the stored options with the file's, which win. ``expected`` is the result without the installation."""
    options = all_options()
    stored = {path: _typed(options[path], value, path, notes) for path, value in installation.options.items()}
    # pgherd's chart would otherwise give the pods its PriorityClass.
    stored.setdefault("kubernetes.pod_priority_class_name", "")
    chosen = {path: expected[path] for path, value in given.items() if value is not None}
    differing = [path for path, value in stored.items() if _differs(options[path], expected.get(path), value)]
    if taken := [path for path in differing if path not in chosen]:
        notes.append(f"taken from {installation.source}: {', '.join(taken)}")
    if kept := [path for path in differing if path in chosen]:
        notes.append(f"{installation.source} has other values, which the file's will replace: {', '.join(kept)}")
    return stored | chosen


def _differs(option: Option, expected: Any, stored: Any) -> bool:
    if expected is None:
        return stored not in (option.defaults.default, option.defaults.schema_default)
    return bool(stored != expected) and not (isinstance(expected, str) and is_template(expected))


def _path(section: str, key: object) -> str:
    return f"{section}.{key}" if section else str(key)


def _typed(option: Option, value: Any, name: str, notes: list[str]) -> Any:
    """Convert a value to its option's type.

    The Zalando chart also accepts ConfigMap notation: ``"6"``, ``"false"``, ``key:value,key:value``.
    """
    kind = base_type(option.field.annotation)
    if isinstance(value, dict):  # the API server drops entries without a value from the configuration
        notes += [f"{name}.{key}: has no value; left out" for key, item in value.items() if item is None]
        return {key: item for key, item in value.items() if item is not None}
    if kind is str:
        return str(value) if isinstance(value, int | float) and not isinstance(value, bool) else value
    if not isinstance(value, str) or kind in (Literal, timedelta, SecretStr) or is_template(value):
        return value
    try:
        return decode(option, value)
    except ValueError as error:
        notes.append(f"{name}: cannot be read: {error}")
        return value


def _never_counted(group: str, old: Mapping[str, Any]) -> bool:
    return group == "configPostgresPodResources" and old.get("configTarget") == "ConfigMap"


def _written_by_its_template(old: Mapping[str, Any], options: Mapping[str, Any]) -> Iterator[tuple[str, Any]]:
    """Options that the Zalando chart derives from its other values."""
    account = (old.get("podServiceAccount") or {}).get("name", "postgres-pod")
    yield "kubernetes.pod_service_account_name", account or f"{FULLNAME}-pod"
    into_configmap = old.get("configTarget") == "ConfigMap"
    if not into_configmap and options.get("kubernetes.oauth_token_secret_name") is None:
        yield "kubernetes.oauth_token_secret_name", FULLNAME
    priority = old.get("podPriorityClassName") or {}
    name = priority.get("name")
    if options.get("kubernetes.pod_priority_class_name") is None:
        if name:
            yield "kubernetes.pod_priority_class_name", name
        elif not into_configmap:
            # The Zalando chart creates the class but does not pass it to the operator.
            yield "kubernetes.pod_priority_class_name", ""


def _set(config: Values, path: str, value: Any) -> None:
    section, _, key = path.rpartition(".")
    (config.setdefault(section, {}) if section else config)[key] = value


def _image(value: Any, notes: list[str]) -> Values:
    notes.append("image: names the Zalando operator; left out. For a private registry, set image.registry")
    return {}


def _logging(value: Any, notes: list[str]) -> Values:
    if not value:
        notes.append("enableJsonLogging: the operator logs in JSON wherever its output is not a terminal")
    return {}


def _arguments(arguments: Any, notes: list[str]) -> Values:
    words = []
    for word in arguments or ():
        flag, _, value = str(word).partition("=")
        new = FLAGS.get("-" + flag.lstrip("-"))
        if new and value:
            words += [new, value]
        else:
            notes.append(f"extraArgs: {word} has no counterpart here; left out")
    return {"extraArgs": words} if words else {}


def _priority(priority: Any, notes: list[str]) -> Values:
    names = {"create": "create", "name": "name", "priority": "value"}
    return {"podPriorityClass": {names[key]: value for key, value in (priority or {}).items() if key in names}}


def _readiness(value: Any, notes: list[str]) -> Values:
    return {"readinessProbe": dict(value) if value else None}


_CONVERTED: Mapping[str, Callable[[Any, list[str]], Values]] = {
    "image": _image,
    "enableJsonLogging": _logging,
    "extraArgs": _arguments,
    "podPriorityClassName": _priority,
    "readinessProbe": _readiness,
}


def _environment(values: Values, notes: list[str]) -> None:
    """Move WATCHED_NAMESPACE into the configuration, and drop variables that the chart manages."""
    left = []
    for variable in values.get("extraEnvs", ()):
        name = variable.get("name")
        if name == "WATCHED_NAMESPACE" and "value" in variable:
            values["configuration"]["kubernetes"]["watched_namespace"] = variable["value"]
        elif name in ("WATCHED_NAMESPACE", "OPERATOR_NAMESPACE", "CRD_READY_WAIT_INTERVAL", "CRD_READY_WAIT_TIMEOUT"):
            notes.append(f"extraEnvs: {name} is managed by the chart; left out")
        else:
            left.append(variable)
    values.pop("extraEnvs", None)
    if left:
        values["extraEnvs"] = left


def _renamed(value: Any, notes: list[str]) -> Any:
    """Rename references to the chart's named templates inside values."""
    if isinstance(value, dict):
        return {key: _renamed(inner, notes) for key, inner in value.items()}
    if isinstance(value, list):
        return [_renamed(inner, notes) for inner in value]
    if isinstance(value, str) and "postgres-operator." in value and "{{" in value:
        return value.replace('"postgres-operator.', '"pgherd.')
    return value


def _choose_release(
    option: str, installation: Installation | None, in_file: Mapping[str, str]
) -> tuple[Release, list[str]]:
    """Return the release and notes. ``in_file`` maps fields of the input to the versions that they name.

    The option wins over the installation, and that over the file. Raises PgherdError if the option is no version.

    Invariant: a note always names the release and its source, and says so if any part of it is assumed.
    """
    if option and (len(version_of(option)) < 2 or version_of(option) < (1,)):
        raise PgherdError(f'{OPTION}: "{option}" is no version. To fix: write one of {", ".join(map(str, RELEASES))}')
    installed = {installation.source: installation.version} if installation else {}
    named = {OPTION: option, **installed, **in_file}
    # A private build can have a tag such as 0.0.1, which says nothing about the chart.
    read = {source: version_of(text) for source, text in named.items()}
    versions = {source: version for source, version in read.items() if version >= (1,)}
    if not versions:
        return ASSUMED, [_assumption(installation)]
    # A range leaves the choice to a source that is more exact.
    source = OPTION if option else max(versions, key=lambda name: len(versions[name]))
    version = versions[source]
    release = nearest_release(version)
    is_exact = version == release.version
    notes = [
        f"used the defaults of the Zalando chart {release}, as {source} says"
        if is_exact
        else f"{source} names {dotted(version)}; assumed the defaults of the Zalando chart {release}"
    ]
    notes += [
        f"{other} names another release, {dotted(differing)}"
        for other, differing in versions.items()
        if version[: len(differing)] != differing and differing[: len(version)] != version
    ]
    if installation is None and not (is_exact and release.has_known_images):
        notes.append(f"the default images are assumed. To keep the installed ones, pass {READ_INSTALLATION}")
    return release, notes


def _assumption(installation: Installation | None) -> str:
    fix = f"{OPTION} VERSION" if installation else f"{READ_INSTALLATION} or {OPTION} VERSION"
    affected = "options that the installation omits" if installation else "images and versions"
    return (
        f"nothing names the release of the Zalando chart, so {ASSUMED} is assumed. With 1.x, the result has the wrong"
        f" {affected}, and can have the wrong kubernetes_use_configmaps. To fix: pass {fix}"
    )
