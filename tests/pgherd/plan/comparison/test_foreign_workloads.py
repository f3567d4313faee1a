"""A workload that has a child's name and labels, but runs another program, is not merged with ours."""

from __future__ import annotations

import pytest

from tests.pgherd.plan.poolers.worlds import POOLED
from tests.pgherd.plan.worlds import LEADER, effects, lines, plan

PODS = {"template": {"spec": {"containers": [{"name": "other", "image": "other:1"}]}}}


@pytest.mark.parametrize(
    ("kind", "name", "spec"),
    [
        ("CronJob", "logical-backup-acid-demo", {"jobTemplate": {"spec": PODS}}),
        ("StatefulSet", "acid-demo", PODS),
    ],
)
def test_it_is_refused(kind: str, name: str, spec: dict[str, object]) -> None:
    other = {"kind": kind, "metadata": {"name": name}, "spec": spec}
    planned = plan([LEADER], spec={**POOLED, "enableLogicalBackup": True}, extra=[other])
    assert f"{kind}/{name}" not in str(effects(planned))
    assert f"{kind}/{name}: already exists with other containers (other); delete it" in str(lines(planned))


def test_a_pooler_is_replaced() -> None:
    other = {"kind": "Deployment", "metadata": {"name": "acid-demo-pooler"}, "spec": PODS}
    steps = [step.describe() for step in plan([LEADER], spec=POOLED, extra=[other]).effects]
    assert [step for step in steps if "Deployment/" in step] == ["delete Deployment/acid-demo-pooler"]
