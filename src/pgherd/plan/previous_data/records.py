"""Derives the copies of previous data from the records on the claims, the reports of the pods and the operations.

Invariant: a record ends only when its member serves the current data and does not report that copy, or when its switch
has not taken place. A pod that is missing or starting changes nothing. Each pass derives the records again, so they
guard the data before they are written, and as far as the operations tell if they cannot be written.

==========================================  ================================================================
Event                                       Record
==========================================  ================================================================
An upgrade, restore or rollback starts      *planned* on every claim. It guards nothing yet.
The cluster has another system identifier   ``UNKNOWN``
The member reports the copy                 ``UNIQUE``
It reports it as carried, and the upgrade   ``CARRIED``, with the end of the rollback period
that has set it aside succeeds
The member reports diverged commits         ``UNIQUE``, under the name of their copy
The user confirms while the member is down  ``GIVEN_UP``
The member serves without reporting it      none
==========================================  ================================================================
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

from msgspec.structs import replace

from pgherd.api.operation import Phase
from pgherd.facts.instances import Instance
from pgherd.facts.objects.operations import PostgresOperation
from pgherd.facts.observed import Observed
from pgherd.facts.records.previous_copies import CopyRecord, Rows, stored_copies
from pgherd.facts.reports.upgrades import PreviousData, previous_data
from pgherd.fields.operation_stages import StageName
from pgjobs.diverged import Diverged
from pgjobs.keys import UPGRADE_SUCCEEDED_AT
from pgjobs.values import parse_time

ROLLBACK_PERIOD = timedelta(days=7)
_LAST_TIME = datetime.max.replace(tzinfo=UTC) - 2 * ROLLBACK_PERIOD
"""A later time would overflow when the period is added."""


@dataclass(frozen=True)
class PreviousCopy:
    """A copy on a member's volume. ``reporter`` is the pod that reports it and can delete it, if there is one."""

    member: str
    copy: CopyRecord
    reporter: Instance | None

    @property
    def is_settled(self) -> bool:
        """True if it is given up, and nothing more can be done until its pod runs."""
        return self.reporter is None and self.copy.rows is Rows.GIVEN_UP


def previous_copies(observed: Observed) -> Iterator[PreviousCopy]:
    """Yield every copy that exists or may exist, also on the claims of members that have no pod."""
    for member in members_with_volumes(observed):
        instance = _instance(observed, member)
        report = previous_data(instance) if instance is not None and instance.running and not instance.lost else None
        for copy in records_of(observed, member):
            if copy.diverged:
                yield PreviousCopy(member, copy, instance if copy.identifier in _diverged_reports(instance) else None)
            elif not is_planned(observed, copy):
                is_reported = report is not None and report.identifier == copy.identifier and not report.awaits
                yield PreviousCopy(member, copy, instance if is_reported else None)


def members_with_volumes(observed: Observed) -> list[str]:
    """Return the members that have a pod or a claim."""
    ordinals = {*observed.volumes.retained, *(instance.ordinal for instance in observed.instances)}
    return [f"{observed.key.name}-{ordinal}" for ordinal in sorted(ordinals)]


def records_of(observed: Observed, member: str) -> tuple[CopyRecord, ...]:
    """Return the records that a member's claim should have, without new plans."""
    stored = stored_copies(observed.claim_used_by(member))
    previous = _of_switches(observed, member, [one for one in stored if not one.diverged])
    return (*previous, *_of_rewinds(observed, member, [one for one in stored if one.diverged]))


def _of_rewinds(observed: Observed, member: str, stored: Sequence[CopyRecord]) -> Iterator[CopyRecord]:
    """Yield the records of diverged data. Patroni publishes the reports together with the member's state."""
    instance = _instance(observed, member)
    reports, known = _diverged_reports(instance), {one.identifier: one for one in stored}
    if instance is None or not _serves_current_data(observed, instance):
        yield from (one for one in stored if one.identifier not in reports and not (one.lacks and reports))
    for name, report in reports.items():
        copy = known.get(name) or CopyRecord(identifier=name, rows=Rows.UNIQUE, since=parse_time(report.since))
        yield replace(copy, version=report.version, diverged=report.commits, lacks=report.lacks)


def _diverged_reports(instance: Instance | None) -> dict[str, Diverged]:
    member = instance.member if instance is not None and instance.running and not instance.lost else None
    return {report.name: report for report in member.diverged} if member is not None else {}


def _of_switches(observed: Observed, member: str, stored: Sequence[CopyRecord]) -> tuple[CopyRecord, ...]:
    instance = _instance(observed, member)
    known = stored or _presumed(observed, member)
    records = {copy.identifier: copy for copy in known if not _is_void(observed, copy)}
    report = previous_data(instance) if instance is not None else None
    recorded = (records.pop(report.identifier, None) or records.pop("", None)) if report is not None else None
    if instance is not None and _serves_current_data(observed, instance):
        records = {identifier: copy for identifier, copy in records.items() if is_planned(observed, copy)}
    if report is not None:
        records[report.identifier] = _with_report(observed, recorded or _adopted(observed, report), report)
    return tuple(_dated(observed, records[identifier]) for identifier in sorted(records))


def is_planned(observed: Observed, copy: CopyRecord) -> bool:
    """True if the operation that would set this data aside is still to switch."""
    operation = _operation(observed, copy)
    is_open = operation is not None and may_still_switch(operation) and _is_only_marked(copy)
    return is_open and (not copy.identifier or current_identifier(observed) in ("", copy.identifier))


