"""Describes the age of a standby cluster's data."""

from __future__ import annotations

from pgdiagnosis.units import duration
from pgherd.facts.members import Member
from pgherd.facts.reports.replication_reports import data_age, replication_report, timestamp
from pgherd.plan.explain.replication_faults import symptom


def describe_data(leader: Member | None, now: float) -> str:
    """Return the end of a sentence that begins with "the data is". ``now`` is in Unix seconds."""
    report = replication_report(leader)
    if leader is None or not leader.is_healthy:
        return "of unknown age: no standby leader runs"
    if report is None or data_age(leader, now) is None:
        stream = "streams" if leader.state == "streaming" else "does not stream"
        return f"of unknown age: {leader.name} {stream}, and has not reported on its source"
    if not report.complete_until:
        state = "received in full, and replayed as spec.standby asks" if report.replays_late else "current"
        return f"{state}: {leader.name} keeps up with its source"
    age = f"{duration(max(1.0, now - report.complete_until))} old, from {timestamp(report.complete_until)}"
    return f"{age}; {leader.name} {symptom(report.fault) if report.fault else 'keeps up with the archive'}"
