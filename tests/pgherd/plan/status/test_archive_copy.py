"""BackedUp of a cluster with a copy in a second store."""

from __future__ import annotations

from typing import Any

import pytest

from pgherd.conditions.problems import is_restorable
from pgherd.plan.status.derive import derive_status
from tests.pgherd.plan.statuses import THEN, account, conditions
from tests.pgherd.plan.worlds import LEADER, REPLICA, One

BACKUPS = {"backup": "2026-03-02T01:00:09Z", "since": "2026-02-25T01:00:07Z"}
SINCE, BEHIND = "2026-03-01T01:00:07Z", "2026-03-02T11:50:00Z"
LATE = {"since": SINCE, "behind": BEHIND, "late": True, "problem": "403 AccessDenied"}
SOUND = ". The first archive is not affected"


def leader(copy: dict[str, Any], **first: object) -> One:
    return LEADER.but(tags={"archive": {**BACKUPS, **first, "copy": {"leads": True, **copy}}})


def backed_up(*members: One, **facts: Any) -> str:
    return conditions(*members, **facts)["BackedUp"]


@pytest.mark.parametrize(
    ("copy", "mention"),
    [
        ({"within": 30}, "The first copy to the second store is in progress"),
        ({"since": SINCE, "within": 30}, f"The copy reaches from {SINCE} to less than 30 s ago"),
        ({"since": SINCE, "behind": BEHIND, "problem": "503"}, f"The copy reaches from {SINCE} to {BEHIND}"),
        ({"since": SINCE, "files": True}, f"The copy reaches from {SINCE} to the last complete WAL file"),
        ({"since": SINCE}, f"The copy reaches from {SINCE} to an unknown time"),
        ({"since": SINCE, "within": 30, "gaps": [["A", "B"]]}, "s ago, except from A to B"),
    ],
)
def test_a_copy_that_works_or_has_just_stopped_is_only_mentioned(copy: dict[str, Any], mention: str) -> None:
    said = backed_up(leader(copy), REPLICA.but(tags={"archive": {"copy": {"leads": False}}}))
    assert said.startswith("True Restorable: any point in time since")
    assert said.endswith(mention)


@pytest.mark.parametrize(
    ("copy", "problem"),
    [
        (LATE, f"may lack the commits since {BEHIND}: 403 AccessDenied"),
        ({"problem": "403 AccessDenied"}, "has no known base backup: 403 AccessDenied"),
        (
            {"since": SINCE, "within": 30, "broken": "a gap", "problem": "403"},
            "cannot restore the latest data: a gap. 403",
        ),
    ],
)
def test_a_copy_that_is_late_or_unusable_is_a_warning(copy: dict[str, Any], problem: str) -> None:
    assert backed_up(leader(copy)) == f"False CopyBehind: spec.backup.copy {problem}{SOUND}"


@pytest.mark.parametrize("doubt", [{"unconfirmed": True}, {"behind": BEHIND}])
def test_a_first_archive_without_evidence_is_not_called_sound(doubt: dict[str, Any]) -> None:
    assert backed_up(leader(LATE, **doubt)).endswith("403 AccessDenied")


def test_problems_of_the_first_archive_take_precedence() -> None:
    assert backed_up(leader(LATE, broken="a gap")).startswith("False NotRestorable")


def test_a_failed_backup_does_not_hide_the_copy() -> None:
    said = backed_up(leader({"since": SINCE, "within": 30}, unsaved="403 AccessDenied"))
    assert said.startswith("False BackupFailed: 403 AccessDenied")
    assert said.endswith(f"The copy reaches from {SINCE} to less than 30 s ago")


def test_an_unreachable_first_store_does_not_hide_the_copy() -> None:
    outage, current = {"problem": "no answer", "failing": BEHIND}, {"since": SINCE, "within": 30}
    problem = f"spec.backup.copy may lack the commits since {BEHIND}: 403 AccessDenied"
    assert backed_up(leader(LATE, **outage)) == f"False CopyBehind: {problem}"
    assert backed_up(leader(current, **outage)).endswith("to less than 30 s ago")
    unknown = "Unknown Unknown: the backups cannot be checked: no answer"
    assert backed_up(leader(LATE, **outage, unconfirmed=True)) == f"{unknown}. {problem}"
    assert backed_up(leader(current, **outage, unconfirmed=True)).startswith(f"{unknown}. The copy reaches from")


def test_a_failover_does_not_end_the_warning_before_the_copy_answers() -> None:
    before = derive_status(account([leader(LATE)]), THEN)
    assert backed_up(leader({}), previous=before) == backed_up(leader(LATE))
    assert backed_up(leader({"since": SINCE, "within": 30}), previous=before).startswith("True Restorable")
    assert backed_up(leader({"since": SINCE, "files": True}), previous=before).startswith("True Restorable")
    assert backed_up(LEADER.but(tags={"archive": BACKUPS}), previous=before).startswith("True Restorable")
    assert is_restorable(next(one for one in before["conditions"] if one["type"] == "BackedUp"))


def test_an_image_that_ignores_the_copy_is_named_once_the_leader_has_the_field() -> None:
    spec = {"backup": {"destination": "s3://near", "copy": {"destination": "s3://far"}}}
    silent = LEADER.but(tags={"archive": BACKUPS})
    assert "CopyBehind: spec.backup.copy is not known to the image of acid-demo-0" in backed_up(silent, spec=spec)
    assert backed_up(silent.but(template="before the rolling update"), spec=spec).startswith("True Restorable")
