"""Reference pages, annotated examples and JSON Schema for editors, all generated from the models."""

from __future__ import annotations

import json
import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from pgherd.api.configuration.crd_form import default_configuration
from pgherd.api.configuration.options import all_options
from pgherd.api.configuration.startup import FLAGS, VARIABLES
from pgherd.api.crd import crds
from pgherd.api.manifest.inherited import MEANINGS, OPTIONS
from pgherd.api.reference.behaviour_differences import BEHAVIOUR_DIFFERENCES
from pgherd.api.reference.differences import DEFAULT_DIFFERENCES, SCHEMA_DIFFERENCES, Difference
from pgherd.api.reference.fields import option_defaults, schemas
from pgherd.api.reference.support import Support, Verdict, verdict_of_field, verdict_of_option
from pgherd.fields.costs import WITH_COSTS, Cost, cost_of
from pgherd.fields.explanation import rules_of, type_name

EXAMPLES: Mapping[str, Any] = {
    "address": "db.example.org:5432",
    "applicationId": "app-1",
    "caFile": "ca.crt",
    "certificateFile": "tls.crt",
    "cluster": "acid-source",
    "database": "foo",
    "eventType": "order-event",
    "excludeTables": "public.sessions",
    "logicalBackupSchedule": "30 00 * * *",
    "logical_backup_schedule": "30 00 * * *",
    "maintenanceWindows": "Sat:02:00-04:00",
    "maintenance_windows": "Sat:02:00-04:00",
    "allowedSourceRanges": "10.0.0.0/8",
    "mountPath": "/opt/data",
    "pod_service_account_definition": "",
    "pod_service_account_role_binding_definition": "",
    "size": "10Gi",
    "teamId": "acid",
    "configuration.kubernetes.toleration": {"key": "dedicated", "operator": "Exists"},
    "spec.additionalVolumes.name": "more",
    "spec.additionalServices.name": "internal",
    "spec.additionalServices.nodePort": 30432,
    "spec.additionalServices.port": 5432,
    "spec.additionalServices.target": "primary",
    "spec.backup.copy.destination": "s3://offsite",
    "spec.backup.copy.endpoint": "https://minio.example.org:9000",
    "spec.backup.copy.region": "eu-north-1",
    "spec.backup.copy.retain": 30,
    "spec.backup.destination": "s3://backups",
    "spec.backup.endpoint": "https://minio.example.org:9000",
    "spec.backup.region": "eu-west-1",
    "spec.backup.retain": 14,
    "spec.backup.schedule": "30 2 * * *",
    "spec.clone.backup": "base_000000010000000000000002",
    "spec.clone.cluster": "",
    "spec.connectionPooler.parameters": {"server_idle_timeout": "60"},
    "spec.connectionPooler.user": "pooler",
    "spec.databaseOptions.encoding": "UTF8",
    "spec.databaseOptions.icuLocale": "de-DE",
    "spec.databaseOptions.initSql.sql": "CREATE TABLE notes (text text)",
    "spec.databaseOptions.lcCollate": "C",
    "spec.databaseOptions.lcCtype": "C.UTF-8",
    "spec.databaseOptions.locale": "de_DE.UTF-8",
    "spec.databaseOptions.extensions": ["pg_trgm"],
    "spec.preparedDatabases.defaultSchema": "public",
    "spec.encoding": "UTF8",
    "spec.icuLocale": "de-DE",
    "spec.lcCollate": "C",
    "spec.lcCtype": "C.UTF-8",
    "spec.locale": "de_DE.UTF-8",
    "spec.secretKeys": {"DATABASE_URL": "uri"},
    "spec.masking.receivers": ["preview/acid-preview"],
    "spec.masking.tables": {"public.customers": {"email": "email", "notes": "remove"}, "public.audit_log": "empty"},
    "spec.secretName": "example-db",
    "spec.from": "empty",
    "spec.ttl": "48h",
    "spec.templates.schedule": "0 3 * * *",
    "spec.templates.source.database": "shop",
    "spec.templates.source.name": "acid-shop",
    "spec.templates.source.namespace": "shop",
    "spec.templates.spares": 1,
    "spec.tenants.assign": {"forge": "wiki/main"},
    "spec.tenants.connectionLimit": 50,
    "spec.tenants.extensions": ["pg_trgm"],
    "spec.tenants.maxPerNamespace": 10,
    "spec.tenants.namespaces": ["wiki"],
    "spec.userOptions.adminOf": ["pg_signal_backend"],
    "spec.userOptions.memberOf": ["pg_monitor"],
    "spec.userOptions.settings": {"statement_timeout": "5min"},
    "spec.standby.delay": "4h",
    "spec.standby.stop_at": "2026-12-19T12:40:33+01:00",
    "spec.databases": {"foo": "example"},
    "spec.export.method": "logical",
    "spec.export.secretName": "new-server",
    "spec.export.stage": "follow",
    "spec.import.method": "logical",
    "spec.import.secretName": "old-server",
    "spec.import.stage": "follow",
    "spec.tls.caSecretName": "acid-example-ca",
    "spec.tls.secretName": "acid-example-tls",
    "timestamp": "2026-12-19T12:40:33+01:00",
    "volumeSource": {"emptyDir": {}},
    "uid": "efd12e58-5786-11e8-b5a7-06148230260c",
}
"""Values by path or key where the type alone suggests none."""

