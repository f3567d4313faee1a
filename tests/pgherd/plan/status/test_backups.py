"""Conditions about the archive, base backups and dumps."""

from __future__ import annotations

import json
from dataclasses import replace
from typing import Any

import pytest

from pgherd.facts.objects.decoding import decode
from pgherd.facts.objects.pods import Pod
from pgherd.facts.objects.workloads import CronJob
from pgherd.facts.unknown import Unknown
from pgherd.plan.status.derive import derive_status
from tests.pgherd.plan.statuses import NOW, THEN, account, conditions, told
from tests.pgherd.plan.worlds import (
    LEADER,
    REPLICA,
    One,
)

BACKUPS = {"backup": "2026-03-02T01:00:09Z", "since": "2026-02-25T01:00:07Z"}
DEAD = {"problem": "the store does not answer", "failing": "2026-03-02T11:58:00Z", "full": "2026-03-02T16:00:00Z"}


def archive_conditions(*members: One, **facts: Any) -> dict[str, str]:
    return {kind: text for kind, text in conditions(*members, **facts).items() if kind in ("Archiving", "BackedUp")}


def test_a_cluster_without_an_archive_has_no_archive_condition() -> None:
    assert archive_conditions(LEADER, REPLICA) == {}


def test_the_newest_base_backup_may_be_a_replicas() -> None:
    of_yesterday = LEADER.but(tags={"archive": {"backup": "2026-03-01T01:00:09Z", "since": "2026-02-24T01:00:07Z"}})
    assert archive_conditions(of_yesterday, REPLICA.but(tags={"archive": BACKUPS})) == {
        "Archiving": "True Archived",
        "BackedUp": "True Restorable: any point in time since 2026-02-25T01:00:07Z can be restored; "
        "the newest base backup is from 2026-03-02T01:00:09Z",
    }


def test_a_dead_archive_is_named_with_the_time_at_which_the_volume_is_full() -> None:
    leader = LEADER.but(tags={"archive": {**BACKUPS, **DEAD}})
    assert archive_conditions(leader, REPLICA)["Archiving"] == (
        "False NotArchived: nothing has been archived since 2026-03-02T11:58:00Z: the store does not answer; "
        "the primary's volume will be full at about 2026-03-02T16:00:00Z"
    )
    # A replica's archive command does not matter.
    leader = LEADER.but(tags={"archive": BACKUPS})
    assert archive_conditions(leader, REPLICA.but(tags={"archive": DEAD}))["Archiving"] == "True Archived"


def test_archiving_needs_a_recent_answer_of_the_store() -> None:
    unknown = "Unknown Unknown: no leader has reached the archive recently"
    assert archive_conditions(LEADER.but(tags={"archive": {"unconfirmed": True}}))["Archiving"] == unknown
    assert archive_conditions(LEADER, REPLICA.but(tags={"archive": BACKUPS}))["Archiving"] == unknown


def test_archiving_before_the_first_backup_says_what_it_is_worth() -> None:
    assert archive_conditions(LEADER.but(tags={"archive": {"unconfirmed": False}}))["Archiving"] == (
        "True Archived: the store answers; WAL can be restored only after a base backup"
    )


def test_a_failover_does_not_end_an_outage_of_the_archive() -> None:
    before = derive_status(account([LEADER.but(tags={"archive": DEAD})]), THEN)
    promoted = {"unconfirmed": True, "behind": "2026-03-02T11:39:00Z"}
    at_first = archive_conditions(LEADER.but(tags={"archive": promoted}), previous=before)
    assert at_first["Archiving"] == told(before)["Archiving"]
    later = archive_conditions(LEADER.but(tags={"archive": {**promoted, **DEAD}}))
    assert later["Archiving"].startswith("False NotArchived: nothing has been archived since 2026-03-02T11:39:00Z")


def test_a_new_member_does_not_shorten_an_outage_of_the_archive() -> None:
    before = derive_status(account([LEADER.but(tags={"archive": {**DEAD, "failing": THEN}})]), THEN)
    later = archive_conditions(LEADER.but(tags={"archive": DEAD}), previous=before)
    assert later["Archiving"].startswith(f"False NotArchived: nothing has been archived since {THEN}")


