"""The dashboards: Grafana's own types know every key, and Prometheus can read every expression."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml
from grafana_foundation_sdk.cog.encoder import JSONEncoder
from grafana_foundation_sdk.cog.plugins import register_default_plugins
from grafana_foundation_sdk.models.dashboard import Dashboard

from tests.support.host.fetched import from_debian
from tests.system.monitoring.expressions import dashboards, expressions

OF_PROMETHEUS = {"step", "titleFormat", "textFormat"}
"""Annotation keys that the data source reads and Grafana's types do not declare."""


def test_grafana_knows_every_key() -> None:
    """The SDK's types drop unknown fields and keep the rest unchanged."""
    register_default_plugins()
    for page in dashboards():
        read = json.loads(JSONEncoder().encode(Dashboard.from_json(page)))
        lost = [place for place in _lost(page, read) if place.rsplit("/", 1)[1] not in OF_PROMETHEUS]
        assert lost == [], page["title"]


def _lost(given: Any, read: Any, place: str = "") -> Iterator[str]:
    if isinstance(given, dict) and isinstance(read, dict):
        for key, value in given.items():
            yield from _lost(value, read.get(key), f"{place}/{key}")
    elif isinstance(given, list) and isinstance(read, list) and len(given) == len(read):
        for number, (one, other) in enumerate(zip(given, read, strict=True)):
            yield from _lost(one, other, f"{place}/{number}")
    elif given != read:
        yield place


@pytest.mark.system
def test_prometheus_reads_every_expression(tmp_path: Path) -> None:
    rules = [{"record": f"expression:{number}", "expr": expr} for number, (expr, _) in enumerate(expressions())]
    file = tmp_path / "rules.yaml"
    file.write_text(yaml.safe_dump({"groups": [{"name": "all", "rules": rules}]}))
    command = [from_debian("prometheus", "promtool"), "check", "rules", "--lint=none", file]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


def test_no_number_is_red_only_because_it_is_large() -> None:
    """If a panel has no thresholds, Grafana shows all values from 80 in red."""
    numbers = [panel for page in dashboards() for panel in page["panels"] if panel["type"] == "stat"]
    assert [panel["title"] for panel in numbers if "thresholds" not in panel["fieldConfig"]["defaults"]] == []


def test_panels_fill_their_lines_and_cover_nothing() -> None:
    for page in dashboards():
        taken: set[tuple[int, int]] = set()
        for panel in page["panels"]:
            place = panel["gridPos"]
            cells = {
                (x, y)
                for x in range(place["x"], place["x"] + place["w"])
                for y in range(place["y"], place["y"] + place["h"])
            }
            assert not cells & taken, panel["title"]
            taken |= cells
        assert len(taken) == 24 * (max(y for _, y in taken) + 1), page["title"]
