"""Derives the condition ``Replicating`` from the members' reports and from Patroni's view of them.

Invariant: the condition is true only if every member gives evidence. It is a warning, and delays no rollout.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from pgherd.api.conditions import ConditionType, Reason
from pgherd.api.manifest.postgresql import Postgresql
from pgherd.facts.instances import Instance
from pgherd.facts.members import Member, MemberRole
from pgherd.facts.recovery_review import review_command
from pgherd.facts.reports.replication_reports import replication_fault, replication_report, timestamp
from pgherd.plan.explain.replication_faults import explain
from pgherd.plan.pair.observation import has_second_writer, source_name
from pgherd.plan.plan import DerivedCondition
from pgherd.plan.status.facts import StatusFacts
from pgjobs.replication import Mode, Stage
from pgjobs.writer import parse_second_writer, record_in

KIND = ConditionType.REPLICATING
_FAULTS: Mapping[str, Reason] = {
    Stage.RECEIVE: Reason.NOT_RECEIVING,
    Stage.REPLAY: Reason.NOT_REPLAYING,
    Stage.DELAY: Reason.NOT_DELAYED,
    Stage.COMMIT: Reason.NOT_SYNCHRONOUS,
}


def replication_conditions(facts: StatusFacts) -> Iterator[DerivedCondition]:
    """Yield the condition, unless the cluster has nothing to replicate."""
    manifest, leader = facts.observed.manifest, facts.observed.leader
    member = leader.member if leader is not None else None
    is_standby = isinstance(manifest, Postgresql) and manifest.is_standby
    if member is not None:
        is_standby = member.role is MemberRole.STANDBY_LEADER
    if conflict := _two_writers(facts, member):
        yield DerivedCondition(KIND, False, Reason.TWO_WRITERS, conflict)
        return
    if (record := record_in(facts.observed.dynamic)) is not None and record.replaced_by:
        return  # it follows no source, and Ready says why
    members = len(facts.observed.instances) if facts.desired is None else facts.desired
    if members == 0 or not (members > 1 or is_standby or replication_fault(member)):
        return
    if member is None:
        yield _unknown("no leader is known")
        return
    verdicts = list(_verdicts(facts, member))
    faults = [one for one in verdicts if one.status is False]
    gaps = [one for one in verdicts if one.reason is Reason.UNKNOWN]
    if worst := faults or gaps or verdicts:
        yield DerivedCondition(
            KIND, worst[0].status, worst[0].reason, "; ".join(dict.fromkeys(one.message for one in worst))
        )
    else:
        yield DerivedCondition(KIND, True, Reason.AS_WANTED, _all_well(member))


def _two_writers(facts: StatusFacts, leader: Member | None) -> str:
    """Describe the conflict that this cluster has found, or that the other one has reported; empty without one."""
    observed, report = facts.observed, replication_report(leader)
    record = record_in(observed.dynamic)
    if facts.context is not None and has_second_writer(observed):
        other = source_name(observed, facts.context)
        command = review_command(observed.key, timestamp(record.promoted_at)) if record and record.rival else ""
        if_meant = f"run {command}" if command and not facts.context.is_standby else "remove spec.standby"
    elif report is not None and report.second_writer:
        other = parse_second_writer(report.second_writer).name
        if_meant = f"see the status of {other}"
    else:
        return ""
    return (
        f"this cluster and {other} both accept writes, so each may have rows that the other lacks. To fix: keep "
        "clients away from one of them and save its rows. Then run pgherd demote CLUSTER --follow OTHER --force for "
        f"it, or recreate it as a standby if that is refused. If both are meant to write, {if_meant}"
    )


def _verdicts(facts: StatusFacts, leader: Member) -> Iterator[DerivedCondition]:
    for instance in sorted(facts.observed.instances, key=lambda one: not one.is_leader):
        if verdict := _of_member(facts, instance):
            yield verdict
    if leader.role is MemberRole.LEADER and not replication_fault(leader):
        yield from _lacking_synchronous(facts)
    if facts.missing:
        yield _unknown(f"{facts.missing} of {facts.desired} members {'does' if facts.missing == 1 else 'do'} not exist")


def _of_member(facts: StatusFacts, instance: Instance) -> DerivedCondition | None:
    """Return what is wrong or unknown. Until its first verdict, a member that streams counts as replicating."""
    member, report = instance.member, replication_report(instance.member)
    if member is None or not instance.is_healthy or instance.is_unresponsive:
        return _unknown(f"{instance.name} is not healthy")
    if report is None:
        return _without_report(facts, instance, member)
    if report.fault:
        message = explain(facts.observed.key.name, member, report.fault, report.complete_until)
        return DerivedCondition(KIND, False, _FAULTS.get(report.fault.stage, Reason.NOT_RECEIVING), message)
    if member.role is MemberRole.LEADER or member.state == "streaming" or report.mode == Mode.ARCHIVE:
        return None
    return _unknown(f"{member.name} does not stream, and is still checking its source")


def _without_report(facts: StatusFacts, instance: Instance, member: Member) -> DerivedCondition:
    """Judge a member of another image, or one without a sampler, by what Patroni says."""
    manifest = facts.observed.manifest
    standby = manifest.spec.standby if isinstance(manifest, Postgresql) else None
    has_only_host = standby is not None and not (standby.s3_wal_path or standby.gs_wal_path)
    should_stream = not member.is_leader or (has_only_host and member.role is MemberRole.STANDBY_LEADER)
    if should_stream and (not instance.streams or member.state == "in archive recovery"):
        fix = f"look for the cause in pgherd logs {facts.observed.key.name} {member.name}"
        return DerivedCondition(KIND, False, Reason.NOT_RECEIVING, f"{member.name} does not stream. To fix: {fix}")
    unchecked = "the age of the data" if standby is not None else "replay and commits"
    message = f"cannot check {unchecked} in pods without the sampler of pgherd's current image"
    return DerivedCondition(KIND, None, Reason.NOT_CHECKED, message)


def _lacking_synchronous(facts: StatusFacts) -> Iterator[DerivedCondition]:
    """Compare Patroni's synchronous standbys with the manifest. The primary only compares itself with Patroni."""
    section = facts.context.postgresql.spec.patroni if facts.context is not None else None
    if section is None or not section.synchronous_mode or not facts.desired:
        return
    desired = min(section.synchronous_node_count or 1, facts.desired - 1)
    present = sum(one.member is not None and one.member.is_synchronous for one in facts.observed.instances)
    if present < desired:
        problem = f"spec.patroni.synchronous_mode is not in force: {present} of {desired} replicas are synchronous"
        fix = "Patroni chooses replicas that stream and have no tag nosync, unless it is paused"
        yield DerivedCondition(KIND, False, Reason.NOT_SYNCHRONOUS, f"{problem}. {fix}")


def _all_well(leader: Member) -> str:
    report = replication_report(leader)
    if leader.role is MemberRole.LEADER:
        return "all replicas keep up with the primary"
    if report is not None and report.mode == Mode.ARCHIVE:
        return f"{leader.name} keeps up with the archive, which gets a commit when its WAL file is complete"
    return f"{leader.name} keeps up with its source"


def _unknown(message: str) -> DerivedCondition:
    return DerivedCondition(KIND, None, Reason.UNKNOWN, message)