def test_a_new_replica_alone_does_not_show_that_there_is_no_backup() -> None:
    found = archive_conditions(REPLICA.but(tags={"archive": {"key": "digest"}}))
    assert found["BackedUp"] == "Unknown Unknown: no leader reports the backups"


def test_base_backups_that_fail() -> None:
    first = LEADER.but(tags={"archive": {"unsaved": "no room"}})
    assert archive_conditions(first)["BackedUp"] == "False BackupFailed: no room"
    assert archive_conditions(LEADER.but(tags={"archive": DEAD}))["BackedUp"] == (
        "False NoBackup: the first base backup is not finished"
    )


def test_the_latest_report_counts_even_if_it_has_fewer_backups() -> None:
    stale = REPLICA.but(tags={"archive": BACKUPS})
    broken = LEADER.but(tags={"archive": {"broken": "base_1 lacks part_001", "found": "2026-03-02T09:00:00Z"}})
    assert archive_conditions(broken, stale)["BackedUp"] == (
        "False NotRestorable: the latest data cannot be restored: base_1 lacks part_001"
    )
    replaced = REPLICA.but(tags={"archive": {**BACKUPS, "backup": "2026-03-02T09:05:00Z"}})
    assert archive_conditions(broken, replaced)["BackedUp"].startswith("True Restorable")


def test_backups_with_corrupt_pages_or_without_a_recent_check_are_not_good() -> None:
    corrupt = LEADER.but(tags={"archive": {**BACKUPS, "corrupt": "block 3 of base/5/16384 on acid-demo-1"}})
    assert archive_conditions(corrupt)["BackedUp"].startswith(
        "False CorruptPages: the newest base backup has corrupt pages: block 3 of base/5/16384 on acid-demo-1"
    )
    overdue = LEADER.but(tags={"archive": {**BACKUPS, "overdue": True}})
    assert archive_conditions(overdue)["BackedUp"] == "Unknown Unknown: no member has checked the backups recently"
    assert archive_conditions(overdue, REPLICA.but(tags={"archive": BACKUPS}))["BackedUp"].startswith("True")


def test_backups_in_a_store_that_refuses_the_leader_are_unknown() -> None:
    refused = LEADER.but(tags={"archive": {**BACKUPS, **DEAD, "unconfirmed": True}})
    assert archive_conditions(refused, REPLICA.but(tags={"archive": BACKUPS}))["BackedUp"] == (
        "Unknown Unknown: the backups cannot be checked: the store does not answer"
    )


def test_backups_whose_key_only_the_pods_have_are_not_restorable() -> None:
    facts = account([LEADER.but(tags={"archive": BACKUPS})])
    observed = replace(facts.observed, named=replace(facts.observed.named, secret_without_key="keys"))
    message = told(derive_status(replace(facts, observed=observed), NOW))["BackedUp"]
    assert message.startswith("False NotRestorable: the Secret keys no longer has the key")


def test_backups_whose_key_cannot_be_read_are_unknown() -> None:
    facts = account([LEADER.but(tags={"archive": BACKUPS})])
    observed = replace(facts.observed, named=replace(facts.observed.named, secret_without_key=Unknown("forbidden")))
    message = told(derive_status(replace(facts, observed=observed), NOW))["BackedUp"]
    assert message.startswith("Unknown Unknown: whether a new pod gets the key")
    assert "forbidden" in message


def test_a_member_that_saw_a_backup_without_its_wal_does_not_hide_it() -> None:
    early, later = LEADER.but(tags={"archive": {"backup": BACKUPS["backup"]}}), REPLICA.but(tags={"archive": BACKUPS})
    assert archive_conditions(early, later)["BackedUp"].startswith("True Restorable")


