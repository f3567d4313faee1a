"""The previous data after an upgrade: its retention and the rollback to it. It is noon (``NOW``)."""

from __future__ import annotations

import json
from functools import partial
from typing import Any

import pytest

from pgherd.plan.operations.steps import CreateOperation
from tests.pgherd.plan.upgrades import (
    ANY,
    CHECKING,
    NAME,
    ONE,
    SPEC,
    START,
    WAS,
    ZERO,
    begun,
    says,
    steps,
    version,
    write,
)
from tests.pgherd.plan.worlds import CRASHING, LEADER, REPLICA, One, lines, plan
from tests.support.kube.operation_objects import operation

UPGRADED = {"annotations": {"last-major-upgrade-success": "2026-03-01T12:00:00Z"}}


def test_the_previous_data_of_two_upgrades_is_not_confused() -> None:
    """The note of that one is a year old, until the present upgrade is over."""
    members = [says(LEADER, "done", "it serves", version="18"), keeps(REPLICA, "17", superseded=True).but(version="18")]
    noted = {"annotations": {"last-major-upgrade-success": "2025-03-02T12:00:00Z"}}
    around: dict[str, Any] = {"members": members, "metadata": noted}
    assert "confirm" in version(**around)[0]
    joins = operation("Upgrade", NAME, status=begun("check", "upgrade the primary", "members follow"), to="18")
    assert version(**around, extra=[joins]) == []
    over = begun("check") | {"phase": "Succeeded", "completionTime": "2026-03-02T11:59:59Z"}
    assert version(**around, extra=[operation("Upgrade", NAME, status=over, to="18")]) == []


@pytest.mark.parametrize("previous", ["16", "17", "18"], ids=["two rollbacks", "a restore", "one rollback"])
def test_previous_data_with_additional_rows_waits_for_a_user(previous: str) -> None:
    """With two copies of previous data, a rollback could use the older one.

    No timer runs meanwhile, and the condition names the command, even outside the maintenance window.
    """
    members = [LEADER, keeps(REPLICA, previous)]
    request = operation("Upgrade", NAME, **{"from": "17", "to": "18"})
    around: dict[str, Any] = {"spec": {**SPEC, "maintenanceWindows": ["13:00-14:00"]}, "was": WAS, "extra": [request]}
    around["metadata"] = UPGRADED
    (waits,) = lines(plan(members, **around), "operations")
    assert f"Pending on PostgresOperation/{NAME} ({ONE} keeps previous data. To fix: pgherd upgrade" in waits
    (held,) = version(members, **around)
    assert "To fix: pgherd upgrade acid-demo --confirm, or --back" in held
    check = operation("Upgrade", NAME, to="18", check="true")
    (refused,) = lines(plan(members, spec=WAS, was=WAS, metadata=UPGRADED, extra=[check]), "operations")
    assert f"Failed on PostgresOperation/{NAME} ({ONE} keeps previous data. To fix: pgherd upgrade" in refused


def test_an_upgrade_confirms_the_previous_one_once_nothing_blocks_it() -> None:
    """As with the Zalando operator, the manifest is enough."""
    first, kept = f"{NAME}-first", keeps(REPLICA, "16", superseded=True)
    check = f"check whether {ZERO} can be upgraded to PostgreSQL 18 (requested by PostgresOperation {NAME})"
    again = partial(steps, metadata=UPGRADED)
    assert again([LEADER, kept]) == [write("Running", CHECKING), check]
    status = begun("check before the former data go")
    assert again([says(LEADER, "check", CHECKING, first), kept], status) == [write("Running", CHECKING)]
    refused = again([says(LEADER, "failed", "a slot", first), kept], status)
    assert refused[-1] == write("Failed", "a slot")
    removed = again([says(LEADER, "done", "nothing", first), kept], status)
    assert removed[1:] == [f"remove the data of PostgreSQL 16 that {ONE} kept (requested by PostgresOperation {NAME})"]
    assert again([says(LEADER, "done", "nothing", first), REPLICA], status) == [write("Running", CHECKING), START]


def test_an_upgrade_spares_the_data_of_one_that_did_not_succeed() -> None:
    (waits,) = steps([LEADER, keeps(REPLICA, "16", superseded=True)])
    assert f"Pending on PostgresOperation/{NAME} ({ONE} keeps previous data. To fix: pgherd upgrade" in waits


def test_the_data_from_before_an_upgrade_is_removed_after_a_week() -> None:
    noted = {"annotations": {"last-major-upgrade-success": "2026-02-01T12:00:00Z"}}
    (line,) = version([LEADER, keeps(REPLICA, "16", superseded=True)], metadata=noted, spec=WAS)
    assert "confirm" in line


@pytest.mark.parametrize("previous", ["16", "17", "18"])
def test_data_that_may_have_unique_rows_never_expires(previous: str) -> None:
    """A confirmation deletes the previous data of all members, so one such member prevents it."""
    noted = {"annotations": {"last-major-upgrade-success": "2026-02-01T12:00:00Z"}}
    for leader in (LEADER, keeps(LEADER, "16", superseded=True)):
        assert version([leader, keeps(REPLICA, previous)], metadata=noted, spec=WAS) == []


def test_a_late_automatic_confirmation_spares_unique_rows() -> None:
    """It may have waited for a pod while the cluster was rolled back twice."""
    noted = {"annotations": {"last-major-upgrade-success": "2026-02-01T12:00:00Z"}}
    expired = [LEADER, keeps(REPLICA, "16", superseded=True)]
    effects = plan(expired, metadata=noted, extra=[ANY]).effects
    (created,) = (step for step in effects if isinstance(step, CreateOperation))
    request = operation("Confirm", **created.manifest["spec"]["arguments"])
    assert any(
        "remove the data" in line for line in lines(plan(expired, metadata=noted, extra=[request]), "operations")
    )
    (refused,) = lines(plan([LEADER, keeps(REPLICA, "16")], metadata=noted, extra=[request]), "operations")
    assert f"Failed on PostgresOperation/wish ({ONE} keeps previous data. To fix: pgherd upgrade" in refused


