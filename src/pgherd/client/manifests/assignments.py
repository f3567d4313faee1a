"""Single fields of a cluster, as people write them on a command line: ``volume.size=10Gi``.

The fields themselves say what a value has to be: the text of a number stays text where the field is a string, as
that of a parameter. A key with a dot inside needs no quotes where the last map is one of free keys
(``postgresql.parameters.auto_explain.log_min_duration=1s``).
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

    Raises PgherdError for a field that does not exist, with the likely one.
    """
    spec: dict[str, Any] = {}
    for assignment in assignments:
        path, is_set, text = assignment.partition("=")
        if not is_set and not path.endswith("-"):
            raise PgherdError(f"{assignment}: says no value. Cure: write FIELD=VALUE, or FIELD- to remove it")
        keys, kind = _resolved(path if is_set else path[:-1])
        inner = spec
        for key in keys[:-1]:
            inner = inner.setdefault(key, {})
            if not isinstance(inner, dict):
                raise PgherdError(f"{assignment}: {key} is set as a whole already. Cure: name it once")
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
        cure = "pgherd explain postgresql.spec lists all fields"
        if path.lower() in PARAMETERS:
            cure = f"write postgresql.parameters.{path}"
        raise PgherdError(f"{path}: {error.args[0]}\nCure: {cure}") from None


def _value(path: str, text: str, kind: str) -> Any:
    if kind == "string":
        return text
    wanted = SCALARS.get(kind)
    try:
        value = load(text)
    except yaml.YAMLError:
        raise PgherdError(f"{path}: {text!r} is no YAML; the field is of type {kind}") from None
    if value is None:  # of a shell's variable that is not set, say
        raise PgherdError(f"{path}=: says no value. Cure: write {path}- to remove the field")
    if wanted is not None and type(value) not in (wanted, int if wanted is float else wanted):
        raise PgherdError(f"{path}: {text!r} is of another type; the field is of type {kind}")
    return value
