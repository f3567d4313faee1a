"""From pydantic's errors to :class:`pgherd.errors.Fault`: where, what, and what would be accepted instead.

No value of a composite type is shown (it could hold a secret further down), and no value below a path that usually
holds secrets.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any

from pydantic import ValidationError
from pydantic_core import ErrorDetails, PydanticCustomError

from pgherd.errors import Fault
from pgherd.fields.paths import path_of, shown

DECODING = "decoding"
"""Type of an error that an API server does not notice: the object is stored and becomes a condition (spec api 2.3)."""

EMBEDDED = "embedded"
"""Type of the one error that carries all errors found inside an embedded Kubernetes object."""

_FIXES = {
    "string_type": 'write a string; numbers and yes/no need quotes, as in "18"',
    "bool_type": "write true or false, without quotes",
    "int_type": "write a whole number, without quotes",
    "dict_type": "write a mapping (key: value)",
    "model_type": "write a mapping (key: value)",
    "list_type": "write a list (- item)",
}
_PROBLEMS = {
    "string_type": "must be a string",
    "bool_type": "must be true or false",
    "int_type": "must be a whole number",
    "dict_type": "must be an object",
    "model_type": "must be an object",
    "list_type": "must be a list",
    "missing": "is required",
    "string_unicode": "must be valid Unicode",
}


def problem(text: str, fix: str = "", *, kind: str = "rule") -> PydanticCustomError:
    """An error for a validator to raise; ``kind`` may be :data:`DECODING`."""
    return PydanticCustomError(kind, "{problem}", {"problem": text, "fix": fix})


def several(faults: Sequence[Fault], late: Sequence[Fault] = ()) -> PydanticCustomError:
    """One error that carries errors with paths relative to the field; ``late`` ones no API server notices."""
    return PydanticCustomError(EMBEDDED, "embedded object", {"faults": tuple(faults), "late": tuple(late)})


def _joined(base: str, below: str) -> str:
    return f"{base}.{below}" if base and below and not below.startswith("[") else base + below


def _one(detail: ErrorDetails, base: str) -> Iterator[tuple[str, Fault]]:
    kind, context, parts = detail["type"], detail.get("ctx") or {}, detail["loc"]
    path = _joined(base, path_of(parts))
    if "faults" in context:
        for inner_kind, inner in [(EMBEDDED, fault) for fault in context["faults"]] + [
            (DECODING, fault) for fault in context["late"]
        ]:
            joined = _joined(path, inner.path)
            yield inner_kind, Fault(joined, inner.problem, inner.fix, inner.value)
        return
    value = detail["input"]
    composite = kind in ("dict_type", "model_type", "list_type")
    shown_value = "" if kind == "missing" else type_name(value) if composite else shown(value, parts)
    if "problem" in context:
        yield kind, Fault(path, str(context["problem"]), str(context["fix"]), shown_value if not composite else "")
    elif kind == "literal_error":
        quoted = f'put it in quotes: "{value}"'
        fix = quoted if f"'{value}'" in context["expected"] else f"use one of {context['expected']}"
        yield kind, Fault(path, "is not one of the accepted values", fix, shown_value)
    elif kind == "greater_than_equal":
        yield kind, Fault(path, "is too small", f"use at least {context['ge']}", shown_value)
    elif kind == "less_than_equal":
        yield kind, Fault(path, "is too large", f"use at most {context['le']}", shown_value)
    else:
        yield kind, Fault(path, _PROBLEMS.get(kind, detail["msg"]), _FIXES.get(kind, ""), shown_value)


def type_name(value: Any) -> str:
    """Describe the type of a value without revealing the value."""
    if isinstance(value, bool):
        return "true or false"
    names = {str: "a string", int: "a number", float: "a number", list: "a list", dict: "an object", type(None): "null"}
    return names.get(type(value), "another type")


def faults_of(error: ValidationError, base: str = "") -> list[tuple[str, Fault]]:
    """All errors of a validation error, each with its kind (pydantic's type, or one of ours)."""
    return [fault for detail in error.errors(include_url=False) for fault in _one(detail, base)]
