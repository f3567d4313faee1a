"""The status warns of a claim that is marked for deletion, and reports data that is gone."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from pgherd.plan.status.derive import derive_status, same
from tests.pgherd.plan.claims import bound_claim
from tests.pgherd.plan.statuses import NOW, account, conditions, told
from tests.pgherd.plan.worlds import CRASHING, LEADER, REPLICA, One

WAITING = One(role="")


def status(members: list[One], *claims: dict[str, Any], **facts: Any) -> dict[str, Any]:
    return derive_status(account(members, extra=claims, **facts), NOW)


def new_claim() -> dict[str, Any]:
    claim = bound_claim(0)
    claim["spec"]["volumeName"] = "pv-new"
    return claim


def test_a_marked_claim_of_a_replica_is_reported() -> None:
    assert conditions(LEADER, REPLICA, extra=[bound_claim(0), bound_claim(1, marked=True)])["Degraded"] == (
        "True ClaimDeleted: PersistentVolumeClaim pgdata-acid-demo-1 is marked for deletion. Such a volume is lost "
        "when its pod ends, so do not delete or evict that pod. To fix: pgherd move acid-demo"
    )


def test_a_failed_step_does_not_hide_the_warning() -> None:
    degraded = conditions(LEADER, extra=[bound_claim(0, marked=True)], failures=["apply: refused"])["Degraded"]
    assert degraded.startswith("True StepFailed: PersistentVolumeClaim pgdata-acid-demo-0 is marked")
    assert degraded.endswith("; apply: refused")


def test_lost_data_is_reported_until_a_member_has_data_again() -> None:
    lost = status([WAITING], new_claim(), previous=status([LEADER], bound_claim(0)))
    assert told(lost)["Degraded"].startswith("True DataLost: the data is gone: ")
    assert "pv-0" in told(lost)["Degraded"]
    assert told(lost)["Ready"] == "False NoPrimary: no member accepts writes; the data is gone"
    assert same(status([WAITING], new_claim(), previous=lost), lost)
    assert "DataLost" not in told(status([WAITING], bound_claim(0, uid="bound again"), previous=lost))["Degraded"]
    assert status([LEADER], new_claim(), previous=lost)["dataVolumes"] == ["pv-new"]


def test_lost_data_of_a_hibernated_cluster_is_reported() -> None:
    lost = status([], previous=status([LEADER], bound_claim(0)), spec={"hibernated": True})
    assert told(lost)["Degraded"].startswith("True DataLost")


def test_data_is_not_lost_while_one_volume_remains() -> None:
    before = status([LEADER, REPLICA], bound_claim(0), bound_claim(1))
    after = status([WAITING, CRASHING], new_claim(), bound_claim(1), previous=before)
    assert told(after)["Degraded"].startswith("True MembersUnhealthy")


def test_unread_claims_are_no_evidence_of_a_loss() -> None:
    facts = account([WAITING], previous=status([LEADER], bound_claim(0)))
    blind = replace(facts, observed=replace(facts.observed, unread={"PersistentVolumeClaim": "forbidden"}))
    assert "DataLost" not in told(derive_status(blind, NOW))["Degraded"]
    assert derive_status(blind, NOW)["dataVolumes"] == ["pv-0"]


def test_an_older_crd_that_drops_the_record_causes_no_writes() -> None:
    written = status([LEADER], bound_claim(0))
    assert same(written, {key: value for key, value in written.items() if key != "dataVolumes"})
