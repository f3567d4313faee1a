"""Parts of Grafana dashboards, as the JSON that Grafana reads.

A dashboard is a list of rows of panels. Each panel has a width out of 24 and each row has a height, so coordinates
are computed. All data comes from the Prometheus data source selected at the top of the page.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

Json = dict[str, Any]
SOURCE = {"type": "prometheus", "uid": "${datasource}"}
GOOD, WARNING, BAD = "green", "orange", "red"
NEUTRAL = "text"
"""The page's normal text colour."""
DAY = 86400
LETTERS = "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
LABELS = {
    "severity": "Severity",
    "alertname": "Alert",
    "namespace": "Namespace",
    "postgresql": "Cluster",
    "status": "Status",
    "member": "Member",
    "persistentvolumeclaim": "Volume",
}
"""Headings of label columns, in display order. Value columns follow them."""
NO_AND_YES = {"0": ("no", BAD), "1": ("yes", GOOD)}


def steps(*levels: tuple[float, str], below: str = GOOD) -> Json:
    """Build colour thresholds: ``steps((1, BAD))`` is green below 1 and red from 1."""
    found = [{"color": below, "value": None}, *({"color": color, "value": level} for level, color in levels)]
    return {"mode": "absolute", "steps": found}


FREE_SPACE = steps((0.05, WARNING), (0.25, GOOD), below=BAD)
"""Thresholds for the free fraction of a volume."""


def words(values: Mapping[str, tuple[str, str]]) -> list[Json]:
    """Map numbers to texts and colors."""
    options = {
        value: {"text": text, "color": color, "index": n} for n, (value, (text, color)) in enumerate(values.items())
    }
    return [{"type": "value", "options": options}]


def stat(title: str, expr: str, width: int = 4, *, about: str = "", **field: Any) -> Json:
    """Show one current value. ``field`` takes ``unit``, ``decimals``, ``thresholds``, ``mappings``, ``noValue``.

    Without thresholds Grafana would paint everything from 80 on red.
    """
    options = {
        "reduceOptions": {"calcs": ["lastNotNull"], "fields": "", "values": False},
        "colorMode": "value",
        "graphMode": "none",
        "textMode": "value",
    }
    targets = _targets([(expr, "")], instant=True)
    fields = _fields({"thresholds": steps(below=NEUTRAL), **field})
    return _panel("stat", title, width, about, targets) | {"options": options, "fieldConfig": fields}


def graph(title: str, lines: Sequence[tuple[str, str]], width: int = 12, *, about: str = "", **field: Any) -> Json:
    """Return a time series panel from (expression, legend) pairs. ``colors`` maps legends to colors."""
    custom: Json = {"lineWidth": 1, "fillOpacity": 10, "showPoints": "never", "spanNulls": False}
    if field.pop("stacked", False):
        custom |= {"stacking": {"mode": "normal", "group": "A"}, "fillOpacity": 40}
    options = {
        "legend": {"displayMode": "list", "placement": "bottom", "showLegend": True, "calcs": []},
        "tooltip": {"mode": "multi", "sort": "desc"},
    }
    colors = field.pop("colors", {})
    fields = _fields({"min": 0, **field, "custom": custom})
    fields["overrides"] = [
        style(name, {"color": {"mode": "fixed", "fixedColor": color}}) for name, color in colors.items()
    ]
    return _panel("timeseries", title, width, about, _targets(lines)) | {"options": options, "fieldConfig": fields}


def states(
    title: str, lines: Sequence[tuple[str, str]], values: Mapping[str, tuple[str, str]], width: int = 24
) -> Json:
    """Show a state timeline with one coloured band per expression."""
    options = {
        "mergeValues": True,
        "showValue": "never",
        "rowHeight": 0.8,
        "alignValue": "left",
        "legend": {"displayMode": "list", "placement": "bottom", "showLegend": False},
        "tooltip": {"mode": "single", "sort": "none"},
    }
    fields = _fields({"mappings": words(values), "custom": {"fillOpacity": 70, "lineWidth": 0}})
    return _panel("state-timeline", title, width, "", _targets(lines)) | {"options": options, "fieldConfig": fields}


