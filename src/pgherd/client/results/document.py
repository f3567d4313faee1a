"""Converts a result to the plain data of ``-o json`` and ``-o yaml``.

* Each field is present, under its name in camel case. A field with ``repr=False`` is left out, as in logs.
* The keys of a mapping are data, and stay as they are.
* A ``datetime`` or a ``UnixTime`` is an RFC 3339 string in UTC. A ``timedelta`` is a number of seconds.

``msgspec.to_builtins`` would print the stored form of a ``Struct``, which omits defaults and must keep its names.
"""

from __future__ import annotations

import dataclasses
import math
import re
from collections.abc import Collection, Mapping
from datetime import UTC, datetime, timedelta
from enum import Enum
from functools import cache
from pathlib import PurePath
from typing import Any, get_args, get_type_hints

from pgjobs.values import UnixTime


def document(value: object) -> Any:
    """Return mappings, lists and scalars. Raises TypeError for a value that has no such form."""
    kind: type = type(value)
    if fields := fields_of(kind):
        return {camel_case(name): _field(getattr(value, name), hint) for name, hint in fields.items()}
    if isinstance(value, Mapping):
        return {str(document(key)): document(item) for key, item in value.items()}
    if isinstance(value, Collection) and not isinstance(value, str | bytes):
        return [document(item) for item in (sorted(value) if isinstance(value, set | frozenset) else value)]
    return _scalar(value)


@cache
def fields_of(kind: type) -> Mapping[str, Any]:
    """Return the type hints of the printed fields. Empty unless ``kind`` is a dataclass, Struct or named tuple."""
    if dataclasses.is_dataclass(kind):
        names = [field.name for field in dataclasses.fields(kind) if field.repr]
    else:
        names = [*getattr(kind, "__struct_fields__", ()), *getattr(kind, "_fields", ())]
    hints = get_type_hints(kind, include_extras=True) if names else {}
    return {name: hints[name] for name in names}


def camel_case(name: str) -> str:
    return re.sub(r"_+([a-z0-9]?)", lambda hit: hit[1].upper(), name)


def _field(value: Any, hint: Any) -> Any:
    if hint == UnixTime or (UnixTime in get_args(hint) and type(None) in get_args(hint)):
        return _scalar(datetime.fromtimestamp(value, UTC)) if value else None
    return document(value)


def _scalar(value: object) -> object:
    match value:
        case Enum():
            return value.value
        case datetime():
            return value.astimezone(UTC).isoformat().replace("+00:00", "Z")
        case timedelta():
            return value.total_seconds()
        case PurePath():
            return str(value)
        case float() if not math.isfinite(value):
            return None
        case None | str() | int() | float():
            return value
    raise TypeError(f"a result cannot contain {type(value).__name__}")
