"""Checks of strings in a manifest: unrendered Helm expressions, labels, annotations and time zones."""

from __future__ import annotations

import difflib
import re
import zoneinfo
from collections.abc import Iterator, Mapping
from typing import Any

from pgherd.api.labels import LONGEST, VALUE_FIX, is_label_key, is_label_value
from pgherd.api.manifest.postgresql import Postgresql
from pgherd.client.manifests.line_numbers import TEMPLATE, TEMPLATE_FIX
from pgherd.errors import Fault
from pgherd.fields.paths import path_of, shown

_HELM = re.compile(r"\{\{[^}]*?(?:\.(?:Release|Values|Chart|Capabilities|Files|Template)\b|\b(?:include|tpl)\s)")
"""Other programs use braces, too: Vault's agent reads ``{{ .Data.password }}`` from an annotation."""
KEY_FIX = (
    f"use letters, digits, -, _ and ., at most {LONGEST}, with a letter or a digit at both ends; "
    "a domain and a slash may precede it"
)


def helm_expression(obj: Mapping[str, Any]) -> Fault | None:
    """The first expression that Helm would have replaced, in a value or a key."""
    for parts, text in _texts(obj, ()):
        if _HELM.search(text):
            return Fault(path_of(parts), TEMPLATE, TEMPLATE_FIX, shown(text, parts))
    return None


def metadata_faults(obj: Mapping[str, Any]) -> Iterator[Fault]:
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


PARAMETERS = frozenset({"timezone", "log_timezone"})
_PLACE = re.compile(r"[A-Za-z_]+(/[A-Za-z0-9_+-]+)+")
"""Other notations, such as ``UTC+3``, are left to PostgreSQL."""


def time_zone_warnings(postgresql: Postgresql) -> Iterator[Fault]:
    """Warn about time zones that this machine does not know. They are not errors: the image may know newer names."""
    known: dict[str, str] = {}
    for name, value in (postgresql.spec.postgresql.parameters or {}).items():
        if name.lower() not in PARAMETERS or not _PLACE.fullmatch(value):
            continue
        known = known or {zone.lower(): zone for zone in zoneinfo.available_timezones()}
        if known and value.lower() not in known:
            near = difflib.get_close_matches(value.lower(), known, n=1, cutoff=0.8)
            fix = f"did you mean {known[near[0]]}?" if near else "look at the view pg_timezone_names"
            problem = "is probably not a time zone, and PostgreSQL would not start"
            yield Fault(f"spec.postgresql.parameters.{name}", problem, fix, shown(value))
