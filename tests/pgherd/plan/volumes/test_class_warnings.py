"""A changed storage class is named, although it affects no running member."""

from __future__ import annotations

import pytest

from pgherd.plan.volumes.class_warnings import storage_class_warnings
from tests.pgherd.plan.claims import claim
from tests.pgherd.plan.worlds import LEADER, make_cluster


@pytest.mark.parametrize(
    ("desired", "volume", "warns"),
    [("fsat", "pv", True), ("fast", "pv", False), ("", "pv", False), ("fsat", "", False)],
)
def test_a_bound_claim_of_another_class_is_a_warning(desired: str, volume: str, warns: bool) -> None:
    existing = claim("pgdata-acid-demo-0", "5Gi")
    existing["spec"] |= {"storageClassName": "fast", "volumeName": volume}
    cluster = make_cluster([LEADER], spec={"volume": {"size": "5Gi", "storageClass": desired}}, extra=[existing])
    problems = [warning.fault.problem for warning in storage_class_warnings(cluster.observed)]
    assert problems == ["only new volumes get the class fsat, and existing ones have fast"] * warns
