"""A claim that never got a volume follows a corrected manifest."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import msgspec
import pytest

from pgherd.plan.planner import plan_cluster
from pgjobs.keys import NO_DATA
from tests.pgherd.plan.claims import claim
from tests.pgherd.plan.worlds import KEY, LEADER, STARTING, One, effects, make_cluster

BEFORE, CORRECTED = "2026-03-02T11:00:00Z", "2026-03-02T11:30:00Z"
REPLACED = ["delete PersistentVolumeClaim/pgdata-acid-demo-0", "recreate Pod/acid-demo-0"]


def steps(*others: One, is_new: bool = False, created: str = BEFORE, **spec: Any) -> list[str]:
    pending = claim("pgdata-acid-demo-0", "5Gi")
    pending["metadata"]["creationTimestamp"] = created
    pending["spec"] |= {"storageClassName": "absent", **spec}
    cluster = make_cluster([STARTING, *others], extra=[pending])
    live = cluster.observed.statefulset
    assert live is not None
    annotations = {**live.metadata.annotations, **({NO_DATA: "true"} if is_new else {})}
    metadata = msgspec.structs.replace(live.metadata, creation_timestamp=CORRECTED, annotations=annotations)
    children = {
        **cluster.observed.children,
        "StatefulSet": {KEY.name: msgspec.structs.replace(live, metadata=metadata)},
    }
    corrected = replace(cluster, observed=replace(cluster.observed, children=children))
    return effects(plan_cluster(corrected), "unbound claims")


def test_it_is_replaced_in_a_new_cluster_and_next_to_a_leader() -> None:
    assert steps(is_new=True) == steps(LEADER) == REPLACED


@pytest.mark.parametrize(
    ("created", "spec", "is_empty"),
    [
        (CORRECTED, {}, True),
        (CORRECTED, {"volumeName": "pv"}, False),
        (CORRECTED, {"dataSource": {"kind": "VolumeSnapshot", "name": "nightly"}}, False),
        ("2026-03-02T10:00:00Z", {}, False),
    ],
)
def test_the_next_statefulset_knows_that_there_is_no_data(created: str, spec: dict[str, Any], is_empty: bool) -> None:
    pending = claim("pgdata-acid-demo-0", "5Gi")
    pending["metadata"]["creationTimestamp"] = created
    pending["spec"] |= spec
    cluster = make_cluster([STARTING], extra=[pending], metadata={"creationTimestamp": BEFORE})
    orphaned = replace(cluster.observed, children={**cluster.observed.children, "StatefulSet": {}})
    assert (NO_DATA in replace(cluster, observed=orphaned).statefulset["metadata"].get("annotations", {})) is is_empty


def test_it_stays_if_it_may_be_waiting_for_the_only_copy() -> None:
    assert steps() == []


@pytest.mark.parametrize(
    "fact", [{"created": CORRECTED}, {"volumeName": "pv-0"}, {"dataSource": {"kind": "VolumeSnapshot", "name": "a"}}]
)
def test_it_stays_if_it_is_current_or_has_data(fact: dict[str, Any]) -> None:
    assert steps(is_new=True, **fact) == []