_SKIPPED = frozenset(
    {"init_containers", "pod_priority_class_name", "useLoadBalancer", "replicaLoadBalancer"}
    | {"gs_wal_path", "builtinLocale", "configMapKeyRef", "secretKeyRef", "storageAccount", "clientCertificates"}
)
"""Removed spellings, and fields that exclude another one of the example."""


def walk(node: Mapping[str, Any], path: str = "") -> Iterator[tuple[str, Mapping[str, Any], bool]]:
    """Path (without list marks), node and whether it is required, for everything below ``node``.

    Embedded Kubernetes objects are not entered; Kubernetes documents them.
    """
    inner = node
    while "items" in inner or "additionalProperties" in inner:
        inner = inner["items"] if "items" in inner else inner["additionalProperties"]
    for name, child in inner.get("properties", {}).items():
        child_path = f"{path}.{name}" if path else name
        yield child_path, child, name in inner.get("required", ())
        if not is_embedded(child_path):
            yield from walk(child, child_path)


def is_embedded(path: str) -> bool:
    """True if the field holds an object of Kubernetes' own."""
    ends = ("env", "envFrom", "initContainers", "livenessProbe", "nodeAffinity", "tolerations", "ports", "selector")
    return path.split(".")[-1] in (*ends, "topologySpreadConstraints", "liveness_probe", "sidecars_", "conditions")


def _escaped(text: str) -> str:
    return text.replace("|", r"\|").replace("\n", " ")


def _default_text(kind: str, path: str, required: bool) -> str:
    if required:
        return "required"
    if kind == "postgresql":
        if path in OPTIONS:
            return f"option `{OPTIONS[path]}`"
        return _escaped(MEANINGS.get(path, ""))
    option = path.removeprefix("configuration.")
    return f"`{_escaped(option_defaults(default_configuration())[option][0])}`" if option in all_options() else ""


def api_version(kind: str) -> str:
    """``apiVersion`` of a resource, which its schema names."""
    return str(schemas()[kind][0]["properties"]["apiVersion"]["description"])


def reference_page(kind: str) -> str:
    """A Markdown page with every field of a resource: type, rules, default, cost of a change, meaning."""
    schema, names = schemas()[kind]
    lines = [
        f"# `{kind}`",
        "",
        f"`{api_version(kind)}`, short name `{names[2]}`. This page is generated from the models in `src/pgherd/api`.",
        "",
        "| Field | Type | Default | A change costs | Meaning |",
        "|---|---|---|---|---|",
    ]
    for path, node, required in walk(schema):
        if path.split(".")[0] in ("apiVersion", "kind", "metadata", "status"):
            continue
        cost = cost_of(path.removeprefix("configuration.")) if kind in WITH_COSTS else Cost.NOTHING
        rules = "; ".join(f"`{rule}`" if rule.startswith("matches") else rule for rule in rules_of(node))
        meaning = _escaped(node.get("description", "")) + (f" ({_escaped(rules)})" if rules else "")
        default = _default_text(kind, path, required)
        lines.append(f"| `{path}` | {type_name(node)} | {default} | {cost.value.split(':')[0]} | {meaning} |")
    return "\n".join(lines) + "\n"


