"""Programs get their facts from the details of a condition, not from its message."""

from __future__ import annotations

import pytest

from pgherd.conditions.details import Details, details_of
from pgherd.plan.status.derive import derive_status
from tests.pgherd.plan.statuses import NOW, account, conditions
from tests.pgherd.plan.worlds import CRASHING, LEADER, REPLICA, One


@pytest.mark.parametrize(
    ("members", "kind", "expected"),
    [
        ([LEADER, REPLICA], "Degraded", Details()),
        ([LEADER, CRASHING], "Degraded", Details(stuck=True)),
        ([CRASHING], "Ready", Details(stuck=True)),
        ([REPLICA], "Ready", Details(without_cause=True)),
    ],
)
def test_details_do_not_depend_on_the_wording(members: list[One], kind: str, expected: Details) -> None:
    status = derive_status(account(members, previous="Creating"), NOW)
    reworded = [{**one, "message": "Kubernetes refuses"} for one in status["conditions"]]
    assert details_of(reworded, kind) == expected


def test_ready_claims_no_writes_in_read_only_mode() -> None:
    dynamic = {"postgresql": {"parameters": {"default_transaction_read_only": True}}}
    assert "True PrimaryUp: acid-demo-0 is the primary, in read-only" in conditions(LEADER, dynamic=dynamic)["Ready"]
