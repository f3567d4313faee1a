"""Offline validation of one object.

If all fields are valid, the child objects are also built, and any failure to build them is an error too.
"""

from __future__ import annotations

import difflib
import re
import zoneinfo
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from pgherd.api.configuration.checks import unusable_options
from pgherd.api.configuration.compat import option_warnings
from pgherd.api.configuration.configmap import keys
from pgherd.api.configuration.crd_form import default_configuration
from pgherd.api.configuration.etcd import etcd_notes
from pgherd.api.configuration.operator_configuration import OperatorConfiguration
from pgherd.api.configuration.removed import REMOVED_OPTIONS, RENAMED_OPTIONS
from pgherd.api.labels import LONGEST, VALUE_FIX, is_label_key, is_label_value
from pgherd.api.manifest.checks import check_postgresql, name_faults
from pgherd.api.manifest.postgres_database import parse_postgres_database
from pgherd.api.manifest.postgres_team import parse_postgres_team
from pgherd.api.manifest.postgresql import Postgresql, parse_postgresql
from pgherd.api.manifest.size import too_large
from pgherd.api.manifest.unknown_keys import unknown_keys, useless_switches
from pgherd.client.manifests.kinds import is_ours, type_fault
from pgherd.client.manifests.line_numbers import TEMPLATE, TEMPLATE_FIX, Document, is_template
from pgherd.client.manifests.nulls import null_warnings
from pgherd.client.manifests.sizes import child_faults, object_faults
from pgherd.client.settings import CONFIG_MAP, is_configuration, parse
from pgherd.errors import Fault, ManifestError
from pgherd.facts.key import Key
from pgherd.fields.paths import path_of, shown
from pgherd.fields.suggestions import nearest

if TYPE_CHECKING:
    from pgherd.desired.context import Context

_HELM = re.compile(r"\{\{[^}]*?(?:\.(?:Release|Values|Chart|Capabilities|Files|Template)\b|\b(?:include|tpl)\s)")
"""Other programs use braces, too: Vault's agent reads ``{{ .Data.password }}`` from an annotation."""
KEY_FIX = (
    f"use letters, digits, -, _ and ., at most {LONGEST}, with a letter or a digit at both ends; "
    "a domain and a slash may precede it"
)


@dataclass(frozen=True)
class Validation:
    """Result of validating an object.

    * ``faults``: errors that make it unusable
    * ``warnings``: it works, but not quite as written
    * ``notes``: what only the running clusters show
    * ``skipped``: parts that are not created, although the cluster is
    """

    faults: tuple[Fault, ...] = ()
    warnings: tuple[Fault, ...] = ()
    notes: tuple[Fault, ...] = ()
    skipped: tuple[Fault, ...] = ()


def validate_object(
    document: Document, config: OperatorConfiguration | None = None, *, created: bool = False
) -> Validation:
    """Validate one object. For foreign kinds, only check that it is an object with a name.

    ``created`` marks an existing cluster, which may keep values that are invalid for new ones.
    """
    obj = document.content
    if not isinstance(obj, Mapping):
        return Validation((Fault("", "is not an object", "write a mapping: apiVersion, kind, metadata, spec"),))
    if _is_values_file(obj):
        fix = "convert it with pgherd helm-values"
        return Validation((Fault("", "is a values file of the Zalando chart, not an object", fix),))
    if missing := tuple(_missing(obj)):
        return Validation((*document.repeated, *missing))
    if fault := type_fault(obj):
        return Validation((*document.repeated, fault))
    if oversized := tuple(object_faults(obj)):
        return Validation(oversized)
    kind = str(obj["kind"])
    if (is_ours(obj) or is_configuration(obj)) and (template := _helm_expression(obj)):
        return Validation((template,))
    try:
        result = _of_kind(obj, config or default_configuration(), created=created)
    except ManifestError as error:
        result = Validation(error.faults)
    named = {fault.path for fault in result.faults}
    return Validation(
        (*document.repeated, *_without_templates(result.faults)),
        (
            *document.misread,
            *(fault for fault in (*unknown_keys(obj, kind), *null_warnings(obj)) if fault.path not in named),
            *result.warnings,
        ),
        () if result.faults else result.notes,
        result.skipped,
    )


def _without_templates(faults: tuple[Fault, ...]) -> Iterator[Fault]:
    """Collapse all errors caused by unrendered Helm expressions into one."""
    templates = [fault for fault in faults if is_template(fault.value)]
    if templates:
        yield Fault(templates[0].path, TEMPLATE, TEMPLATE_FIX, templates[0].value)
    yield from (fault for fault in faults if fault not in templates)


