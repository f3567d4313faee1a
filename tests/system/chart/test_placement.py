"""The chart keeps the operator's pods on different nodes, and off lost ones."""

from __future__ import annotations

from typing import Any

import pytest

from tests.system.chart.conftest import Helm


def operator_pod(helm: Helm, values: dict[str, Any]) -> dict[str, Any]:
    (template,) = (one["spec"]["template"] for one in helm.objects(values) if one["kind"] == "Deployment")
    return dict(template)


def test_the_operator_spreads_its_pods_unless_the_user_decides(helm: Helm) -> None:
    def selectors(values: dict[str, Any]) -> list[dict[str, str]]:
        variables = operator_pod(helm, values)["spec"]["containers"][0]["env"]
        texts = [one["value"] for one in variables if one["name"] == "PGHERD_SPREAD"]
        return [dict(label.split("=") for label in text.split(",")) for text in texts]

    assert selectors({}) == [operator_pod(helm, {})["metadata"]["labels"]]
    assert selectors({"topologySpreadConstraints": []}) == []


@pytest.mark.parametrize(
    ("own", "added"),
    [
        ({"key": "dedicated", "operator": "Exists"}, ["not-ready", "unreachable"]),
        ({"key": "node.kubernetes.io/unreachable", "operator": "Exists", "effect": "NoExecute"}, ["not-ready"]),
        ({"operator": "Exists"}, []),
    ],
)
def test_the_operator_leaves_a_lost_node_unless_the_user_tolerates_it(
    helm: Helm, own: dict[str, str], added: list[str]
) -> None:
    first, *others = operator_pod(helm, {"tolerations": [own]})["spec"]["tolerations"]
    assert first == own
    assert [(one["key"], one["tolerationSeconds"]) for one in others] == [
        (f"node.kubernetes.io/{key}", 10) for key in added
    ]
