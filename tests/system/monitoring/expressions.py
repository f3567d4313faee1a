"""Series and labels that the alerts and dashboards query."""

from __future__ import annotations

import functools
import json
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

import yaml

from tests.pgherd.api.scripts import ROOT

RULES = ROOT / "charts/pgherd/monitoring/alerts.yaml"
DASHBOARDS = sorted((ROOT / "charts/pgherd/monitoring/dashboards").glob("*.json"))

# A series name has an underscore and is neither recorded nor a function. `ALERTS` is the series of the alerts.
_SERIES = re.compile(r"(?<!:)\b([a-z]+_[a-z0-9_]+|ALERTS)\b(?!\s*\()(?:\{([^}]*)\})?")
_MATCHER = re.compile(r'(\w+)\s*(=~|=|!=|!~)\s*"([^"]*)"')
_GROUPED = re.compile(r"\b(?:by|on|ignoring|without) \(([\w, ]+)\)")
_NAMED = re.compile(r"(?:\$labels\.|\{\{)(\w+)")


@dataclass(frozen=True)
class Required:
    """The series and labels that expressions need.

    ``series`` maps name → label → compared values. ``labels`` holds those used for grouping or in legends.
    """

    series: dict[str, dict[str, set[str]]] = field(default_factory=dict)
    labels: set[str] = field(default_factory=set)

    def add(self, expression: str, legend: str = "") -> None:
        for name, matchers in _SERIES.findall(expression):
            labels = self.series.setdefault(name, {})
            for label, _, words in _MATCHER.findall(matchers):
                labels.setdefault(label, set()).update(word for word in words.split("|") if word.isalpha())
        self.labels.update(label.strip() for group in _GROUPED.findall(expression) for label in group.split(","))
        self.labels.update(_NAMED.findall(legend))


@functools.cache
def rules() -> list[dict[str, Any]]:
    return yaml.safe_load(RULES.read_text())["groups"][0]["rules"]


def alerts() -> Mapping[str, Any]:
    """The alerting rules by name."""
    return {rule["alert"]: rule for rule in rules() if "alert" in rule}


def dashboards() -> Iterator[dict[str, Any]]:
    return (json.loads(path.read_text()) for path in DASHBOARDS)


def expressions() -> Iterator[tuple[str, str]]:
    """Return all expressions with their accompanying texts."""
    for rule in rules():
        yield rule["expr"], rule.get("annotations", {}).get("summary", "")
    yield from dashboard_expressions()


def dashboard_expressions() -> Iterator[tuple[str, str]]:
    """Return the queries of all panels, annotations and variables, with their legends."""
    for page in dashboards():
        yield from ((target["expr"], target["legendFormat"]) for panel in page["panels"] for target in panel["targets"])
        yield from ((one["expr"], "") for one in page["annotations"]["list"])
        for one in page["templating"]["list"]:
            if one["type"] == "query":
                series, label = re.fullmatch(r"label_values\((.+), (\w+)\)", one["query"]["query"]).groups()  # type: ignore[union-attr]
                yield series, f"{{{{{label}}}}}"


def required() -> Required:
    found = Required()
    for expression, legend in expressions():
        found.add(expression, legend)
    return found