def _is_values_file(obj: Mapping[str, Any]) -> bool:
    """True for values of the Zalando chart, whose options are in groups such as ``configGeneral``."""
    return "kind" not in obj and any(re.fullmatch(r"config(?!Map)[A-Z]\w+", str(key)) for key in obj)


def _missing(obj: Mapping[str, Any]) -> Iterator[Fault]:
    for key, example in (("apiVersion", "apiVersion: acid.zalan.do/v1"), ("kind", "kind: postgresql")):
        if not isinstance(obj.get(key), str):
            yield Fault(key, "is required", f"write {example}")
    metadata = obj.get("metadata")
    if not isinstance(metadata, Mapping) or not isinstance(metadata.get("name"), str):
        yield Fault("metadata.name", "is required", "name the object")


def _of_kind(obj: Mapping[str, Any], config: OperatorConfiguration, *, created: bool) -> Validation:
    kind = str(obj["kind"])
    if kind == "postgresql":
        return _postgresql(obj, config, created=created)
    if kind == "PostgresDatabase":
        return _postgres_database(obj)
    if kind == "PostgresTeam":
        parse_postgres_team(obj)
    elif is_configuration(obj):
        prefix = "data." if kind == CONFIG_MAP else "configuration."
        content: Mapping[str, Any] = obj.get(prefix[:-1]) or {}
        settings = parse(obj, kind)
        faults = unusable_options(settings)
        warnings = [_placed(fault, prefix) for fault in option_warnings(settings, content) if fault not in faults]
        warnings += _unknown_options(content) if kind == CONFIG_MAP else []
        notes = etcd_notes(settings)
        placed = (tuple(_placed(fault, prefix) for fault in found) for found in (faults, notes))
        return Validation(next(placed), tuple(warnings), next(placed))
    return Validation()


def _postgresql(obj: Mapping[str, Any], config: OperatorConfiguration, *, created: bool) -> Validation:
    from pgherd.client.manifests.offline import all_manifests, offline_context
    from pgherd.desired.advice.advice import advice
    from pgherd.desired.patroni.unusable_parameters import unusable_parameters

    manifest = parse_postgresql(obj)
    if oversized := too_large(manifest):
        return Validation(tuple(oversized))
    faults = list(dict.fromkeys([*name_faults(manifest, config), *check_postgresql(manifest, config, created=created)]))
    faults += [*useless_switches(obj), *_metadata_faults(obj)]
    context = offline_context(manifest, config)
    if not faults:
        try:
            faults = [fault for child in all_manifests(context) for fault in child_faults(child)]
            faults += [unusable.fault for unusable in unusable_parameters(context)]
        except ManifestError as error:
            faults = list(error.faults)
    advised = advice(context)
    skipped = [one.fault for one in advised if one.skips and one.fault.path.startswith("spec.")]
    warnings = [one.fault for one in advised if one.fault not in skipped]
    skipped += _script_faults(context)
    warnings += _time_zone_warnings(manifest)
    for fault, is_certain in _database_faults(context):
        (skipped if is_certain else warnings).append(fault)
    return Validation(tuple(faults), tuple(warnings), skipped=tuple(skipped))


def _postgres_database(obj: Mapping[str, Any]) -> Validation:
    """An unusable name is only a warning, because the cluster may assign another."""
    from pgherd.desired.tenants.checks import name_problem, request_faults
    from pgherd.desired.tenants.offer import default_name

    manifest = parse_postgres_database(obj)
    name = default_name(Key(manifest.metadata.namespace or "default", manifest.metadata.name))
    problem, fix = name_problem(name), "change it, unless the cluster's spec.tenants.assign has another name"
    warning = Fault("metadata.name", f"gives the database the name {name}, which {problem}", fix)
    return Validation(tuple(request_faults(manifest)), (warning,) if problem else ())


def _script_faults(context: Context) -> Iterator[Fault]:
    """Yield an error for each inline ``initSql`` that would keep its new database closed."""
    from pgherd.desired.databases.scripts import init_statements
    from pgjobs.dumps.scripts import ScriptError

    for database, options in (context.postgresql.spec.database_options or {}).items():
        for index, script in enumerate(options.init_sql or ()):
            try:
                if script.sql is not None:
                    init_statements(script.sql)
            except ScriptError as error:
                yield Fault(path_of(("spec", "databaseOptions", database, "initSql", index, "sql")), str(error))


