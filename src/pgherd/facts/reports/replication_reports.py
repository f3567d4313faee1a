"""Reads what a member has proved about its replication (:mod:`pgjobs.replication`). Only pgherd's image reports it."""

from __future__ import annotations

from datetime import UTC, datetime

import msgspec

from pgherd.facts.members import Member, MemberRole
from pgjobs.replication import TAG, Cause, Fault, Mode, Report, Stage
from pgjobs.values import format_time


def replication_report(member: Member | None) -> Report | None:
    """Return the member's report, or None if it has none. A report from before a change of its role proves nothing."""
    return _report(member) if member is not None and member.is_healthy else None


def fault_of_new_copy(member: Member) -> Fault | None:
    """Return what keeps an unproven member from catching up. Lagging without a stream is normal for a new copy."""
    report = _report(member)
    fault = report.fault if report else None
    return fault if fault and fault.cause not in (Cause.BEHIND, Cause.NO_STREAM) else None


def _report(member: Member) -> Report | None:
    if TAG not in member.tags:
        return None
    try:
        report = msgspec.convert(member.tags[TAG], Report)
    except msgspec.ValidationError:
        return None
    fits_role = (report.mode == Mode.PRIMARY) == (member.role is MemberRole.LEADER)
    return report if fits_role else Report(Mode.CHECKING)


def replication_fault(member: Member | None) -> Fault | None:
    report = replication_report(member)
    return report.fault if report else None


def shown_lag(member: Member) -> int | None:
    """Return the lag in bytes for users, or None if it is unknown.

    Patroni counts only the WAL that was not received, so it also says 0 of a member that replays nothing.
    """
    is_doubtful = member.lag == 0 and not member.is_leader and replication_fault(member) is not None
    return member.lag if isinstance(member.lag, int) and not is_doubtful else None


def data_age(leader: Member | None, now: float) -> float | None:
    """Return the seconds of commits that a standby leader may lack: 0 while it keeps up, and None if unknown."""
    report = replication_report(leader)
    if leader is None or report is None:
        return None
    if report.fault and report.fault.stage != Stage.DELAY:
        return max(0.0, now - report.complete_until)
    keeps_up = report.mode == Mode.ARCHIVE or (report.mode == Mode.STREAM and leader.state == "streaming")
    return 0.0 if keeps_up else None


def timestamp(seconds: int) -> str:
    """Format a time of a report as in RFC 3339."""
    return format_time(datetime.fromtimestamp(seconds, UTC))
