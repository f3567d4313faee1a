"""Conversion of the operator configuration between its two forms, and warnings about it.

Conversion preserves the effective value of every option. The forms have different defaults (spec api 3.5), so an unset
option may have to be written explicitly. Values that a form cannot express are reported, never dropped silently.
"""

from __future__ import annotations

from collections.abc import Mapping
from datetime import timedelta
from functools import cache
from typing import Any

from pydantic import BaseModel, SecretStr

from pgherd.api.configuration.checks import unusable_options
from pgherd.api.configuration.configmap import ROLE_KEYS, decode_map, keys, parse_configmap
from pgherd.api.configuration.crd_form import KIND, default_configuration, is_empty, parse_operator_configuration
from pgherd.api.configuration.etcd import etcd_warnings
from pgherd.api.configuration.operator_configuration import OperatorConfiguration, Origin
from pgherd.api.configuration.option import State
from pgherd.api.configuration.options import Option, all_options, value_of
from pgherd.api.configuration.removed import chosen_removed_options
from pgherd.api.duration import format_duration
from pgherd.api.manifest.embedded import check
from pgherd.api.reference.support import WITHOUT_EFFECT
from pgherd.api.schema import structural
from pgherd.api.types import API_VERSION
from pgherd.api.windows import parse_window
from pgherd.errors import Fault, ManifestError
from pgherd.fields.paths import shown


def plain(value: Any) -> Any:
    """A typed value in the notation of the CRD. Credentials come out in clear text: for writing objects only."""
    if isinstance(value, timedelta):
        return format_duration(value)
    if isinstance(value, SecretStr):
        return value.get_secret_value()
    if isinstance(value, BaseModel):
        return {key: item for key, item in value.model_dump().items() if item not in ("", False, None)}
    if isinstance(value, list):
        return [plain(item) for item in value]
    return value


def displayed(config: OperatorConfiguration, path: str) -> Any:
    """The effective value for a user; credentials as ``<redacted>``."""
    value = value_of(config, path)
    if isinstance(value, SecretStr):
        return "<redacted>" if value.get_secret_value() else ""
    return plain(value)


def to_crd(
    config: OperatorConfiguration, name: str = "postgresql-operator-configuration", namespace: str = ""
) -> tuple[dict[str, Any], list[Fault]]:
    """Return an equivalent ``OperatorConfiguration`` object and the values that it cannot express."""
    body: dict[str, Any] = {}
    losses: list[Fault] = []
    for path, option in all_options().items():
        value = value_of(config, path)
        is_set = config.origins.get(path) in (Origin.GIVEN, Origin.OVERRIDDEN)
        if not is_set and value == value_of(_without_sections(), path) and not _schema_differs(option, value):
            continue
        if not option.defaults.crd:
            losses.append(Fault(path, "has no effect and does not exist in this form", "leave it out"))
            continue
        text = plain(value)
        if text is None:
            continue
        if option.defaults.fallback and is_empty(option, text):
            losses.append(Fault(path, "cannot be empty in this form", "its default will apply", shown(text)))
            continue
        section = body.setdefault(option.section, {}) if option.section else body
        section[option.key] = text
    _keep_absent_sections_absent(config, body)
    losses += [
        Fault(fault.path, f"cannot be written in this form: {fault.problem}", fault.fix)
        for fault in check(structural(OperatorConfiguration, described=False), body)
    ]
    losses += _round_trip_losses(config, body, {fault.path for fault in losses})
    metadata = {"name": name, **({"namespace": namespace} if namespace else {})}
    return {"apiVersion": API_VERSION, "kind": KIND, "metadata": metadata, "configuration": body}, losses


def _round_trip_losses(config: OperatorConfiguration, body: Mapping[str, Any], reported: set[str]) -> list[Fault]:
    """Options whose value another reading of the object would change."""
    try:
        again = parse_operator_configuration({"configuration": body})
    except ManifestError:
        return []  # the faults are in the list already
    return [
        Fault(path, "cannot have this value in this form", f"it will be {shown(plain(value_of(again, path)))}")
        for path in all_options()
        if path not in reported and plain(value_of(again, path)) != plain(value_of(config, path))
    ]


@cache
def _without_sections() -> OperatorConfiguration:
    """Return the effective configuration of an empty object."""
    return parse_operator_configuration({"configuration": {}})


@cache
def _with_sections() -> OperatorConfiguration:
    """Return the effective configuration when all sections are present but empty, so schema defaults apply."""
    sections: dict[str, dict[str, Any]] = {option.section: {} for option in all_options().values() if option.section}
    return parse_operator_configuration({"configuration": sections})


def _schema_differs(option: Option, value: Any) -> bool:
    """True if the API server would fill in another value once the section is present."""
    return option.defaults.schema_default is not None and value != value_of(_with_sections(), option.path)


