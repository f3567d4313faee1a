"""``pgherd explain PATH``: documentation of one field or option.

A path begins with a resource, by kind or short name, and goes down by keys: ``postgresql.spec.patroni.ttl``,
``pg.spec.sidecars.image`` (list marks are optional), ``opconfig.configuration.kubernetes.pod_role_label``. A bare
option (``pod_role_label``, ``kubernetes.pod_role_label``) and a bare field (``spec.patroni.ttl``, ``volume.size``) will
do, too.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from functools import cache
from importlib import resources
from typing import Any

from pgherd.fields.costs import WITH_COSTS, Cost, cost_of
from pgherd.fields.suggestions import nearest

OPTIONAL_MARKS = re.compile(r"\[\d*\]|\{\}|\[\"[^\"]*\"\]")


@dataclass(frozen=True)
class Explanation:
    """Documentation of one node of a resource.

    ``default`` is how the value reads when nothing is written, ``origin`` says who decides that, ``fields`` are the
    keys below with their types.
    """

    path: str
    type: str
    description: str
    required: bool
    rules: tuple[str, ...]
    default: str
    origin: str
    cost: Cost
    fields: Mapping[str, str]


@dataclass(frozen=True)
class Fields:
    """Metadata of all fields and options, generated from the models.

    ``kinds``: kind → its ``schema`` and the lower-case ``names`` that a user may use for it. ``options``: path of an
    option → its built-in default and where that comes from. ``inherited``: field of a cluster → the option that counts
    when the field is absent. ``meanings``: field → what its absence means, where that is fixed.
    """

    kinds: Mapping[str, Mapping[str, Any]]
    options: Mapping[str, tuple[str, str]]
    inherited: Mapping[str, str]
    meanings: Mapping[str, str]


@cache
def fields() -> Fields:
    """Load ``fields.json``."""
    return Fields(**json.loads((resources.files("pgherd.fields") / "fields.json").read_text(encoding="utf-8")))


def explain(path: str, defaults: Mapping[str, tuple[str, str]] | None = None) -> Explanation:
    """Explain a path. ``defaults`` are those of a configuration that applies instead of the built-in ones, in the form
    of ``Fields.options``. They may also name the fields for which one cluster keeps an earlier default.

    Raises KeyError with a message that names the nearest path that exists.
    """
    kind, keys = _resolved(path)
    node, required = fields().kinds[kind]["schema"], True
    for position, key in enumerate(keys):
        child, required = _child(node, key)
        if child is None:
            where = ".".join([kind, *keys[:position]])
            near = nearest(key, _keys(node))
            raise KeyError(f"{where} has no field {key}" + (f"; did you mean {near}?" if near else ""))
        node = child
    default, origin = _default(kind, keys, required, defaults or fields().options)
    return Explanation(
        path=".".join([kind, *keys]),
        type=type_name(node),
        description=node.get("description", ""),
        required=required,
        rules=rules_of(node),
        default=default,
        origin=origin,
        cost=_cost(kind, keys),
        fields={name: type_name(child) for name, child in _inside(node).get("properties", {}).items()},
    )


def _resolved(path: str) -> tuple[str, list[str]]:
    """Resolve a possibly abbreviated path to a kind and keys."""
    parts = [part for part in OPTIONAL_MARKS.sub("", path).split(".") if part]
    for kind, known in fields().kinds.items():
        if parts and parts[0].lower() in known["names"] and not _is_spec_field(parts):
            return kind, parts[1:]
    if parts and parts[0] in ("spec", "metadata", "status"):
        return "postgresql", parts
    if parts and parts[0] == "configuration":
        return "OperatorConfiguration", parts
    for option in fields().options:
        if ".".join(parts) in (option, option.rpartition(".")[2]):
            return "OperatorConfiguration", ["configuration", *option.split(".")]
    if parts and parts[0] in _keys(_spec()):
        return "postgresql", ["spec", *parts]
    raise KeyError(f"unknown field or option {path}; begin with {', '.join(kind.lower() for kind in fields().kinds)}")


def _spec() -> Mapping[str, Any]:
    """Return the schema of a cluster's ``spec``."""
    spec: Mapping[str, Any] = fields().kinds["postgresql"]["schema"]["properties"]["spec"]
    return spec


def _is_spec_field(parts: list[str]) -> bool:
    """``postgresql`` is a resource and a field of its spec: ``postgresql.parameters`` is meant there."""
    return parts[0] == "postgresql" and parts[1:2] != [] and parts[1] in _keys(_spec()["properties"]["postgresql"])


def _inside(node: Mapping[str, Any]) -> Mapping[str, Any]:
    """Descend through lists and maps to the node that has keys."""
    while "items" in node or "additionalProperties" in node:
        node = node["items"] if "items" in node else node["additionalProperties"]
    return node


def _keys(node: Mapping[str, Any]) -> Iterator[str]:
    yield from _inside(node).get("properties", {})


def _child(node: Mapping[str, Any], key: str) -> tuple[Any, bool]:
    """The child and whether it is required; any key is a child of a map of scalars."""
    inner = _inside(node)
    if key in inner.get("properties", {}):
        return inner["properties"][key], key in inner.get("required", ())
    if "additionalProperties" in node and "properties" not in inner:
        return node["additionalProperties"], False
    return None, False


def type_name(node: Mapping[str, Any]) -> str:
    """``string``, ``list of integer``, ``map of list of string``, ``integer or string``."""
    if node.get("x-kubernetes-int-or-string"):
        return "integer or string"
    if "items" in node:
        return f"list of {type_name(node['items'])}"
    if "additionalProperties" in node:
        return f"map of {type_name(node['additionalProperties'])}"
    return str(node.get("type", "anything"))


def rules_of(node: Mapping[str, Any]) -> tuple[str, ...]:
    """Describe the constraints on a value."""
    while "items" in node:
        node = node["items"]
    out = []
    if "enum" in node:
        out.append("one of " + ", ".join(map(str, node["enum"])))
    if "minimum" in node:
        out.append(f"at least {node['minimum']}")
    if "maximum" in node:
        out.append(f"at most {node['maximum']}")
    if "pattern" in node:
        out.append(f"matches {node['pattern']}")
    if node.get("format") not in (None, "int32", "int64"):
        out.append(f"a {node['format']}")
    return tuple(out)


def _cost(kind: str, keys: list[str]) -> Cost:
    if kind not in WITH_COSTS:
        return Cost.NOTHING
    return cost_of(".".join(keys[1:] if kind == "OperatorConfiguration" else keys))


def _default(kind: str, keys: list[str], required: bool, defaults: Mapping[str, tuple[str, str]]) -> tuple[str, str]:
    """Return the default value as text, and its origin."""
    path, option = ".".join(keys), ".".join(keys[1:])
    if kind == "OperatorConfiguration" and option in defaults:
        value, origin = defaults[option]
        return value, origin
    if kind == "postgresql" and path in defaults:
        return defaults[path]
    if kind == "postgresql" and path in fields().inherited:
        option = fields().inherited[path]
        value, origin = defaults[option]
        return value, f"option {option} of the operator configuration ({origin})"
    if kind == "postgresql" and path in fields().meanings:
        return fields().meanings[path], "fixed meaning of an absent field"
    return ("", "required") if required else ("absent", "no default")