def keeps(member: One, previous: str, *, superseded: bool = False) -> One:
    report = {"version": previous, "identifier": "7", **({"superseded": "true"} if superseded else {})}
    return member.but(annotations={"pgherd.io/former-data": json.dumps(report)})


def test_a_rollback_names_the_previous_data() -> None:
    kept = {"pgherd.io/former-data": json.dumps({"version": "17", "identifier": "7"})}
    members = [LEADER.but(version="18"), REPLICA.but(version="18", annotations=kept)]
    made = lines(plan(members, spec=SPEC, was=WAS, extra=[operation("Revert")]), "operations")
    assert made[1:3] == [
        "note last-major-upgrade-failure on postgresql/acid-demo (requested by PostgresOperation wish)",
        "return to the data of PostgreSQL 17 (requested by PostgresOperation wish)",
    ]
    members = [LEADER.but(version="18"), REPLICA.but(version="18")]
    (refused,) = lines(plan(members, spec=SPEC, was=WAS, extra=[operation("Revert")]), "operations")
    assert "restore from the archive" in refused


def test_previous_data_that_cannot_be_removed_now_blocks_nothing() -> None:
    """It starts automatically after seven days, and a switchover would wait until that pod is back."""
    kept = {"pgherd.io/former-data": json.dumps({"version": "17", "identifier": "7"})}
    members = [LEADER.but(version="18"), CRASHING.but(annotations=kept)]
    made = lines(plan(members, spec=SPEC, was=WAS, extra=[operation("Confirm")]), "operations")
    assert (
        f"set the phase to Pending on PostgresOperation/wish ({ONE} keeps the previous data but is not running)"
        in made[0]
    )
    assert not any("remove the data" in line for line in made)


def test_replicating_previous_data_takes_over_again_with_every_row() -> None:
    kept = {"pgherd.io/former-data": json.dumps({"version": "17", "identifier": "7", "state": "follows"})}
    members = [LEADER.but(version="18", annotations=kept), REPLICA.but(version="18")]
    made = lines(plan(members, spec=SPEC, was=WAS, extra=[operation("Revert")]), "operations")
    assert made[1:3] == [
        "note last-major-upgrade-failure on postgresql/acid-demo (requested by PostgresOperation wish)",
        f"PostgreSQL 17 takes over again in {ZERO}, with every row (requested by PostgresOperation wish)",
    ]


def test_previous_data_that_is_catching_up_is_awaited() -> None:
    """An immediate rollback would lose the writes since the upgrade."""
    kept = {"pgherd.io/former-data": json.dumps({"version": "17", "identifier": "7", "state": "catches up"})}
    members = [LEADER.but(version="18", annotations=kept), REPLICA.but(version="18")]
    (waits, *_) = lines(plan(members, spec=SPEC, was=WAS, extra=[operation("Revert")]), "operations")
    assert f"Pending on PostgresOperation/wish (the previous data in {ZERO} is catching up with recent writes)" in waits


def test_a_rollback_waits_for_the_sequences_after_a_change_of_primary() -> None:
    kept = {"pgherd.io/former-data": json.dumps({"version": "17", "identifier": "7", "state": "follows"})}
    members = [REPLICA.but(version="18", annotations=kept), LEADER.but(version="18")]
    (waits, *_) = lines(plan(members, spec=SPEC, was=WAS, extra=[operation("Revert")]), "operations")
    assert f"Pending on PostgresOperation/wish ({ZERO} is no longer the primary" in waits


def test_a_repeated_rollback_step_does_not_rewrite_the_mark() -> None:
    """Each write would start another pass and use up the cluster's budget of events."""
    before = {"member": ONE, "version": "17", "identifier": "7"}
    step = {"name": "the former data lead", "state": "Running", "startTime": "2026-03-02T11:59:50Z", "before": before}
    revert = operation("Revert", status={"phase": "Running", "startTime": step["startTime"], "steps": [step]})
    members = [LEADER.but(version="18"), keeps(REPLICA, "17").but(version="18")]
    for noted, writes in (({}, 1), ({"last-major-upgrade-failure": "2026-03-02T11:59:50Z"}, 0)):
        made = plan(members, spec=SPEC, was=WAS, extra=[revert], metadata={"annotations": noted})
        assert sum("note last-major-upgrade-failure" in line for line in lines(made, "operations")) == writes


def test_the_mark_stays_during_a_rollback() -> None:
    """Without it, the operator would upgrade again as soon as the previous data serves."""
    running = {"phase": "Running", "startTime": "2026-03-02T11:59:50Z"}
    annotations = {"annotations": {"last-major-upgrade-failure": "2026-03-02T11:59:50Z"}}
    members = [LEADER.but(version="18"), REPLICA.but(version="18")]
    around: dict[str, Any] = {"spec": SPEC, "was": WAS, "metadata": annotations}
    assert lines(plan(members, extra=[operation("Revert", status=running)], **around), "version") == []
    (removed,) = lines(plan(members, extra=[ANY], **around), "version")
    assert "no upgrade is pending" in removed


def test_no_rollback_begins_while_patroni_would_not_stop_the_primary() -> None:
    members = [LEADER, keeps(REPLICA, "17")]
    (refused,) = lines(plan(members, paused=True, extra=[operation("Revert", NAME)]), "operations")
    assert f"Failed on PostgresOperation/{NAME} (Patroni is paused" in refused
