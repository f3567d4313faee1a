"""From a model to a structural OpenAPI schema, the language of CustomResourceDefinitions.

The walk goes over the models' own annotations and not over pydantic's JSON schema: structural schemas have no
``$ref``, no ``anyOf: [X, null]``, no titles, so that most of that text would have to be undone. A type that has no
structural form raises TypeError when the schema is built.

Only options of the operator configuration have defaults. A default in a cluster's manifest would freeze what the
configuration means at the time of the write.

CRDs, validation and reference pages all come from the models, so they cannot disagree. Descriptions of embedded
Kubernetes types are shortened, to keep the CRD below kubectl's limit of 256 KiB.
"""

from __future__ import annotations

import ast
import inspect
import sys
import types
from collections.abc import Iterable, Mapping
from datetime import timedelta
from functools import cache
from typing import Annotated, Any, Literal, Union, get_args, get_origin

from annotated_types import Ge, Le
from pydantic import BaseModel, SecretStr
from pydantic.fields import FieldInfo

from pgherd.api.base import ApiModel, Nullable, Schema
from pgherd.api.configuration.option import Defaults
from pgherd.api.manifest.embedded import K8s

_SCALARS: dict[object, str] = {str: "string", SecretStr: "string", timedelta: "string", bool: "boolean", int: "integer"}
_LIMITS = frozenset({-(2**31), 2**31 - 1, -(2**63), 2**63 - 1})


def defaults_of(field: FieldInfo) -> Defaults | None:
    """The layers of an option of the configuration; None for any other field."""
    extra = field.json_schema_extra
    defaults = extra.get("defaults") if isinstance(extra, dict) else None
    return defaults if isinstance(defaults, Defaults) else None


def _marks(metadata: Iterable[Any]) -> dict[str, Any]:
    """Return what annotations add to a node: formats, patterns, bounds, nullable."""
    out: dict[str, Any] = {}
    for mark in metadata:
        if isinstance(mark, FieldInfo):
            out |= _marks(mark.metadata)
        elif isinstance(mark, Schema):
            out |= mark.extra
        elif isinstance(mark, Nullable):
            out["nullable"] = True
        elif isinstance(mark, Ge) and mark.ge not in _LIMITS:
            out["minimum"] = mark.ge
        elif isinstance(mark, Le) and mark.le not in _LIMITS:
            out["maximum"] = mark.le
    return out


def node(annotation: Any, metadata: Iterable[Any] = (), described: bool = True) -> dict[str, Any]:
    """The structural node of a type, without its own description."""
    marks = list(metadata)
    while get_origin(annotation) is Annotated:
        annotation, *inner = get_args(annotation)
        marks = [*inner, *marks]
    kubernetes = next((mark for mark in marks if isinstance(mark, K8s)), None)
    if kubernetes is not None:
        return kubernetes.schema()
    origin, args = get_origin(annotation), get_args(annotation)
    if origin in (Union, types.UnionType):
        alternatives = [alternative for alternative in args if alternative is not type(None)]
        if len(alternatives) == 1:
            return node(alternatives[0], marks, described)
    return _typed(annotation, described) | _marks(marks)


def _typed(annotation: Any, described: bool) -> dict[str, Any]:
    origin, args = get_origin(annotation), get_args(annotation)
    if annotation in _SCALARS:
        return {"type": _SCALARS[annotation]}
    if origin is Literal:
        # A structural schema has one type for a field, or none and this mark.
        mixed = {type(value) for value in args} != {str}
        return {"x-kubernetes-preserve-unknown-fields" if mixed else "type": mixed or "string", "enum": list(args)}
    if origin is list:
        return {"type": "array", "items": node(args[0], (), described)}
    if origin is dict and args[1] is Any:
        return {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
    if origin is dict:
        return {"type": "object", "additionalProperties": node(args[1], (), described)}
    if isinstance(annotation, type) and issubclass(annotation, BaseModel):
        return structural(annotation, described)
    raise TypeError(f"no structural schema for {annotation!r}")


@cache
def _structural(model: type[BaseModel], described: bool) -> dict[str, Any]:
    texts = field_docs(model) if described else {}
    out: dict[str, Any] = {"type": "object", "properties": {}}
    for name, field in model.model_fields.items():
        defaults = defaults_of(field)
        if defaults is not None and not defaults.crd:
            continue
        child = node(field.annotation, field.metadata, described)
        if texts.get(name):
            child["description"] = texts[name]
        if defaults is not None and defaults.in_schema:
            child["default"] = defaults.schema_default
        out["properties"][field.alias or name] = child
    required = [field.alias or name for name, field in model.model_fields.items() if field.is_required()]
    if required:
        out["required"] = required
    return out | (dict(model.schema_extra) if issubclass(model, ApiModel) else {})


def structural(model: type[BaseModel], described: bool = True) -> dict[str, Any]:
    """The structural schema of a model; the caller may change the outermost level.

    Descriptions are read from the source, which takes longer than all the rest; checking needs none.
    """
    return dict(_structural(model, described))


@cache
def _module_docs(module: str) -> Mapping[str, Mapping[str, str]]:
    """Class name to field name to text, for one module."""
    tree = ast.parse(inspect.getsource(sys.modules[module]))
    descriptions: dict[str, dict[str, str]] = {}
    for node in ast.walk(tree):
        if isinstance(node, ast.ClassDef):
            texts = descriptions.setdefault(node.name, {"": ast.get_docstring(node) or ""})
            for field, text in zip(node.body, node.body[1:], strict=False):
                if (
                    isinstance(field, ast.AnnAssign)
                    and isinstance(field.target, ast.Name)
                    and isinstance(text, ast.Expr)
                    and isinstance(text.value, ast.Constant)
                    and isinstance(text.value.value, str)
                ):
                    texts[field.target.id] = " ".join(text.value.value.split())
    return descriptions


def field_docs(model: type[BaseModel]) -> Mapping[str, str]:
    """Python field name to description, with those inherited from other models.

    A computed text cannot be a docstring, so it is the ``description`` of the field.

    A description is the docstring below its field. They are read from the source when asked for and not when the models
    are built: a start of the operator, or a ``pgherd render``, needs none of them.
    """
    out = {name: field.description for name, field in model.model_fields.items() if field.description}
    for parent in reversed(model.__mro__):
        if issubclass(parent, BaseModel) and parent is not BaseModel:
            out |= {name: text for name, text in _module_docs(parent.__module__)[parent.__name__].items() if name}
    return out