def test_a_gap_and_an_archive_that_is_switched_off() -> None:
    """A restore in place leaves a gap until the next base backup, and everything before it can still be restored."""
    facts = {**BACKUPS, "gaps": [["2026-03-01T10:00:00Z", "2026-03-01T10:01:00Z"]]}
    assert archive_conditions(LEADER.but(tags={"archive": facts}))["BackedUp"].startswith(
        "True Restorable: any point in time since 2026-02-25T01:00:07Z can be restored, "
        "except from 2026-03-01T10:00:00Z to 2026-03-01T10:01:00Z; "
    )
    off = "the parameter archive_mode is off, so no WAL is archived"
    assert archive_conditions(LEADER.but(tags={"archive": {"off": True}})) == {
        "Archiving": f"False ArchiveOff: {off}",
        "BackedUp": f"False ArchiveOff: {off}, and no base backup is taken",
    }


def test_the_backups_of_another_cluster_do_not_count() -> None:
    assert archive_conditions(
        LEADER.but(tags={"archive": {**BACKUPS, "conflict": "it is prod's", "problem": "x"}})
    ) == {
        "Archiving": "False ArchiveConflict: it is prod's. Until then, WAL is discarded before it fills the volume",
        "BackedUp": "False ArchiveConflict: it is prod's",
    }


def test_a_shared_archive_is_a_warning() -> None:
    shared = {**BACKUPS, "warning": "it is shared"}
    assert archive_conditions(LEADER.but(tags={"archive": shared}))["Archiving"] == "True ArchiveShared: it is shared"
    failing = archive_conditions(LEADER.but(tags={"archive": {**shared, "problem": "no answer"}}))
    assert failing["Archiving"].startswith("False NotArchived")


def test_the_reason_of_a_full_backup_that_was_due_as_an_increment() -> None:
    member = LEADER.but(tags={"archive": {**BACKUPS, "full_because": "summarize_wal is off"}})
    assert archive_conditions(member)["BackedUp"].endswith(
        "It is a full backup because an incremental one was not possible: summarize_wal is off"
    )


def test_the_archive_is_not_judged_while_patroni_is_unreachable() -> None:
    before = derive_status(account([LEADER.but(tags={"archive": BACKUPS})]), THEN)
    silent = archive_conditions(LEADER, previous=before, patroni="no answer")
    assert silent == dict.fromkeys(("Archiving", "BackedUp"), "Unknown Unknown: Patroni is unreachable")


def proved(status: dict[str, Any], *, previous: Any = "Running", **tag: Any) -> dict[str, Any]:
    """The status with a job that proves backups."""
    facts = account([LEADER.but(tags={"archive": {**BACKUPS, **tag}})], previous=previous)
    job = decode(CronJob, json.dumps({"metadata": {"name": "acid-demo-backup-proof"}, "status": status}).encode())
    children = {**facts.observed.children, "CronJob": {job.metadata.name: job}}
    return derive_status(replace(facts, observed=replace(facts.observed, children=children)), NOW)


PASSED = {"lastScheduleTime": "2026-03-01T05:00:00Z", "lastSuccessfulTime": "2026-03-01T05:04:00Z"}
ACTIVE = {"active": [{"name": "proof-1"}]}
NEXT_DAY = {**PASSED, "lastScheduleTime": "2026-03-02T05:00:00Z"}


def proof(status: dict[str, Any], **facts: Any) -> str:
    return told(proved(status, **facts)).get("BackupProved", "")


def test_only_a_stored_proof_names_its_backup() -> None:
    assert proof(PASSED) == "True Proved: a base backup from before 2026-03-01T05:04:00Z was restored and verified"
    named = proof(PASSED, tested="2026-03-01T01:00:09Z")
    assert named == "True Proved: the base backup of 2026-03-01T01:00:09Z was restored and verified"


def test_a_result_stays_while_the_next_proof_runs() -> None:
    for earlier in (PASSED, NEXT_DAY, {}):
        assert proof(NEXT_DAY | ACTIVE, previous=proved(earlier)) == proof(earlier)


def test_a_job_before_the_first_backup_is_no_failure() -> None:
    assert proof({"lastScheduleTime": "2026-02-25T01:00:00Z"}) == ""


def test_a_newer_backup_does_not_hide_a_failed_proof() -> None:
    assert proof(NEXT_DAY, backup="2026-03-02T05:30:00Z", previous=proved(PASSED)) == (
        "False NotProved: the restore test of 2026-03-02T05:00:00Z failed or could not run; "
        "see pgherd backups acid-demo"
    )