def table(title: str, columns: Mapping[str, tuple[str, Json]], sort: str, *, about: str = "", width: int = 24) -> Json:
    """Return a table with a row for each set of labels.

    ``columns`` maps a name to (expression, format). A name that starts with ``_`` is hidden. ``sort`` names a column to
    sort in ascending order, or with a leading minus in descending order.
    """
    targets = _targets([(expr, "") for expr, _ in columns.values()], instant=True)
    for target in targets:
        target["format"] = "table"
    names = {f"Value #{letter}": name for letter, name in zip(LETTERS, columns, strict=False)}
    if len(columns) == 1:
        names = dict.fromkeys(("Value", "Value #A"), *columns)  # Grafana gives a letter to the first of several
    hidden = {"Time": True} | {value: True for value, name in names.items() if name.startswith("_")}
    order = {name: place for place, name in enumerate([*LABELS, *names])}
    shown = {value: name for value, name in names.items() if value not in hidden} | LABELS
    overrides = [
        style(name, {"custom.width": _width(name), "custom.filterable": False, **more})
        for name, (_, more) in columns.items()
        if not name.startswith("_")
    ]
    return _panel("table", title, width, about, targets) | {
        "options": {"showHeader": True, "sortBy": [{"displayName": sort.lstrip("-"), "desc": sort.startswith("-")}]},
        "fieldConfig": {"defaults": {"custom": {"align": "auto", "filterable": True}}, "overrides": overrides},
        "transformations": [
            {"id": "merge", "options": {}},
            {"id": "organize", "options": {"excludeByName": hidden, "renameByName": shown, "indexByName": order}},
        ],
    }


def _width(heading: str) -> int:
    """Return a numeric column's width in pixels. Grafana's default of 150 leaves too little for names."""
    return max(80, 30 + 8 * len(heading))


def link(column: str, title: str, url: str) -> Json:
    """Return an override that turns a column's cells into links."""
    return style(column, {"links": [{"title": title, "url": url, "targetBlank": False}]})


def dashboard(name: str, title: str, lines: Sequence[tuple[int, Sequence[Json]]], **more: Any) -> Json:
    """``lines``: (height, panels), from the top. ``more``: ``variables``, ``annotations``, ``links``."""
    panels: list[Json] = []
    top = 0
    for height, line in lines:
        left = 0
        for panel in line:
            width = panel.pop("width")
            panels.append({"id": len(panels) + 1, **panel, "gridPos": {"x": left, "y": top, "w": width, "h": height}})
            left += width
        assert left <= 24, f"{title}: a line of {left}"
        top += height
    source = {"name": "datasource", "label": "Prometheus", "type": "datasource", "query": "prometheus", "hide": 0}
    return {
        "uid": name,
        "title": title,
        "tags": ["pgherd"],
        "schemaVersion": 39,
        "editable": True,
        "graphTooltip": 1,
        "refresh": "1m",
        "time": {"from": "now-24h", "to": "now"},
        "timezone": "browser",
        "templating": {"list": [source, *more.get("variables", ())]},
        "annotations": {"list": list(more.get("annotations", ()))},
        "links": [{"title": "pgherd", "type": "dashboards", "tags": ["pgherd"], "asDropdown": False, "keepTime": True}],
        "panels": panels,
    }


def variable(name: str, label: str, query: str) -> Json:
    """Return a drop-down list of the values of a label."""
    return {
        "name": name,
        "label": label,
        "type": "query",
        "datasource": SOURCE,
        "query": {"query": query, "refId": name},
        "refresh": 2,
        "sort": 1,
        "hide": 0,
    }


def mark(name: str, expr: str, text: str, color: str) -> Json:
    """A vertical line through all graphs wherever the expression has a value."""
    return {
        "name": name,
        "datasource": SOURCE,
        "enable": True,
        "expr": expr,
        "step": "60s",
        "titleFormat": name,
        "textFormat": text,
        "iconColor": color,
    }


def _panel(kind: str, title: str, width: int, about: str, targets: list[Json]) -> Json:
    said = {"description": about} if about else {}
    return {"type": kind, "title": title, **said, "width": width, "datasource": SOURCE, "targets": targets}


def _targets(lines: Sequence[tuple[str, str]], *, instant: bool = False) -> list[Json]:
    return [
        {
            "refId": letter,
            "datasource": SOURCE,
            "expr": expr,
            "legendFormat": legend,
            "instant": instant,
            "range": not instant,
        }
        for letter, (expr, legend) in zip(LETTERS, lines, strict=False)
    ]


def _fields(defaults: Json) -> Json:
    return {"defaults": defaults, "overrides": []}


def style(name: str, values: Json) -> Json:
    """Return an override that styles the named column or series."""
    return {
        "matcher": {"id": "byName", "options": name},
        "properties": [{"id": key, "value": value} for key, value in values.items()],
    }
