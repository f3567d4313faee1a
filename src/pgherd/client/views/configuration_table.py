"""Every manifest field with its value, its source and the impact of a change. Pure."""

from __future__ import annotations

import re
from collections.abc import Container, Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any

from pgherd.api.configuration.options import all_options
from pgherd.client.manifests.yaml_text import dump
from pgherd.client.views.parameters import RunningValue
from pgherd.desired.patroni.server_parameters import RESTART_PARAMETERS
from pgherd.fields.costs import Cost
from pgherd.fields.explanation import Explanation, explain
from pgherd.fields.paths import SENSITIVE
from pgjobs.image_defaults import IMAGE_PARAMETERS

HIDDEN = "********"
PARAMETERS = "postgresql.parameters"
MANIFEST = "manifest"
_UNCHANGED, _ABSENT = ("default", "override"), "absent"
_ORIGINS = {
    **dict.fromkeys(_UNCHANGED, "PostgreSQL's default"),
    **dict.fromkeys(("user", "database user", "global"), "ALTER ROLE"),
    "database": "ALTER DATABASE postgres",
    "ALTER SYSTEM": "ALTER SYSTEM",
    _ABSENT: "manifest; the server does not list it",
}
_MAY_HOLD_SECRETS = re.compile(r"conninfo|_command$|\..*(password|secret|key|token)")


@dataclass(frozen=True)
class Setting:
    """A manifest field, option or parameter. ``decided`` is True if it was set explicitly."""

    path: str
    value: str
    origin: str
    cost: str
    decided: bool
    about: str = ""

    def fits(self, text: str) -> bool:
        """Every word of the text is in its path, value or description."""
        place = f"{self.path} {self.value} {self.about}".lower()
        return all(word in place for word in text.lower().split())


def of_manifest(spec: Mapping[str, Any], defaults: Mapping[str, tuple[str, str]]) -> Iterator[Setting]:
    """Yield all fields, set or not. ``defaults`` maps operator options to their value and origin."""
    yield from _below("spec", spec, defaults)


def _below(path: str, values: Mapping[str, Any], defaults: Mapping[str, tuple[str, str]]) -> Iterator[Setting]:
    for name in explain(f"postgresql.{path}").fields:
        explanation = explain(f"postgresql.{path}.{name}", defaults)
        value, place = values.get(name), f"{path}.{name}"
        if place == f"spec.{PARAMETERS}":
            continue
        if explanation.type == "object" and explanation.fields:
            yield from _below(place, value if isinstance(value, Mapping) else {}, defaults)
        else:
            yield setting_of(place, value, explanation)


def setting_of(path: str, value: Any, explanation: Explanation) -> Setting:
    """Return a field with its ``value`` in the manifest, or with its default if that is None."""
    decided = value is not None
    return Setting(
        path=path.removeprefix("spec."),
        value=_readable(path, value) if decided else explanation.default,
        origin=MANIFEST if decided else explanation.origin,
        cost=short(explanation.cost),
        decided=decided,
        about=explanation.description,
    )


def of_options(defaults: Mapping[str, tuple[str, str]], decided: Container[str]) -> Iterator[Setting]:
    """Yield the operator's options. ``decided`` lists those set explicitly."""
    for path, (value, origin) in defaults.items():
        if not all_options()[path].defaults.crd:
            continue  # has no effect and is undocumented
        explanation = explain(f"operatorconfiguration.configuration.{path}")
        yield Setting(path, value, origin, short(explanation.cost), path in decided, explanation.description)


def short(cost: Cost) -> str:
    """Describe the client impact in a few words."""
    return {
        Cost.NOTHING: "no restart",
        Cost.RELOAD: "reload",
        Cost.POOLER: "poolers restart",
        Cost.PARAMETER: "depends on the parameter",
        Cost.RELOAD_OR_RESTART: "reload or restart",
        Cost.BY_IMAGE: "reload, or members restart",
        Cost.RESIZE: "resize in place, or members restart",
        Cost.ROLLING_UPDATE: "members restart, a switchover",
        Cost.REFUSED: "refused",
        Cost.UPGRADE: "writes stop, minutes",
    }[cost]


def _readable(path: str, value: Any) -> str:
    if SENSITIVE.intersection(path.split(".")):
        return HIDDEN
    if isinstance(value, str):
        return value
    # As in a manifest. YAML ends a document that is only a scalar with three dots.
    return dump(_without_secrets(value), width=10**6).removesuffix("\n").removesuffix("\n...")


def _without_secrets(value: Any) -> Any:
    if isinstance(value, Mapping):
        return {key: HIDDEN if key in SENSITIVE else _without_secrets(item) for key, item in value.items()}
    return [_without_secrets(item) for item in value] if isinstance(value, list) else value


def of_parameters(written: Mapping[str, Any], dynamic: Mapping[str, Any]) -> Iterator[Setting]:
    """Yield the PostgreSQL parameters from the manifest and from Patroni's dynamic configuration."""
    for name in sorted({*written, *dynamic}):
        origin = MANIFEST if name in written else "image" if name in IMAGE_PARAMETERS else "Patroni"
        value = str(written.get(name, dynamic.get(name, "")))
        differs = name in written and name in dynamic and str(dynamic[name]) != value
        about = f"the servers still have {dynamic[name]}" if differs else ""
        yield Setting(name, value, origin, parameter_cost(name), name in written, about)


def of_server(written: Mapping[str, Any], running: Mapping[str, RunningValue]) -> Iterator[Setting]:
    """Yield the server's values of the manifest's parameters, and of all others that are not at their default."""
    declared = {name.lower(): str(value) for name, value in written.items()}
    changed = (name for name, one in running.items() if one.source not in _UNCHANGED)
    for name in sorted({*declared, *changed}):
        value, source = running.get(name) or (declared[name], _ABSENT)
        origin = _ORIGINS.get(source, MANIFEST if name in declared else "image or Patroni")
        about = f"The manifest says {declared[name]}." if declared.get(name, value) != value else ""
        is_hidden = name not in declared and _MAY_HOLD_SECRETS.search(name)
        yield Setting(name, HIDDEN if is_hidden else value, origin, parameter_cost(name), name in declared, about)


def with_tuning(parameters: Iterable[Setting], tuning: Iterable[Mapping[str, str]]) -> Iterator[Setting]:
    """Give the entries of ``status.tuning`` their reason as the source, if they are in effect."""
    derived = {entry["name"]: entry for entry in tuning}
    for parameter in parameters:
        entry = derived.get(parameter.path)
        if entry is None or parameter.decided:
            yield parameter
        elif parameter.value != entry["value"] or parameter.origin.startswith("ALTER"):
            yield replace(parameter, about=f"Tuning asks for {entry['value']}: {entry['reason']}.")
        else:
            yield replace(parameter, origin=f"tuning: {entry['reason']}", decided=True)


def parameter_cost(name: str) -> str:
    """Describe the impact of changing a PostgreSQL parameter."""
    return "servers restart" if name in RESTART_PARAMETERS else "reload"
