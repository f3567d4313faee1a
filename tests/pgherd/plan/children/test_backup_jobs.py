"""Proofs pause while a cluster waits for its data."""

from __future__ import annotations

from pgherd.plan.children.backup_jobs import plan_backup_proof
from tests.pgherd.plan.worlds import LEADER, One, make_cluster

SPEC = {"enableBackupProof": True}


def test_proofs_are_suspended_from_a_wait_until_the_first_backup() -> None:
    waiting = One(state="running custom bootstrap script", tags={"copying": "waits to recover: a key is missing"})
    recovered = LEADER.but(tags={"archive": {}})
    saved = LEADER.but(tags={"archive": {"backup": "2026-03-02T01:00:09Z"}})
    assert not list(plan_backup_proof(make_cluster([recovered], spec=SPEC)))
    (pause,) = plan_backup_proof(make_cluster([waiting], spec=SPEC))
    assert pause.manifest["spec"]["suspend"]
    for member, suspend in ((recovered, True), (saved, None)):
        (step,) = plan_backup_proof(make_cluster([member], spec=SPEC, extra=[pause.manifest]))
        assert step.manifest["spec"].get("suspend") is suspend