def test_a_delayed_proof_does_not_inherit_the_success_of_the_previous_one() -> None:
    for status in (PASSED, PASSED | ACTIVE):
        assert proof(status, tested=BACKUPS["since"], test_failed="2026-03-01T06:00:00Z").startswith("False NotProved")
        assert proof(status, tested=BACKUPS["since"], test_failed="2026-03-01T04:00:00Z").startswith("True")


def test_a_proof_expires() -> None:
    stuck = {**ACTIVE, "lastScheduleTime": "2026-02-27T05:00:00Z"}
    for previous in ("Running", proved(PASSED)):
        assert proof(stuck, previous=previous).startswith("False NotProved: the Job of 2026-02-27T05:00:00Z has not")
    assert proof(stuck, previous=proved(PASSED), restore=86400) == proof(PASSED)
    assert proof(dict.fromkeys(PASSED, "2026-02-01T05:00:00Z")).startswith("True")
    assert proof(dict.fromkeys(PASSED, "2026-01-01T05:00:00Z")).startswith("False NotProved: no restore test has")


def test_only_the_cron_job_of_dumps_says_whether_there_are_dumps() -> None:
    """A user may have others for the same cluster."""

    def dumped(*jobs: dict[str, Any]) -> str | None:
        facts = account([LEADER])
        made = [decode(CronJob, json.dumps(job).encode()) for job in jobs]
        children = {**facts.observed.children, "CronJob": {job.metadata.name: job for job in made}}
        return told(derive_status(replace(facts, observed=replace(facts.observed, children=children)), NOW)).get(
            "Dumped"
        )

    failed = {"lastScheduleTime": "2026-03-02T05:00:00Z"}
    own = {"metadata": {"name": "vacuum", "labels": {"application": "spilo"}}, "status": failed}
    assert dumped(own) is None
    done = {**failed, "lastSuccessfulTime": "2026-03-02T05:04:00Z"}
    labels = {"application": "spilo-logical-backup"}
    dumps = {"metadata": {"name": "logical-backup-acid-demo", "labels": labels}, "status": done}
    assert dumped(own, dumps) == "True DumpComplete: the last logical backup was finished at 2026-03-02T05:04:00Z"
    stuck = {**dumps, "status": dict.fromkeys(done, "2026-02-01T05:00:00Z") | ACTIVE}
    assert str(dumped(stuck)).startswith("False DumpFailed: the Job of 2026-02-01T05:00:00Z has not ended")


@pytest.mark.parametrize(
    ("scheduled", "jobs"), [("05:00", ACTIVE), ("04:00", ACTIVE), ("04:00", {})], ids=["on time", "delayed", "ended"]
)
def test_a_dump_is_not_good_after_a_failed_attempt(scheduled: str, jobs: dict[str, Any]) -> None:
    metadata = {"name": "dump", "labels": {"application": "spilo-logical-backup"}}
    times = {"lastSuccessfulTime": "2026-03-02T04:01:00Z", "lastScheduleTime": f"2026-03-02T{scheduled}:00Z"}
    job = decode(CronJob, json.dumps({"metadata": metadata, "status": {**times, **jobs}}).encode())

    def dumped(failed_at: str) -> str:
        end = {"exitCode": 1, "finishedAt": failed_at, "message": "NoSuchBucket"}
        status = {"phase": "Failed", "containerStatuses": [{"state": {"terminated": end}}]}
        pod = decode(Pod, json.dumps({"metadata": metadata, "status": status}).encode())
        facts = account([LEADER])
        present = facts.observed.children
        children = {**present, "CronJob": {"dump": job}, "Pod": {**present["Pod"], "dump": pod}}
        return told(derive_status(replace(facts, observed=replace(facts.observed, children=children)), NOW))["Dumped"]

    assert dumped("2026-03-02T04:00:10Z").startswith("True DumpComplete")
    assert dumped("2026-03-02T05:00:10Z").startswith("False DumpFailed")
    assert "NoSuchBucket" in dumped("2026-03-02T05:00:10Z")
