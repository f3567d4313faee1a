"""Explains a member's replication fault: what fails, since when, why, and how to fix it."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from pgherd.facts.members import Member
from pgherd.facts.reports.replication_reports import timestamp
from pgjobs.replication import Cause, Fault, Stage


class _Explanation(NamedTuple):
    """``leader_fix`` replaces ``fix`` for a standby leader."""

    cause: str
    fix: str
    leader_fix: str = ""


_LOGS = "look for errors in pgherd logs {cluster} {member}"
_REBUILD = "pgherd rebuild {cluster} {member}"
_SAVE = "save any rows that only this cluster has"
_RECREATE = f"{_SAVE}, delete it with pgherd delete, and create it again"
_DISCARD = f"{_SAVE}. Then run pgherd demote {{cluster}} --follow SOURCE --force, or recreate it without its volumes"
_NAMES = "repair the replicas, or run ALTER SYSTEM RESET synchronous_standby_names and pgherd reload {cluster}"
_EXPLANATIONS: Mapping[str, _Explanation] = {
    Cause.UNREACHABLE: _Explanation(
        "it cannot connect to its source",
        "check the network between the pods, and max_wal_senders",
        "start the source, or correct spec.standby",
    ),
    Cause.PASSWORD: _Explanation(
        "its source rejects the password",
        "give the replication role the password of its Secret, and replace this pod if the Secret has changed",
        "copy the source's replication password into this cluster's Secret, and delete this cluster's pods",
    ),
    Cause.NOT_ALLOWED: _Explanation(
        "its source refuses the login", "allow replication for this role in the source's pg_hba and role attributes"
    ),
    Cause.OTHER_DATA: _Explanation("its source was restored, upgraded or replaced", _REBUILD, _RECREATE),
    Cause.DIVERGED: _Explanation("its source has another history", _REBUILD, _DISCARD),
    Cause.WAL_MISSING: _Explanation(
        "the WAL that it needs is gone", _REBUILD, f"name an archive with that WAL in spec.standby, or {_RECREATE}"
    ),
    Cause.SLOT: _Explanation(
        "its replication slot is unusable",
        "drop the slot on the leader; Patroni creates it again unless it is paused",
        "correct spec.standby.standby_primary_slot_name, or add the slot to the source's spec.patroni.slots with "
        "type: physical. Create it in SQL only on a source without Patroni, because a switchover loses such a slot",
    ),
    Cause.NO_STREAM: _Explanation("it does not stream", f"{_LOGS}, and run pgherd restart {{cluster}} {{member}}"),
    Cause.ARCHIVE_UNREADABLE: _Explanation(
        "it cannot read the archive", "check the path in spec.standby, the credentials and the encryption key"
    ),
    Cause.ARCHIVE_SILENT: _Explanation(
        "its source no longer writes to the archive", "start the source, and check its condition Archiving"
    ),
    Cause.SUSPENDED: _Explanation("a signal has stopped a process", "send it SIGCONT, or delete the pod"),
    Cause.PAUSED: _Explanation(
        "its replay is paused",
        "run SELECT pg_wal_replay_resume() on {member}",
        "remove spec.standby.stop_at, or run pgherd resume {cluster} if Patroni is paused",
    ),
    Cause.DELAYED: _Explanation(
        "its replay is delayed",
        "remove it with ALTER SYSTEM RESET or patronictl edit-config, and run pgherd restart {cluster} {member}",
        "with spec.standby.delay, add the source's archive or wait for the delay; without it, remove the setting",
    ),
    Cause.NO_MARKER: _Explanation(
        "it cannot commit on its source, and no other commit holds its replay back",
        "follow a primary that lets the replication role log in to the database postgres, or run SELECT txid_current() "
        "on the primary each minute",
    ),
    Cause.CONFLICT: _Explanation(
        "a query blocks the replay", "end the long transactions on {member}, or lower max_standby_streaming_delay"
    ),
    Cause.BEHIND: _Explanation("it does not catch up", f"check its CPU, disk and network, and {_LOGS}"),
    Cause.TOO_FEW_AWAITED: _Explanation("commits wait for too few replicas", _NAMES),
    Cause.TOO_MANY_AWAITED: _Explanation("commits hang, because they wait for a replica that is not connected", _NAMES),
    Cause.LOCAL_COMMITS: _Explanation(
        "commits wait for no replica", "remove synchronous_commit from the manifest, or reset it with ALTER SYSTEM"
    ),
}
_SYMPTOMS: Mapping[str, str] = {
    Stage.RECEIVE: "does not receive current WAL",
    Stage.REPLAY: "does not replay current WAL",
    Stage.DELAY: "would replay DROP DATABASE without its delay",
    Stage.COMMIT: "does not replicate synchronously",
}


def symptom(fault: Fault) -> str:
    """Return what fails and why, as the predicate of a sentence about the member."""
    return f"{_SYMPTOMS.get(fault.stage, 'does not replicate')}: {_explanation(fault).cause}"


def explain(cluster: str, member: Member, fault: Fault, complete_until: int) -> str:
    explanation = _explanation(fault)
    detail = f" ({fault.detail})" if fault.detail else ""
    data = f" It may lack commits after {timestamp(complete_until)}." if complete_until else ""
    fix = (member.is_leader and explanation.leader_fix) or explanation.fix
    problem = f"since {timestamp(fault.since)}, {member.name} {symptom(fault)}{detail}"
    return f"{problem}.{data} To fix: {fix.format(cluster=cluster, member=member.name)}"


def _explanation(fault: Fault) -> _Explanation:
    return _EXPLANATIONS.get(fault.cause, _Explanation(fault.cause, _LOGS))
