"""Programs get the same facts from the details of a condition as from the message of an earlier version."""

from __future__ import annotations

from typing import Any

import pytest

from pgherd.conditions.details import DETAILS, Details, details_of
from pgherd.plan.status.derive import derive_status, same
from tests.pgherd.plan.statuses import NOW, account, conditions
from tests.pgherd.plan.worlds import CRASHING, LEADER, REPLICA, One


def pruned(status: dict[str, Any]) -> dict[str, Any]:
    """Return the status as a CRD of an earlier version stores it."""
    kept = [{key: value for key, value in one.items() if key != DETAILS} for one in status["conditions"]]
    return {**status, "conditions": kept}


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
    assert details_of(reworded, kind) == details_of(pruned(status)["conditions"], kind) == expected


def test_a_released_definition_causes_no_write_in_each_pass() -> None:
    status = derive_status(account([LEADER, CRASHING]), NOW)
    assert same(pruned(status), status)
    assert not same(pruned(derive_status(account([LEADER, REPLICA]), NOW)), status)


def test_ready_claims_no_writes_in_read_only_mode() -> None:
    dynamic = {"postgresql": {"parameters": {"default_transaction_read_only": True}}}
    assert "True PrimaryUp: acid-demo-0 is the primary, in read-only" in conditions(LEADER, dynamic=dynamic)["Ready"]
