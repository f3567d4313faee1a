"""Finds the values of the Zalando chart in a file: at its top, in a GitOps resource, or below a subchart's key.

Invariant: the chart's defaults are the result only if the file says that there are no values.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import PurePosixPath
from typing import Any

from pgherd.cli.helm_values.values import SECTIONS
from pgherd.client.manifests.files import read_text
from pgherd.client.manifests.line_numbers import documents
from pgherd.client.objects import at_path
from pgherd.errors import PgherdError

Values = dict[str, Any]

CHART = "postgres-operator"
GET_VALUES = "helm get values RELEASE -o yaml"
_HEADING = re.compile(r"^(USER-SUPPLIED|COMPUTED) VALUES:[ \t\r]*$", re.MULTILINE)
"""The first line of ``helm get values`` without ``-o yaml``."""
_NO_VALUES = re.compile(r"^(null|~)\s*$", re.MULTILINE)


@dataclass(frozen=True)
class _ReleaseKind:
    """Paths in a resource of Flux or Argo CD. ``more_values`` add values that are not at ``values``."""

    values: str
    more_values: tuple[str, ...]
    charts: tuple[str, ...]
    version: str
    as_text: str = ""
    """The place of values that are YAML in a string. They count only if ``values`` is unset."""


_RELEASES = {
    "HelmRelease": _ReleaseKind(
        ".spec.values",
        (".spec.valuesFrom", ".spec.chart.spec.valuesFiles"),
        (".spec.chart.spec.chart", ".spec.chartRef.name"),
        ".spec.chart.spec.version",
    ),
    "Application": _ReleaseKind(
        ".spec.source.helm.valuesObject",
        (".spec.sources", *(f".spec.source.helm.{key}" for key in ("valueFiles", "parameters"))),
        (".spec.source.chart", ".spec.source.path"),
        ".spec.source.targetRevision",
        ".spec.source.helm.values",
    ),
}


@dataclass(frozen=True)
class ValuesFile:
    """``versions`` maps the fields that may name the chart's version to their text, the most reliable one first."""

    values: Values
    notes: list[str]
    versions: Mapping[str, str] = field(default_factory=dict)


def read_values(file: str, names: Collection[str]) -> ValuesFile:
    """Read the values. ``names`` are the chart's top-level keys.

    Raises PgherdError if the file has no such values, only some of them, or several sets.
    """
    source = "standard input" if file == "-" else file
    text = _HEADING.sub("", read_text(file))
    found = documents(text, source)
    contents = [document.content for document in found if document.content is not None]
    notes = [str(fault) for document in found for fault in (*document.repeated, *document.misread)]
    only_defaults = [f"{source} sets no values, so the result has the defaults of the Zalando chart"]
    if contents == [{}] or (not contents and _NO_VALUES.search(text)):
        return ValuesFile({}, only_defaults)
    try:
        if not contents:
            raise PgherdError(f"is empty. To fix: use the output of {GET_VALUES}, or {{}} for the chart's defaults")
        release = _release(contents)
        written, place = _of_release(release) if release else (_of_plain_file(contents), "")
        if _installs_the_chart(release) and not written:
            return ValuesFile({}, only_defaults, _versions(release, {}))
        values, path = _below_a_key(written, place, names)
    except PgherdError as error:
        raise PgherdError(f"{source}: {error}") from None
    notes += [f"converted the values below {path}; put the result in their place"] if path else []
    # The version of an umbrella chart says nothing about its subchart.
    return ValuesFile(values, notes, _versions(release if path == place else {}, values))


def _release(contents: list[Any]) -> Values:
    """The resource that installs the operator, or an empty mapping. It may share its file with other objects."""
    releases = [one for one in contents if isinstance(one, dict) and str(one.get("kind")) in _RELEASES]
    chosen = [one for one in releases if _installs_the_chart(one)] or releases
    if len(chosen) > 1:
        listed = ", ".join(str(at_path(one, ".metadata.name")) for one in chosen)
        raise PgherdError(f"has several releases: {listed}. To fix: pass a file with only that of the chart {CHART}")
    return chosen[0] if chosen else {}


def _installs_the_chart(release: Values) -> bool:
    paths = _RELEASES[release["kind"]].charts if release else ()
    return any(PurePosixPath(str(at_path(release, path))).name == CHART for path in paths)


def _of_release(release: Values) -> tuple[Any, str]:
    """Return the Helm values in a resource of Flux or Argo CD, and their path."""
    kind = _RELEASES[release["kind"]]
    if more := [other[1:] for other in kind.more_values if at_path(release, other)]:
        raise PgherdError(f"{more[0]} adds values that cannot be read here. To fix: pass all values in one file")
    values = at_path(release, kind.values)
    if not values and kind.as_text and (text := at_path(release, kind.as_text)):
        return _of_plain_file([one.content for one in documents(str(text), kind.as_text[1:])] or [{}]), kind.as_text[1:]
    return values, kind.values[1:]


def _of_plain_file(contents: list[Any]) -> Values:
    if len(contents) > 1 or not isinstance(contents[0], dict):
        raise PgherdError(f"not a Helm values file. To fix: use the output of {GET_VALUES}")
    if contents[0].get("kind") in ("OperatorConfiguration", "ConfigMap") or "configuration" in contents[0]:
        raise PgherdError(f"is a configuration, not values of the Zalando chart. To fix: use {GET_VALUES}")
    return contents[0]


def _versions(release: Values, values: Values) -> dict[str, str]:
    """Return the fields that name a version.

    The chart decides the defaults, so its version comes before the tag of the operator's image.
    """
    paths = [_RELEASES[release["kind"]].version] if _installs_the_chart(release) else []
    named = {path[1:]: at_path(release, path) for path in paths} | {"image.tag": at_path(values, ".image.tag")}
    return {path: text for path, text in named.items() if isinstance(text, str)}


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
