"""Dashboard tables built by Grafana's own library: one row for each cluster, even if a query has no result."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import pytest

from tests.support.host.fetched import from_npm

pytestmark = pytest.mark.long

ROOT = Path(__file__).resolve().parents[3]
FLEET = json.loads((ROOT / "charts/pgherd/monitoring/dashboards/pgherd-fleet.json").read_text())
GRAFANA = "@grafana/data@11.6.0"
NOW = 1_766_400_000_000


def table(title: str, answers: Mapping[str, Mapping[str, list[Any]]]) -> Any:
    """``answers``: query → label → its values; numbers are made up."""
    (panel,) = (one for one in FLEET["panels"] if (one["title"], one["type"]) == (title, "table"))
    assert {target["refId"] for target in panel["targets"]} == set(answers)
    frames = []
    for number, (query, labels) in enumerate(answers.items()):
        count = len(next(iter(labels.values())))
        values = {"Time": [NOW] * count, **labels, f"Value #{query}": [number] * count}
        frames.append({"refId": query, "fields": values})
    command = ["node", str(Path(__file__).with_name("table.cjs")), str(from_npm(GRAFANA))]
    done = subprocess.run(
        command, input=json.dumps({"panel": panel, "frames": frames}), capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)


def test_each_cluster_has_one_row() -> None:
    both = {"namespace": ["default", "shop"], "postgresql": ["acid-a", "acid-b"]}
    answers = dict.fromkeys("ABCDEFGHI", both) | {"B": {**both, "status": ["Running", "Creating"]}}
    answers["E"] = {"namespace": ["default"], "postgresql": ["acid-a"]}  # a single member has no lag
    made = table("Clusters", answers)
    assert made["tables"] == 1
    assert made["columns"][:4] == ["Namespace", "Cluster", "Status", "Writable"]
    assert "Lag" in made["columns"]
    assert not [column for column in made["columns"] if column.startswith(("Value", "Time"))]
    assert [row[:3] for row in made["rows"]] == [["default", "acid-a", "Running"], ["shop", "acid-b", "Creating"]]
    assert made["rows"][1][made["columns"].index("Lag")] is None
    assert made["fields"] == {"namespace": "default", "postgresql": "acid-a"}, "links lead by these names"


def test_an_alert_names_its_subject() -> None:
    labels = {"severity": ["critical"], "alertname": ["PostgresTakesNoWrites"], "namespace": ["shop"]}
    made = table("Firing alerts", {"A": {**labels, "postgresql": ["acid-b"]}})
    assert made["columns"] == ["Severity", "Alert", "Namespace", "Cluster"]
    assert made["rows"] == [["critical", "PostgresTakesNoWrites", "shop", "acid-b"]]


def test_an_alert_without_a_cluster_leaves_that_cell_empty() -> None:
    """An empty cell must not show the text for an empty table."""
    labels = {"severity": ["critical"], "alertname": ["PgherdDoesNotWork"], "namespace": ["herd"]}
    made = table("Firing alerts", {"A": {**labels, "postgresql": [""]}})
    assert made["texts"] == [["critical", "PgherdDoesNotWork", "herd", ""]]
