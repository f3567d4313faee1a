"""Writes the records of :mod:`.records` to the claims, and marks the claims before a switch."""

from __future__ import annotations

from collections.abc import Container, Iterator, Sequence

from msgspec.structs import replace

from pgherd.facts.objects.operations import PostgresOperation
from pgherd.facts.observed import Observed
from pgherd.facts.records.previous_copies import CopyRecord, Rows, annotation_of, stored_copies
from pgherd.plan.annotate import annotate
from pgherd.plan.cluster import Cluster
from pgherd.plan.previous_data.records import (
    current_identifier,
    has_volume,
    is_planned,
    may_still_switch,
    members_with_volumes,
    records_of,
)
from pgherd.plan.steps import PatchObject
from pgjobs.keys import KEPT_COPIES


class RecordCopies(PatchObject):
    """Write the records of one claim. That follows other steps, and is no change of its own."""

    @property
    def is_routine(self) -> bool:
        return True


def plan_records(cluster: Cluster, *, acting: Container[str]) -> Iterator[PatchObject]:
    """Bring each claim's records up to date. ``acting`` names the operations that take a step in this pass."""
    observed = cluster.observed
    switch = _coming_switch(observed, acting)
    for member in members_with_volumes(observed):
        records = records_of(observed, member)
        if switch and has_volume(observed, member) and all(one.operation != switch.metadata.uid for one in records):
            mark = _mark(observed, switch, member, keeps_copy=any(not one.diverged for one in records))
            records = (*(one for one in records if one.identifier != mark.identifier), mark)
        yield from _write(cluster, member, records)


def give_up(cluster: Cluster, member: str, identifiers: Container[str]) -> Iterator[PatchObject]:
    """Record that these copies may be deleted. That happens when the member runs again, or with its volume."""
    records = [
        replace(one, rows=Rows.GIVEN_UP, expires=cluster.now.replace(microsecond=0))
        if one.identifier in identifiers
        else one
        for one in records_of(cluster.observed, member)
    ]
    return _write(cluster, member, records)


def _coming_switch(observed: Observed, acting: Container[str]) -> PostgresOperation | None:
    """Return the operation that has started and not switched. A volume that appears later never had the old data."""
    started = (one for one in observed.operations or () if one.is_running or one.metadata.name in acting)
    if (operation := next((one for one in started if may_still_switch(one)), None)) is None:
        return None
    stored = (one for claim in observed.claims.values() for one in stored_copies(claim))
    has_switched = any(one.operation == operation.metadata.uid and not is_planned(observed, one) for one in stored)
    return None if has_switched else operation


def _mark(observed: Observed, switch: PostgresOperation, member: str, *, keeps_copy: bool) -> CopyRecord:
    leader, may_take_over = observed.leader, keeps_copy and switch.spec.action == "Revert"
    return CopyRecord(
        identifier=current_identifier(observed),
        version=observed.server_version,
        operation=switch.metadata.uid,
        rows=Rows.UNKNOWN,
        of_replica=leader is not None and leader.is_healthy and leader.name != member and not may_take_over,
    )


def _write(cluster: Cluster, member: str, records: Sequence[CopyRecord]) -> Iterator[PatchObject]:
    observed, now = cluster.observed, cluster.now.replace(microsecond=0)
    dated = [one if one.since or is_planned(observed, one) else replace(one, since=now) for one in records]
    claim, text = observed.claim_used_by(member), annotation_of(sorted(dated, key=lambda one: one.identifier))
    if claim is not None and claim.metadata.annotations.get(KEPT_COPIES) != text:
        reason = "; ".join(_describe(observed, one) for one in dated) or f"{member} keeps none"
        what = "record the previous data"
        yield annotate(claim, {KEPT_COPIES: text}, reason, what, step=RecordCopies, if_unchanged=True)


def _describe(observed: Observed, copy: CopyRecord) -> str:
    if is_planned(observed, copy):
        return "the current data may be set aside"
    return {
        Rows.UNKNOWN: "the member has not reported what it keeps",
        Rows.UNIQUE: "it may have rows that exist nowhere else",
        Rows.CARRIED: "the upgrade has carried its rows",
        Rows.GIVEN_UP: "the user has given it up",
    }[copy.rows]