def current_identifier(observed: Observed) -> str:
    """Return the system identifier of the data that the cluster serves or waits for; empty if unknown."""
    leader = observed.leader
    served = leader.status.system_identifier if leader is not None and leader.is_healthy and leader.status else ""
    return served or observed.known_state.identifier or ""


def switches(operation: PostgresOperation) -> bool:
    """True if the operation replaces the cluster's data, instead of only checking whether it could."""
    return operation.kind.replaces_data and operation.spec.arguments.get("check") != "true"


def may_still_switch(operation: PostgresOperation) -> bool:
    return switches(operation) and not operation.is_finished and operation.stage is not StageName.REJOINING


def has_volume(observed: Observed, member: str) -> bool:
    """True unless the member's claim is missing or still waits for its first volume."""
    claim, instance = observed.claim_used_by(member), _instance(observed, member)
    return claim is not None and bool(claim.spec.volume_name or (instance is not None and instance.running))


def _serves_current_data(observed: Observed, instance: Instance) -> bool:
    """True if the member's report is complete. A pod reports before Patroni starts and sets the role."""
    if not instance.is_healthy or instance.status is None or not instance.role:
        return False
    return instance.status.system_identifier in ("", current_identifier(observed))


def _is_only_marked(copy: CopyRecord) -> bool:
    return copy.rows is Rows.UNKNOWN and copy.since is None


def _is_void(observed: Observed, copy: CopyRecord) -> bool:
    """True if the operation has ended or was deleted without a switch."""
    is_current = bool(copy.identifier) and copy.identifier == current_identifier(observed)
    return is_current and _is_only_marked(copy) and not is_planned(observed, copy)


def _with_report(observed: Observed, copy: CopyRecord, report: PreviousData) -> CopyRecord:
    copy = replace(copy, identifier=report.identifier, version=report.version)
    if copy.rows is Rows.GIVEN_UP or (copy.rows is Rows.CARRIED and not report.may_have_unique_rows):
        return copy
    # The member's report is not enough. If the upgrade did not succeed, a replica may lead without those rows.
    if not report.may_have_unique_rows and (success := _success(observed, copy)) is not None:
        return replace(copy, rows=Rows.CARRIED, expires=success + ROLLBACK_PERIOD)
    # A member that awaits a leader reports its data directory, which it may still discard.
    return replace(copy, rows=Rows.UNKNOWN if report.awaits else Rows.UNIQUE, expires=None)


def _success(observed: Observed, copy: CopyRecord) -> datetime | None:
    """Return when the upgrade that has set this copy aside succeeded. A success before its switch is another's."""
    if (operation := _operation(observed, copy)) is not None:
        is_success = operation.spec.action == "Upgrade" and operation.status.phase == Phase.SUCCEEDED
        return parse_time(operation.status.completion_time) if is_success else None
    annotations = observed.resource.metadata.annotations if observed.resource else {}
    noted = parse_time(annotations.get(UPGRADE_SUCCEEDED_AT), default_zone=UTC)  # a user may have edited it
    is_later = noted is not None and copy.since is not None and copy.since <= noted < _LAST_TIME
    return noted if is_later else None


def _dated(observed: Observed, copy: CopyRecord) -> CopyRecord:
    operation = _operation(observed, copy)
    if copy.since is not None or operation is None:
        return copy
    return replace(copy, since=parse_time(operation.status.completion_time))


def _adopted(observed: Observed, report: PreviousData) -> CopyRecord:
    """Return the record of a reported copy that has no mark, as after a switch by pgherd 0.3.0."""
    if report.may_have_unique_rows:
        last = _latest(one for one in _begun(observed) if switches(one) and one.spec.action != "Upgrade")
    else:
        upgrades = (one for one in observed.operations or () if switches(one) and one.status.steps)
        last = _latest(one for one in upgrades if one.spec.arguments.get("to") == observed.server_version)
    if last is not None:
        return CopyRecord(rows=Rows.UNKNOWN, operation=last.metadata.uid)
    # The upper half of a system identifier is the time at which that data was created.
    current = current_identifier(observed)
    created = int(current) >> 32 if current.isdecimal() else 0
    return CopyRecord(rows=Rows.UNKNOWN, since=datetime.fromtimestamp(created % 2**32, UTC))


def _presumed(observed: Observed, member: str) -> tuple[CopyRecord, ...]:
    """Return the copy that the last restore or rollback has left on this member, if its claim has no record."""
    last = _latest(
        one for one in _begun(observed) if switches(one) or (one.spec.action == "Confirm" and not one.diverged)
    )
    claim = observed.claim_used_by(member)
    if last is None or last.spec.action == "Upgrade" or claim is None or not has_volume(observed, member):
        return ()
    facts = {name: value for step in last.status.steps for name, value in step.before.items()}
    if facts.get("member") != member or (claim.metadata.creation_timestamp or "") > (last.status.start_time or ""):
        return ()
    return (CopyRecord(identifier=facts.get("replaces", ""), operation=last.metadata.uid, rows=Rows.UNKNOWN),)


def _begun(observed: Observed) -> Iterator[PostgresOperation]:
    return (one for one in observed.operations or () if one.status.phase in (Phase.RUNNING, Phase.SUCCEEDED))


def _latest(operations: Iterable[PostgresOperation]) -> PostgresOperation | None:
    return max(operations, key=lambda one: (one.status.start_time or "", one.is_running), default=None)


def _operation(observed: Observed, copy: CopyRecord) -> PostgresOperation | None:
    return next((one for one in observed.operations or () if one.metadata.uid == copy.operation), None)


def _instance(observed: Observed, member: str) -> Instance | None:
    return next((instance for instance in observed.instances if instance.name == member), None)
