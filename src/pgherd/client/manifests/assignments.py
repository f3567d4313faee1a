"""Parses command-line assignments such as ``volume.size=10Gi``.

The field determines the value's type: a number stays a string in a string field, such as a parameter. Keys of a
free-form map may contain dots without quoting (``postgresql.parameters.auto_explain.log_min_duration=1s``).
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import yaml

from pgherd.client.manifests.yaml_text import load
from pgherd.desired.patroni.server_parameters import KINDS as PARAMETERS
from pgherd.errors import PgherdError
from pgherd.fields.explanation import explain

FREE_KEYS = "map of "
SCALARS: dict[str, type] = {"integer": int, "boolean": bool, "number": float}


def patch_of(assignments: Sequence[str]) -> dict[str, Any]:
    """The merge patch of the ``spec``. ``FIELD=VALUE`` sets a field, ``FIELD-`` removes it.

    Raises PgherdError for an unknown field, and suggests the closest one.
    """
    spec: dict[str, Any] = {}
    for assignment in assignments:
        path, is_set, text = assignment.partition("=")
        if not is_set and not path.endswith("-"):
            raise PgherdError(f"{assignment}: has no value. To fix: write FIELD=VALUE, or FIELD- to remove it")
        keys, kind = _resolved(path if is_set else path[:-1])
        inner = spec
        for key in keys[:-1]:
            inner = inner.setdefault(key, {})
            if not isinstance(inner, dict):
                raise PgherdError(f"{assignment}: {key} is already set as a whole. Set it only once")
        inner[keys[-1]] = _value(path, text, kind) if is_set else None
    return {"spec": spec}


def _resolved(path: str) -> tuple[list[str], str]:
    """The keys below ``spec``, and the type of the field."""
    left = path.removeprefix("spec.").split(".")
    keys: list[str] = []
    field, kind = "spec", "object"
    while left:
        if kind.startswith("list of "):
            raise PgherdError(f"{path}: a list is set as a whole: {'.'.join(keys)}=[...]")
        if kind.startswith(FREE_KEYS):
            kind = kind.removeprefix(FREE_KEYS)
            if kind != "object" and not kind.startswith(FREE_KEYS):
                return [*keys, ".".join(left)], kind
        else:
            field = f"{field}.{left[0]}"
            kind = _kind(path, field)
        keys.append(left.pop(0))
    return keys, kind


def _kind(path: str, field: str) -> str:
    try:
        return explain(field).type
    except KeyError as error:
        fix = "pgherd explain postgresql.spec lists all fields"
        if path.lower() in PARAMETERS:
            fix = f"write postgresql.parameters.{path}"
        raise PgherdError(f"{path}: {error.args[0]}\nTo fix: {fix}") from None


def _value(path: str, text: str, kind: str) -> Any:
    if kind == "string":
        return text
    desired = SCALARS.get(kind)
    try:
        value = load(text)
    except yaml.YAMLError:
        raise PgherdError(f"{path}: {text!r} is not valid YAML; the field is of type {kind}") from None
    if value is None:  # for example, an unset shell variable
        raise PgherdError(f"{path}=: has no value. To fix: write {path}- to remove the field")
    if desired is not None and type(value) not in (desired, int if desired is float else desired):
        raise PgherdError(f"{path}: {text!r} has the wrong type; the field is of type {kind}")
    return value
