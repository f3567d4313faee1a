"""The JSON Schema of what :func:`pgherd.client.results.document.document` returns for a type.

Docstrings of classes and fields become descriptions. Objects are open, because later versions may add fields.
"""

from __future__ import annotations

import ast
import inspect
import re
import textwrap
from collections.abc import Collection, Mapping
from datetime import datetime, timedelta
from enum import Enum
from itertools import pairwise
from pathlib import Path
from types import NoneType, UnionType
from typing import Annotated, Any, Literal, Union, get_args, get_origin

from pgherd.client.results.document import camel_case, fields_of
from pgherd.client.results.resources import InResource
from pgherd.fields.explanation import fields
from pgjobs.values import UnixTime

Schema = dict[str, Any]

DIALECT = "https://json-schema.org/draft/2020-12/schema"
SCALARS: Mapping[object, Schema] = {
    Any: {},
    object: {},
    NoneType: {"type": "null"},
    bool: {"type": "boolean"},
    int: {"type": "integer"},
    float: {"type": "number"},
    str: {"type": "string"},
    Path: {"type": "string"},
    timedelta: {"type": "number", "description": "Seconds."},
    datetime: {"type": "string", "format": "date-time"},
    UnixTime: {"type": ["string", "null"], "format": "date-time"},
}


def schema_of(hint: Any, title: str) -> Schema:
    """Raises TypeError if a result cannot contain the type."""
    definitions = _Definitions()
    root = definitions.describe(hint)
    return {"$schema": DIALECT, "title": title, **root, "$defs": definitions.schemas}


class _Definitions:
    """Describes each class once, so that a type may contain itself."""

    def __init__(self) -> None:
        self.schemas: dict[str, Schema] = {}
        self._names: dict[type, str] = {}

    def describe(self, hint: Any) -> Schema:
        origin, arguments = get_origin(hint), get_args(hint)
        if hint in SCALARS:
            return dict(SCALARS[hint])
        if origin is Annotated:
            return _in_resource(arguments[1]) if isinstance(arguments[1], InResource) else self.describe(arguments[0])
        if origin is Literal:
            return {"enum": list(arguments)}
        if origin in (Union, UnionType):
            return {"anyOf": [self.describe(one) for one in arguments]}
        if isinstance(origin, type) and issubclass(origin, Collection):
            return self._collection(origin, arguments)
        return self._class(hint)

    def _collection(self, origin: type, arguments: tuple[Any, ...]) -> Schema:
        if issubclass(origin, Mapping):
            return {"type": "object", "additionalProperties": self.describe(arguments[1])}
        if origin is tuple and ... not in arguments:
            return {"type": "array", "prefixItems": [self.describe(one) for one in arguments]}
        return {"type": "array", "items": self.describe(arguments[0])}

    def _class(self, kind: Any) -> Schema:
        if isinstance(kind, type) and issubclass(kind, Enum):
            return {"enum": [one.value for one in kind]}
        if not isinstance(kind, type) or not fields_of(kind):
            raise TypeError(f"a result cannot contain {kind}")
        if kind not in self._names:
            name = kind.__name__ if kind.__name__ not in self.schemas else f"{kind.__module__}.{kind.__name__}"
            self._names[kind], self.schemas[name] = name, {}
            self.schemas[name] = self._object(kind)
        return {"$ref": f"#/$defs/{self._names[kind]}"}

    def _object(self, kind: type) -> Schema:
        texts = _docstrings(kind)
        properties = {
            camel_case(name): self.describe(hint) | _description(texts.get(name))
            for name, hint in fields_of(kind).items()
        }
        return {**_description(texts.get("")), "type": "object", "properties": properties, "required": [*properties]}


def _in_resource(place: InResource) -> Schema:
    node = fields().kinds["postgresql"]["schema"]
    for key in place.keys:
        node = node["properties"][key]
    return _shape(node.get("items", node))


def _shape(node: Mapping[str, Any]) -> Schema:
    """Convert a node of the CRD. Its limits are left out, because another CRD may have admitted the object."""
    shape = {key: node[key] for key in ("description", "type") if key in node}
    if node.get("nullable") and "type" in shape:
        shape["type"] = [shape["type"], "null"]
    shape |= {key: _shape(node[key]) for key in ("items", "additionalProperties") if key in node}
    if "properties" in node:
        shape["properties"] = {name: _shape(child) for name, child in node["properties"].items()}
    return shape


def _docstrings(kind: type) -> dict[str, str | None]:
    """Return the docstring of each field, and that of the class under an empty name. Python keeps only the latter."""
    (definition,) = ast.parse(textwrap.dedent(inspect.getsource(kind))).body
    assert isinstance(definition, ast.ClassDef)
    texts = {"": ast.get_docstring(definition)}
    for statements in pairwise(definition.body):
        match statements:
            case ast.AnnAssign(target=ast.Name(id=name)), ast.Expr(value=ast.Constant(value=str(text))):
                texts[name] = text
    return texts


def _description(docstring: str | None) -> Schema:
    """Use the words of JSON for names and values."""
    if not docstring:
        return {}
    text = re.sub(r"``([a-z_]+)``", lambda hit: f"`{camel_case(hit[1])}`", " ".join(docstring.split()))
    return {"description": re.sub(r"\bNone\b", "null", text).replace("``", "`")}