def annotated_example(kind: str) -> str:
    """YAML with every field of a resource, each under its explanation. It is a valid manifest."""
    schema, _ = schemas()[kind]
    lines = [f"apiVersion: {api_version(kind)}", f"kind: {kind}", "metadata:", "  name: acid-example"]
    for name, child in schema["properties"].items():
        if name in ("spec", "configuration"):
            lines += [f"{name}:", *_example(child, name, 1)]
    return "\n".join(lines) + "\n"


def _example(node: Mapping[str, Any], path: str, depth: int) -> Iterator[str]:
    pad = "  " * depth
    for name, child in node.get("properties", {}).items():
        if name in _SKIPPED:
            continue
        yield from (f"{pad}# {line}" for line in _wrapped(child.get("description", ""), 100 - len(pad)))
        yield from _entry(name, child, f"{path}.{name}", depth)


def _entry(name: str, node: Mapping[str, Any], path: str, depth: int) -> Iterator[str]:
    pad = "  " * depth
    if node.get("type") == "object" and "properties" in node and not is_embedded(path):
        yield f"{pad}{name}:"
        yield from _example(node, path, depth + 1)
    elif "additionalProperties" in node and "properties" in node["additionalProperties"]:
        yield f"{pad}{name}:"
        yield f"{pad}  example:"
        yield from _example(node["additionalProperties"], path, depth + 2)
    elif "items" in node and "properties" in node["items"] and not is_embedded(path):
        yield f"{pad}{name}:"
        yield f"{pad}-"
        yield from _example(node["items"], path, depth + 1)
    else:
        yield f"{pad}{name}: {json.dumps(_value(name, node, path))}"


def _value(name: str, node: Mapping[str, Any], path: str) -> Any:
    """A value that the schema accepts."""
    if path in EXAMPLES:
        return EXAMPLES[path]
    option = all_options().get(path.removeprefix("configuration."))
    if option is not None and option.defaults.default not in (None, "", [], {}):
        return option.defaults.default
    if "items" in node:
        return [] if node["items"].get("type") == "object" else [_value(name, node["items"], "")]
    if "additionalProperties" in node:
        return {"example": _value("", node["additionalProperties"], "")}
    if name in EXAMPLES:
        return EXAMPLES[name]
    if "enum" in node:
        return node["enum"][-1]
    if "pattern" in node and not re.search(node["pattern"], "example"):
        return "100m" if "cpu" in path.lower() else "100Mi"
    kind = node.get("type")
    return {"string": "example", "boolean": True, "integer": max(node.get("minimum", 1), 1), "object": {}}.get(
        str(kind)
    )


def _wrapped(text: str, width: int) -> Iterator[str]:
    line = ""
    for word in text.split():
        if line and len(line) + 1 + len(word) > width:
            yield line
            line = word
        else:
            line = f"{line} {word}".strip()
    if line:
        yield line


def json_schema(kind: str) -> dict[str, Any]:
    """JSON Schema (draft 2020-12) of a resource for editors: unknown keys are marked, which no API server does."""
    schema, _ = schemas()[kind]
    head = {"$schema": "https://json-schema.org/draft/2020-12/schema", "title": kind}
    body = _editor(schema)
    properties = body["properties"]
    properties["apiVersion"] = {"const": api_version(kind)}
    properties["kind"] = {"const": kind}
    return head | body | {"required": ["apiVersion", "kind", *body["required"]]}


def _editor(node: Mapping[str, Any]) -> dict[str, Any]:
    out = {key: value for key, value in node.items() if not key.startswith("x-kubernetes-") and key != "nullable"}
    if node.get("nullable") and "type" in out:
        out["type"] = [out["type"], "null"]
    for key in ("items", "additionalProperties"):
        if key in node:
            out[key] = _editor(node[key])
    if "properties" in node:
        out["properties"] = {name: _editor(child) for name, child in node["properties"].items()}
        if not node.get("x-kubernetes-preserve-unknown-fields"):
            out["additionalProperties"] = False
    return out


