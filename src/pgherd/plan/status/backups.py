"""Status conditions for WAL archiving, base backups, restore tests and logical backups."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime, timedelta
from typing import Any

from pgherd.api.conditions import ConditionType, Reason
from pgherd.desired.labels import LOGICAL_BACKUP
from pgherd.desired.names import proof_job_name
from pgherd.facts.members import PatroniCluster
from pgherd.facts.objects.pods import Pod
from pgherd.facts.objects.workloads import CronJob
from pgherd.facts.observed import Observed
from pgherd.facts.reports.archive import Archive, archive_of
from pgherd.facts.reports.data_volume import data_volume
from pgherd.facts.unknown import Unknown
from pgherd.facts.volumes.volume_kinds import DATA, WAL
from pgherd.plan.plan import DerivedCondition
from pgherd.plan.status.archive_copy import with_copy
from pgherd.plan.status.failures import REFUSED
from pgherd.plan.volumes.disk_space import is_shared
from pgjobs.wal_volume import Stage

OFF = "the parameter archive_mode is off, so no WAL is archived"
NO_BASE = "the store answers; WAL can be restored only after a base backup"
DISCARDED = "Until then, WAL is discarded before it fills the volume"
CORRUPT_FIX = (
    "Sound backups are kept. To fix: make sure that this member is a replica, and run pgherd rebuild for it. "
    "If no other member is sound, restore. Then take a backup"
)
KEY_FIX = "To fix: put it back, or add it to spec.env as PGARCHIVE_EARLIER_KEY_1. The running pods still have it"
LONGEST_JOB, RESTORES_PER_JOB = timedelta(days=2), 10
"""A Job is overdue after this time plus that of so many restores. It may be slow, so it is not stopped."""
PROOF_VALID = timedelta(days=35)
"""Allows for a monthly schedule."""
StoredStatus = Mapping[str, Any]
"""The status currently stored in the resource."""


def archive_conditions(observed: Observed, previous: StoredStatus) -> Sequence[DerivedCondition]:
    """Return the Archiving and BackedUp conditions; none if the members report no archive."""
    patroni, kinds = observed.patroni, (ConditionType.ARCHIVING, ConditionType.BACKED_UP)
    if isinstance(patroni, Unknown):
        known = {condition.get("type") for condition in previous.get("conditions") or ()}
        message = "Patroni is unreachable"
        return [DerivedCondition(kind, None, Reason.UNKNOWN, message) for kind in kinds if kind in known]
    archive = archive_of(patroni.members)
    if archive is None:
        return ()
    backed_up = _backed_up(archive, observed.named.secret_without_key)
    stored = (one for one in previous.get("conditions") or () if one.get("reason") == Reason.COPY_BEHIND)
    backed_up = with_copy(backed_up, archive, observed, next((one.get("message", "") for one in stored), ""))
    return _archiving(archive, _fills(observed), previous), backed_up


def _fills(observed: Observed) -> str:
    """Name the storage that fills up while archiving fails."""
    leader = observed.leader
    kind = WAL if leader is not None and observed.wal_stage_of(leader.name) is Stage.USE else DATA
    volume = data_volume(leader.member, kind) if leader is not None else None
    if leader is not None and volume is not None and is_shared(observed, leader.name, volume, kind):
        return f"the disk that the primary's {kind.noun} shares with others"
    return f"the primary's {kind.noun}"


def _archiving(archive: Archive, volume: str, previous: StoredStatus) -> DerivedCondition:
    kind = ConditionType.ARCHIVING
    if archive.off:
        return DerivedCondition(kind, False, Reason.ARCHIVE_OFF, OFF)
    if archive.conflict:
        return DerivedCondition(kind, False, Reason.ARCHIVE_CONFLICT, f"{archive.conflict}. {DISCARDED}")
    if archive.unconfirmed and not archive.problem:
        return _unconfirmed(archive, previous)
    if archive.warning and not archive.problem:
        return DerivedCondition(kind, True, Reason.ARCHIVE_SHARED, archive.warning)
    if not archive.problem:
        return DerivedCondition(kind, True, Reason.ARCHIVED, _at_risk(archive) or ("" if archive.backup else NO_BASE))
    full = f"; {volume} will be full at about {archive.full}" if archive.full else ""
    # A member that was created during the outage does not know when it began.
    since = min(archive.failing, _stored_outage(previous).get("lastTransitionTime") or archive.failing)
    message = f"nothing has been archived since {since}: {archive.problem}{full}"
    return DerivedCondition(kind, False, Reason.NOT_ARCHIVED, message)


def _stored_outage(previous: StoredStatus) -> Mapping[str, Any]:
    """Return the stored Archiving condition if it reports an outage."""
    outage = (ConditionType.ARCHIVING, Reason.NOT_ARCHIVED)
    return next((one for one in previous.get("conditions") or () if (one.get("type"), one.get("reason")) == outage), {})


def _unconfirmed(archive: Archive, previous: StoredStatus) -> DerivedCondition:
    """A known outage lasts until a leader reaches the archive."""
    kind = ConditionType.ARCHIVING
    if outage := _stored_outage(previous):
        return DerivedCondition(kind, False, Reason.NOT_ARCHIVED, outage.get("message", ""))
    lag = f"; {_at_risk(archive)}" if archive.behind else ""
    return DerivedCondition(kind, None, Reason.UNKNOWN, f"no leader has reached the archive recently{lag}")


def _at_risk(archive: Archive) -> str:
    """Say what the loss of all volumes would cost; empty if the primary does not report it."""
    if archive.behind:
        return f"the archive lags: without the volumes, commits since {archive.behind} would be lost"
    return f"without the volumes, less than {archive.within} s of commits would be lost" if archive.within else ""


def _backed_up(archive: Archive, secret_without_key: str | Unknown) -> DerivedCondition:
    kind = ConditionType.BACKED_UP
    restorable = _restorable(archive)
    if archive.off:
        message = f"{OFF}, and no base backup is taken"
        return DerivedCondition(kind, False, Reason.ARCHIVE_OFF, "; ".join(filter(None, (message, restorable))))
    if archive.conflict:
        return DerivedCondition(kind, False, Reason.ARCHIVE_CONFLICT, archive.conflict)
    if isinstance(secret_without_key, str) and secret_without_key:
        message = f"the Secret {secret_without_key} no longer has the key that the backups are encrypted with"
        return DerivedCondition(kind, False, Reason.NOT_RESTORABLE, f"{message}. {KEY_FIX}")
    if archive.broken:
        failure = f"; the last base backup failed: {archive.unsaved}" if archive.unsaved else ""
        message = f"the latest data cannot be restored: {archive.broken}{failure}"
        return DerivedCondition(kind, False, Reason.NOT_RESTORABLE, message)
    if archive.corrupt:
        message = f"the newest base backup has corrupt pages: {archive.corrupt}. {CORRUPT_FIX}"
        return DerivedCondition(kind, False, Reason.CORRUPT_PAGES, message)
    return _sound_backups(archive, secret_without_key)


def _sound_backups(archive: Archive, secret_without_key: str | Unknown) -> DerivedCondition:
    """Return BackedUp for an archive of this cluster in which no damage is known."""
    kind, restorable = ConditionType.BACKED_UP, _restorable(archive)
    if archive.unsaved:
        message = "; ".join(filter(None, (archive.unsaved, restorable)))
        return DerivedCondition(kind, False, Reason.BACKUP_FAILED, message)
    if not restorable and archive.without_leader:
        return DerivedCondition(kind, None, Reason.UNKNOWN, "no leader reports the backups")
    if not restorable:
        return DerivedCondition(kind, False, Reason.NO_BACKUP, "the first base backup is not finished")
    if archive.problem and archive.unconfirmed:
        return DerivedCondition(kind, None, Reason.UNKNOWN, f"the backups cannot be checked: {archive.problem}")
    if archive.overdue:
        return DerivedCondition(kind, None, Reason.UNKNOWN, "no member has checked the backups recently")
    if isinstance(secret_without_key, Unknown):
        message = f"whether a new pod gets the key of the backups is {secret_without_key}"
        return DerivedCondition(kind, None, Reason.UNKNOWN, message)
    message = f"{restorable}; the newest base backup is from {archive.backup}"
    if archive.full_because:
        message += f". It is a full backup because an incremental one was not possible: {archive.full_because}"
    if archive.unverified:
        message += f". Its page checksums were not verified: {archive.unverified}"
    message = ". ".join(filter(None, (message, archive.settings, archive.kept)))
    return DerivedCondition(kind, True, Reason.RESTORABLE, message)


def _restorable(archive: Archive) -> str:
    """Describe the range for point-in-time recovery; empty if there is none."""
    if not archive.since:
        return ""
    until = " until archiving was switched off" if archive.off else ""
    gaps = " and ".join(f"from {begin} to {end}" for begin, end in archive.gaps)
    return f"any point in time since {archive.since}{until} can be restored{f', except {gaps}' if gaps else ''}"


def proof_conditions(observed: Observed, previous: StoredStatus) -> Sequence[DerivedCondition]:
    """Return the BackupProved condition; none if restore tests are disabled or have not run yet.

    The CronJob tells when a Job has last succeeded, but only a stored proof tells which backup was tested. A failure
    stays until a later success. Times are UTC strings, so they sort chronologically.
    """
    kind = ConditionType.BACKUP_PROVED
    job = observed.child("CronJob", proof_job_name(observed.key.name))
    if not isinstance(job, CronJob):
        return ()
    if refusal := observed.refusal_of(job):
        return (DerivedCondition(kind, False, Reason.NOT_PROVED, refusal, details=REFUSED),)
    archive, tried, succeeded = _archive(observed), job.status.last_schedule_time, job.status.last_successful_time
    stored = [
        DerivedCondition(kind, known["status"] == "True", Reason(known["reason"]), known["message"])
        for known in previous.get("conditions") or ()
        if known.get("type") == kind
    ]
    failed = f"failed or could not run; see pgherd backups {observed.key.name}"
    if not archive.backup:
        return stored
    # A Job that had to wait for the previous one was scheduled before that one's success.
    if archive.test_failed > succeeded:
        message = f"the restore test of the base backup of {archive.tested} {failed}"
        return (DerivedCondition(kind, False, Reason.NOT_PROVED, message),)
    if succeeded and succeeded >= tried:
        is_named = archive.tested and not archive.test_failed
        backup = f"the base backup of {archive.tested}" if is_named else f"a base backup from before {succeeded}"
        return (DerivedCondition(kind, True, Reason.PROVED, f"{backup} was restored and verified"),)
    was_too_early = not succeeded and tried < (archive.since or archive.backup)
    if job.status.active or was_too_early:
        return stored
    return (DerivedCondition(kind, False, Reason.NOT_PROVED, f"the restore test of {tried} {failed}"),)


def _archive(observed: Observed) -> Archive:
    return archive_of(observed.patroni.members if isinstance(observed.patroni, PatroniCluster) else ()) or Archive()


def overdue_results(observed: Observed, now: datetime) -> Iterator[DerivedCondition]:
    """Yield the conditions whose last result no longer counts."""
    longest = LONGEST_JOB + RESTORES_PER_JOB * timedelta(seconds=_archive(observed).restore)
    proofs = observed.child("CronJob", proof_job_name(observed.key.name))
    if isinstance(proofs, CronJob) and (problem := _stuck(proofs, now - longest) or _expired(proofs, now)):
        yield DerivedCondition(ConditionType.BACKUP_PROVED, False, Reason.NOT_PROVED, problem)
    for problem in filter(None, (_stuck(job, now - longest) for job in _dump_jobs(observed))):
        yield DerivedCondition(ConditionType.DUMPED, False, Reason.DUMP_FAILED, problem)


def _stuck(job: CronJob, earliest: datetime) -> str:
    began = max(job.status.last_schedule_time, job.status.last_successful_time)
    if not (job.status.active and began and datetime.fromisoformat(began) < earliest):
        return ""
    name = job.status.active[0].get("name")
    fix = (
        f"if its pod makes no progress, remove the cause and run kubectl delete job -n {job.metadata.namespace} {name}"
    )
    return f"the Job of {began} has not ended, and no other one can start. To fix: {fix}"


def _expired(job: CronJob, now: datetime) -> str:
    last = job.status.last_successful_time
    if not last or now < datetime.fromisoformat(last) + PROOF_VALID:
        return ""
    fix = f"let CronJob/{job.metadata.name} run at least once a month (backup_proof_schedule)"
    return f"no restore test has succeeded since {last}. To fix: {fix}"


def _dump_jobs(observed: Observed) -> Iterator[CronJob]:
    jobs = (job for job in observed.children.get("CronJob", {}).values() if isinstance(job, CronJob))
    return (
        job for job in jobs if job.metadata.labels.get("application") == LOGICAL_BACKUP and not job.metadata.deleting
    )


def dump_conditions(observed: Observed) -> Iterator[DerivedCondition]:
    """Derive the Dumped condition from the CronJob's status, which works with any backup image."""
    kind = ConditionType.DUMPED
    for job in _dump_jobs(observed):
        began, last = job.status.last_schedule_time, job.status.last_successful_time
        made = f"the last logical backup was finished at {last}" if last else ""
        failures = _failed_dumps(observed, since=last)
        # A Job that had to wait for the previous one was scheduled before that one's success.
        has_failed = bool(failures) or (began > last and not job.status.active)
        if refusal := observed.refusal_of(job):
            yield DerivedCondition(
                kind, False, Reason.DUMP_FAILED, "; ".join(filter(None, (refusal, made))), details=REFUSED
            )
        elif has_failed:
            log = next(filter(None, failures), "")
            log = log or f"kubectl logs -n {job.metadata.namespace} -l job-name --prefix names the reason"
            message = "; ".join(filter(None, (f"the logical backup of {began} failed", made, log)))
            yield DerivedCondition(kind, False, Reason.DUMP_FAILED, message)
        elif made:
            yield DerivedCondition(kind, True, Reason.DUMP_COMPLETE, made)
        else:
            yield DerivedCondition(kind, False, Reason.NO_DUMP, "the first logical backup is not finished")


def _failed_dumps(observed: Observed, since: str) -> list[str]:
    """Return the last words of each later attempt that has failed, newest first. Its Job may still be retrying."""
    pods = (pod for pod in observed.children.get("Pod", {}).values() if isinstance(pod, Pod))
    dumps = (pod for pod in pods if pod.metadata.labels.get("application") == LOGICAL_BACKUP)
    ends = (
        one.state.terminated for pod in dumps if pod.status.phase == "Failed" for one in pod.status.container_statuses
    )
    failures = sorted(((end.finished_at or "", end.message) for end in ends if end and end.exit_code), reverse=True)
    return [message.strip() for time, message in failures if time > since]