def _database_faults(context: Context) -> Iterator[tuple[Fault, bool]]:
    """Yield an error for each database that would not be created, and whether that is certain.

    Infrastructure roles are unknown offline. If the configuration defines some, an unknown owner is reported only if it
    resembles a role in the manifest. Without a configuration, the owner may still be an infrastructure role.
    """
    from pgherd.desired.databases.databases import desired_databases, similar_role
    from pgherd.desired.databases.infrastructure_roles import role_definitions
    from pgherd.desired.databases.roles import desired_roles

    roles = desired_roles(context)
    for fault in desired_databases(context, roles).faults:
        is_misspelled = not fault.value or bool(similar_role(fault.value, roles))
        if is_misspelled or not role_definitions(context.config):
            yield fault, is_misspelled or context.config != default_configuration()


def _placed(fault: Fault, prefix: str) -> Fault:
    """Rewrite an option's path for the configuration format in use."""
    path = fault.path if prefix == "configuration." else fault.path.rpartition(".")[2]
    return Fault(prefix + path, fault.problem, fault.fix, fault.value)


def _unknown_options(data: Mapping[str, Any]) -> list[Fault]:
    out = []
    for key in data:
        if key in RENAMED_OPTIONS:
            out.append(Fault(f"data.{key}", "was renamed and is ignored", f"write {RENAMED_OPTIONS[key]}"))
        elif key not in keys() and key not in REMOVED_OPTIONS:
            near = nearest(str(key), keys())
            out.append(Fault.of_unknown_key(f"data.{key}", "is not an option and is ignored", near))
    return out


def _helm_expression(obj: Mapping[str, Any]) -> Fault | None:
    """The first expression that Helm would have replaced, in a value or a key."""
    for parts, text in _texts(obj, ()):
        if _HELM.search(text):
            return Fault(path_of(parts), TEMPLATE, TEMPLATE_FIX, shown(text, parts))
    return None


def _metadata_faults(obj: Mapping[str, Any]) -> Iterator[Fault]:
    """Errors in labels and annotations that the API server would reject on the cluster or its children."""
    metadata, spec = obj.get("metadata") or {}, obj.get("spec") or {}
    team = spec.get("teamId")
    if isinstance(team, str) and not is_label_value(team):  # all objects of the cluster have it as a label
        yield Fault("spec.teamId", "is not a label value", VALUE_FIX, shown(team))
    sections = {("metadata", key): metadata.get(key) for key in ("labels", "annotations")}
    sections |= {("spec", key): value for key, value in spec.items() if key.endswith("Annotations")}
    for path, texts in sections.items():
        for key, value in (texts if isinstance(texts, Mapping) else {}).items():
            here = path_of((*path, key))
            if not is_label_key(str(key)):
                yield Fault(here, "is not a name that Kubernetes accepts", KEY_FIX)
            elif not isinstance(value, str):
                yield Fault(here, "must be a string", "write the value in quotes", shown(value))
            elif path == ("metadata", "labels") and not is_label_value(value):
                yield Fault(here, "is not a label value", VALUE_FIX, shown(value))


def _texts(value: Any, at: tuple[str | int, ...]) -> Iterator[tuple[tuple[str | int, ...], str]]:
    if isinstance(value, str):
        yield at, value
    elif isinstance(value, Mapping):
        for key, item in value.items():
            yield (*at, key), str(key)
            yield from _texts(item, (*at, key))
    elif isinstance(value, list | tuple):
        for index, item in enumerate(value):
            yield from _texts(item, (*at, index))


TIME_ZONE_PARAMETERS = frozenset({"timezone", "log_timezone"})
_PLACE = re.compile(r"[A-Za-z_]+(/[A-Za-z0-9_+-]+)+")
"""Other notations, such as ``UTC+3``, are left to PostgreSQL."""


def _time_zone_warnings(postgresql: Postgresql) -> Iterator[Fault]:
    """Warn about time zones that this machine does not know. They are not errors: the image may know newer names."""
    known: dict[str, str] = {}
    for name, value in (postgresql.spec.postgresql.parameters or {}).items():
        if name.lower() not in TIME_ZONE_PARAMETERS or not _PLACE.fullmatch(value):
            continue
        known = known or {zone.lower(): zone for zone in zoneinfo.available_timezones()}
        if known and value.lower() not in known:
            near = difflib.get_close_matches(value.lower(), known, n=1, cutoff=0.8)
            fix = f"did you mean {known[near[0]]}?" if near else "look at the view pg_timezone_names"
            problem = "is probably not a time zone, and PostgreSQL would not start"
            yield Fault(f"spec.postgresql.parameters.{name}", problem, fix, shown(value))