def compatibility_page() -> str:
    """Every field and option with its verdict, and the list of differences with their reasons."""
    options = {path: verdict_of_option(path) for path in all_options()}
    fields = dict(_field_verdicts())
    counts = Counter(verdict.support for verdict in (*fields.values(), *options.values()))
    lines = [
        "# Compatibility with the Zalando Postgres Operator",
        "",
        "Compared with release 2.0.1. This page is generated, and a test looks for the code behind each verdict.",
        "Clusters of the releases 1.10 to 2.0.3 [keep their differences](adoption.md).",
        "",
        f"Of {len(fields)} fields of `postgresql` and {len(options)} options of the operator:",
        "",
        "| Verdict | Count | Meaning |",
        "|---|---|---|",
        f"| supported | {counts[Support.SUPPORTED]} | as in the Zalando operator |",
        f"| differs | {counts[Support.DIFFERS]} | see [Differences](#differences) |",
        f"| no effect | {counts[Support.NO_EFFECT]} | accepted; nothing depends on it |",
        "",
        "[Quirks](quirks.md) describes differences in child objects, and [Start](../reference/start.md) the flags and",
        "environment variables.",
    ]
    lines += ["", "## Differences", ""]
    entries = (*SCHEMA_DIFFERENCES, *DEFAULT_DIFFERENCES, *BEHAVIOUR_DIFFERENCES)
    rows = [(_where(entry), entry.reference, entry.ours, entry.reason) for entry in entries]
    lines += _table("Where", "The Zalando operator", "pgherd", "Why", rows=rows)
    lines += ["", "## Fields of `postgresql`", ""]
    lines += _table("Field", "Verdict", "Note", rows=[_verdict_row(*item) for item in fields.items()])
    lines += ["", "## Options", ""]
    lines += _table("Option", "Verdict", "Note", rows=[_verdict_row(*item) for item in options.items()])
    return "\n".join(lines) + "\n"


def start_page() -> str:
    """The Zalando operator's flags and environment variables, and what they do here."""
    lines = [
        "# How the operator is started",
        "",
        "This page is generated from `src/pgherd/api/configuration/startup.py`.",
        "",
    ]
    lines += ["## Flags of `pgherd run`", "", "With one or two dashes, `-flag=value` or `-flag value`.", ""]
    lines += _table(
        "Flag", "Default", "Meaning", rows=[(f"`-{flag.name}`", flag.default, flag.meaning) for flag in FLAGS]
    )
    lines += ["", "## Environment variables", ""]
    rows = [(f"`{variable.name}`", variable.default, variable.meaning) for variable in VARIABLES]
    lines += _table("Variable", "Default", "Meaning", rows=rows)
    lines += [
        "",
        "An override takes precedence even after the configuration changes; `pgherd config show` lists it",
        "as the origin of the value. Nothing else in the environment overrides an option.",
        "Log lines go to standard error.",
    ]
    return "\n".join(lines) + "\n"


def _table(*head: str, rows: Iterable[tuple[str, ...]]) -> list[str]:
    return [f"| {' | '.join(head)} |", "|" + "---|" * len(head), *(f"| {' | '.join(row)} |" for row in rows)]


def _where(entry: Difference) -> str:
    """Write the regular expression as a pattern with wildcards."""
    pattern = re.sub(r"\\b\.\*|\(\\\.\.\*\)\?", "", entry.where).replace(r"\w+", "*").replace(".*", "*")
    return f"`{_escaped(pattern.replace(chr(92), ''))}`"


def _verdict_row(path: str, verdict: Verdict) -> tuple[str, str, str]:
    word = f"[{verdict.support}](#differences)" if verdict.support is Support.DIFFERS else str(verdict.support)
    return f"`{path}`", word, _escaped(verdict.note)


def _field_verdicts() -> Iterator[tuple[str, Verdict]]:
    schema = crds()[0]["spec"]["versions"][0]["schema"]["openAPIV3Schema"]
    for path, _, _ in walk({"properties": {"spec": schema["properties"]["spec"]}}):
        yield path, verdict_of_field(path)