def _keep_absent_sections_absent(config: OperatorConfiguration, body: dict[str, Any]) -> None:
    """Add an empty section wherever an option relies on that section's schema defaults."""
    for path, option in all_options().items():
        absent = option.section and option.section not in body and option.defaults.crd
        if absent and value_of(config, path) != value_of(_without_sections(), path):
            body[option.section] = {}


def to_configmap(config: OperatorConfiguration) -> tuple[dict[str, str], list[Fault]]:
    """Return the ``data`` of an equivalent ConfigMap and the values that it cannot express."""
    defaults = default_configuration()
    data: dict[str, str] = {}
    losses: list[Fault] = []
    for path, option in all_options().items():
        value = value_of(config, path)
        is_set = config.origins.get(path) in (Origin.GIVEN, Origin.OVERRIDDEN)
        if not is_set and value == value_of(defaults, path):
            continue
        text = encode(value) if option.defaults.configmap else None
        if text is None:
            if value is not None:
                losses.append(Fault(path, "cannot be written in a ConfigMap", "keep the OperatorConfiguration"))
        elif value is not None:
            data[option.key] = text
    return data, losses + _misread(data, config)


def _misread(data: Mapping[str, str], config: OperatorConfiguration) -> list[Fault]:
    """Report options that change in a round trip through the ConfigMap form."""
    try:
        again = parse_configmap(data)
    except ManifestError as error:
        return list(error.faults)
    return [
        Fault(option.path, "does not survive the text form", "keep the OperatorConfiguration")
        for key, option in keys().items()
        if key in data and plain(value_of(again, option.path)) != plain(value_of(config, option.path))
    ]


def encode(value: Any) -> str | None:
    """One value as a text of the ConfigMap form; None when there is no such text."""
    value = plain(value)
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, dict):
        return _pairs(value)
    if isinstance(value, list):
        if all(isinstance(item, str) and "," not in item for item in value) and value != [""]:
            return ",".join(value)
        return _pairs(value[0]) if len(value) == 1 and set(value[0]) <= set(ROLE_KEYS) else None
    return str(value)


def _pairs(value: Mapping[str, Any]) -> str | None:
    text = ",".join(f"{key}:{item}" for key, item in value.items())
    try:
        return text if decode_map(text) == value else None
    except ValueError:
        return None


def _is_filled_in(config: OperatorConfiguration, option: Option) -> bool:
    """True if the value may be the Zalando chart's, or the API server's, which fills in a section that is present."""
    # This is the only option without effect whose default differs between that chart and the schema.
    if option.path == "timeouts.ready_wait_interval" and config.timeouts.ready_wait_interval.total_seconds() == 3:
        return True
    return option.defaults.schema_default is not None and value_of(config, option.path) == value_of(
        _with_sections(), option.path
    )


def _significant_spaces(path: str, value: Any) -> list[Fault]:
    """Report ConfigMap pairs such as ``when_deleted: delete``, where the space becomes part of the value."""
    pairs = value.items() if isinstance(value, dict) else ()
    return [
        Fault(path, f"has a significant space at the colon of {key.strip()}", f"write {key.strip()}:{text.strip()}")
        for key, text in pairs
        if isinstance(text, str) and (key != key.strip() or text != text.strip())
    ]


def option_warnings(config: OperatorConfiguration, content: Mapping[str, Any] | None = None) -> list[Fault]:
    """Return warnings about deprecated options, options without effect and invalid maintenance windows.

    ``content`` is the ``data`` of a ConfigMap or the ``configuration`` of an object, for the names of removed options.
    """
    out = []
    for path, option in all_options().items():
        if config.origins.get(path) is not Origin.GIVEN or _is_filled_in(config, option):
            continue
        if option.defaults.state is State.DEPRECATED:
            out.append(Fault(path, "is deprecated and still works", "see the reference page for its successor"))
        elif option.defaults.state is State.NO_EFFECT:
            out.append(Fault(path, "has no effect", "remove it"))
        elif path in WITHOUT_EFFECT:
            fix = "keep it while the Zalando operator may return, else remove it"
            out.append(Fault(path, f"has no effect here: {WITHOUT_EFFECT[path]}", fix))
        out += _significant_spaces(path, value_of(config, path))
    out += [*unusable_options(config), *etcd_warnings(config)]
    out += [Fault(key, "was removed and has no effect", "remove it") for key in chosen_removed_options(content or {})]
    for index, text in enumerate(config.maintenance_windows):
        try:
            parse_window(text)
        except ValueError as error:
            out.append(Fault(f"maintenance_windows[{index}]", f"is skipped: {error}", "", shown(text)))
    for index, role in enumerate(config.kubernetes.infrastructure_roles_secrets):
        if not (role.secretname and role.passwordkey and (role.userkey or role.defaultuservalue)):
            path = f"kubernetes.infrastructure_roles_secrets[{index}]"
            out.append(Fault(path, "defines no role", "give secretname, passwordkey, and userkey or defaultuservalue"))
    if 0 < config.max_instances < config.min_instances:
        out.append(Fault("min_instances", "is above max_instances and wins", "raise max_instances"))
    return out
