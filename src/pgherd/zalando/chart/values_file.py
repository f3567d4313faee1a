"""Finds the values of the Zalando chart in a file: at its top, in a GitOps resource, or below a subchart's key.

Invariant: the chart's defaults are the result only if the file says that there are no values.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping
from typing import Any

from pgherd.client.manifests.files import read_text
from pgherd.client.manifests.line_numbers import documents
from pgherd.client.objects import at_path
from pgherd.errors import PgherdError
from pgherd.zalando.chart.values import SECTIONS

Values = dict[str, Any]

CHART = "postgres-operator"
GET_VALUES = "helm get values RELEASE -o yaml"
_HEADING = re.compile(r"^(USER-SUPPLIED|COMPUTED) VALUES:[ \t\r]*$", re.MULTILINE)
"""The first line of ``helm get values`` without ``-o yaml``."""
_NO_VALUES = re.compile(r"^(null|~)\s*$", re.MULTILINE)
_RELEASES = {
    "HelmRelease": (".spec.values", (".spec.valuesFrom", ".spec.chart.spec.valuesFiles")),
    "Application": (
        ".spec.source.helm.valuesObject",
        (".spec.sources", *(f".spec.source.helm.{key}" for key in ("values", "valueFiles", "parameters"))),
    ),
}
"""Kinds of Flux and Argo CD: where their values are, and the fields that add others."""


def read_values(file: str, names: Collection[str]) -> tuple[Values, list[str]]:
    """Return the values, and notes about them. ``names`` are the chart's top-level keys.

    Raises PgherdError if the file has no such values, only some of them, or several sets.
    """
    source = "standard input" if file == "-" else file
    text = _HEADING.sub("", read_text(file))
    found = documents(text, source)
    contents = [document.content for document in found if document.content is not None]
    notes = [str(fault) for document in found for fault in (*document.repeated, *document.misread)]
    if contents == [{}] or (not contents and _NO_VALUES.search(text)):
        return {}, [f"{source} sets no values, so the result has the defaults of the Zalando chart"]
    try:
        if not contents:
            raise PgherdError(f"is empty. To fix: use the output of {GET_VALUES}, or {{}} for the chart's defaults")
        values, place = _below_a_key(*_of_documents(contents), names)
    except PgherdError as error:
        raise PgherdError(f"{source}: {error}") from None
    return values, notes + ([f"converted the values below {place}; put the result in their place"] if place else [])


def _of_documents(contents: list[Any]) -> tuple[Any, str]:
    """The values and their path. A release may share its file with other objects."""
    releases = [one for one in contents if isinstance(one, dict) and str(one.get("kind")) in _RELEASES]
    if len(releases) == 1:
        path, others = _RELEASES[releases[0]["kind"]]
        if more := [other[1:] for other in others if at_path(releases[0], other)]:
            raise PgherdError(f"{more[0]} adds values that cannot be read here. To fix: pass all values in one file")
        return at_path(releases[0], path), path[1:]
    if len(contents) > 1 or not isinstance(contents[0], dict):
        raise PgherdError(f"not a Helm values file. To fix: use the output of {GET_VALUES}")
    if contents[0].get("kind") in ("OperatorConfiguration", "ConfigMap") or "configuration" in contents[0]:
        raise PgherdError(f"is a configuration, not values of the Zalando chart. To fix: use {GET_VALUES}")
    return contents[0], ""


def _below_a_key(values: Any, place: str, names: Collection[str]) -> tuple[Values, str]:
    """An umbrella chart may have its own ``image`` or ``resources``, so the groups of options decide."""
    values = values if isinstance(values, dict) else {}
    nested = dict(_subcharts(values, place, names))
    if len(nested) > 1 or (nested and SECTIONS.keys() & values.keys()):
        raise PgherdError(f"has several sets of values, as below {', '.join(nested)}. To fix: pass a file with one")
    for path, below in nested.items():
        return below, path
    if not any(key in names for key in values):
        keys = f", only {', '.join(map(str, list(values)[:5]))}" if values else ""
        raise PgherdError(f"has no value of the Zalando chart{keys}. To fix: use the output of {GET_VALUES}")
    return values, place


def _subcharts(values: Mapping[Any, Any], place: str, names: Collection[str]) -> Iterator[tuple[str, Values]]:
    for key, below in values.items():
        if key not in names and isinstance(below, dict):
            path = f"{place}.{key}" if place else str(key)
            if SECTIONS.keys() & below.keys() or (key == CHART and any(name in names for name in below)):
                yield path, below
            else:
                yield from _subcharts(below, path, names)
