"""Patroni's state of an earlier cluster with this name is removed, or members would wait for its leader forever."""

from __future__ import annotations

from typing import Any

import pytest

from tests.pgherd.plan.claims import claim
from tests.pgherd.plan.worlds import LEADER, TERMINATING, effects, lines, plan

RESOURCE = {"creationTimestamp": "2026-03-02T11:00:00Z"}
CLAIM = claim("pgdata-acid-demo-0", "5Gi")
LEAVING = {**CLAIM, "metadata": {**CLAIM["metadata"], "deletionTimestamp": "2026-03-02T11:00:01Z"}}
NEW: dict[str, Any] = {"spec": {"numberOfInstances": 2}, "without": "everything", "metadata": RESOURCE}
GOES_FIRST = "wait (deleting the remains of an earlier cluster with this name)"


def state(
    kind: str = "ConfigMap", made: str = "2026-03-01T11:00:00Z", initialize: str = "7311"
) -> list[dict[str, Any]]:
    def one(part: str, **annotations: str) -> dict[str, Any]:
        metadata = {"name": f"acid-demo-{part}", "creationTimestamp": made, "annotations": annotations}
        return {"apiVersion": "v1", "kind": kind, "metadata": {**metadata, "labels": {"cluster-name": "acid-demo"}}}

    return [one("config", initialize=initialize, config="{}"), one("leader", leader="acid-demo-1")]


@pytest.mark.parametrize("kind", ["ConfigMap", "Endpoints"])
def test_stale_state_is_removed_before_the_members_start(kind: str) -> None:
    assert lines(plan([], extra=state(kind), **NEW), "pods") == [
        f"delete {kind}/acid-demo-config, {kind}/acid-demo-leader (they belong to an earlier cluster whose "
        "data is gone; members would wait for its leader)",
        GOES_FIRST,
    ]


@pytest.mark.parametrize(("members", "claims"), [([TERMINATING], []), ([], [LEAVING])])
def test_not_before_the_last_pod_and_claim_are_gone(members: Any, claims: Any) -> None:
    """A running Patroni would write it again, and a remaining volume would be reused."""
    assert lines(plan(members, extra=[*state(), *claims], **NEW), "pods") == [GOES_FIRST]


@pytest.mark.parametrize(
    ("members", "around"),
    [
        ([], {"extra": state(made="2026-03-02T11:00:00Z")}),
        ([], {"extra": state(initialize="")}),
        ([], {"extra": [*state(), CLAIM]}),
        ([LEADER], {"extra": state()}),
        ([TERMINATING], {"extra": [*state(), CLAIM]}),
        ([], {"extra": state(), "without": (), "was": {"numberOfInstances": 0}}),
    ],
    ids=[
        "not older",
        "not initialized",
        "claims are there",
        "a pod lives",
        "a pod ends, its claim stays",
        "StatefulSet",
    ],
)
def test_state_with_data_or_members_stays(members: Any, around: dict[str, Any]) -> None:
    made = plan(members, **{**NEW, **around})
    assert [line for line in effects(made) if "ConfigMap" in line] == []
    assert "StatefulSet/acid-demo" in " ".join(effects(made, "pods"))
