"""Ends an election that Patroni cannot decide, because the data of a member was replaced.

:func:`pgjobs.right_to_lead.compare` decides. This module gets all members to report, and passes the result on.

Invariant: nothing here waits for an operation or a maintenance window, because the cluster accepts no writes.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

from pgherd.facts.admission import awaits_data
from pgherd.facts.election import election, is_unproven
from pgherd.facts.observed import Observed
from pgherd.plan.cluster import Cluster
from pgherd.plan.explain.diagnosis import state, why_missing
from pgherd.plan.steps import Step, Wait
from pgjobs.right_to_lead import Grant

RECHECK = 2.0
"""Seconds. A member's report changes no object, so it starts no pass."""


@dataclass(frozen=True, kw_only=True)
class GrantLead(Step):
    """Let a member take the free lock. It refuses if any member has led since the reports, or if its data changed."""

    member: str
    address: str
    grant: Grant

    @property
    def subject(self) -> str:
        return f"Pod/{self.member}"

    def describe(self) -> str:
        return f"let {self.member} lead"


def plan_election(cluster: Cluster) -> Iterator[Step]:
    """Give the lead to the member with the newest data, once all have reported."""
    observed = cluster.observed
    found = election(observed)
    comparison = found.comparison if found is not None else None
    if comparison is not None and comparison.grant is not None:
        yield GrantLead(
            reason=f"{_replaced(comparison.unproven)}, and no volume has newer data than that of {comparison.newest}",
            member=comparison.newest,
            address=observed.address_of(comparison.newest),
            grant=comparison.grant,
        )
    if comparison is not None or _awaits_reports(observed):
        yield Wait(reason="comparing the data of all members", seconds=RECHECK)


def members_to_compare(cluster: Cluster) -> int:
    """Return how many members must run for the comparison; 0 if it needs none, or if the cluster is to stop anyway."""
    observed, found = cluster.observed, election(cluster.observed)
    is_shrinking_to_stop = cluster.stops and len(observed.instances) > 1
    if found is None or found.comparison is None or not found.is_stuck:
        return 0
    return found.size if not cluster.stops or is_shrinking_to_stop else 0


def needs_parallel_start(observed: Observed) -> bool:
    """True while ``ordered_ready`` would keep a member from starting. Without a leader, no replica becomes ready."""
    found, live = election(observed), observed.statefulset
    if found is None and awaits_data(observed):
        return True
    if found is None and not _awaits_reports(observed):
        return False
    if live is not None and live.spec.pod_management_policy == "Parallel":
        return True
    present = {instance.ordinal for instance in observed.instances}
    size = found.size if found else len(present) + 1
    last = size if live is None else live.spec.replicas
    missing = max((ordinal for ordinal in range(last) if ordinal not in present), default=-1)
    is_stuck = found.is_stuck if found else any(one.has_no_readable_data for one in observed.instances)
    return is_stuck and any(one.ordinal < missing and not one.ready for one in observed.instances)


def describe_election(observed: Observed) -> str:
    """Say what the comparison waits for, and how the user can end the wait; empty if none is needed."""
    found = election(observed)
    comparison = found.comparison if found is not None else None
    if comparison is None:
        return ""
    newest, cause = comparison.newest, _replaced(comparison.unproven)
    failover = f"pgherd failover {observed.key.name} --to"
    if comparison.missing:
        missing = ", ".join(f"{name} ({_why_silent(observed, name)})" for name in comparison.missing)
        accept = f", or give up any commits that only they have: {failover} {newest}" if newest else ""
        return (
            f"{cause}, so the member with the newest data leads once all have reported. "
            f"Still missing: {missing}. To fix: start the missing members{accept}"
        )
    if comparison.competing:
        return (
            f"{cause}, and {newest} and {', '.join(comparison.competing)} were promoted independently, so each may "
            f"have commits that the other lacks. To fix: save the rows that you need, then run {failover} MEMBER"
        )
    if not newest:
        return f"{cause}, and no other member has the cluster's data. Members restore the archive if they can"
    return f"{cause}, and {newest} is about to lead, because it has the newest data"


def _replaced(members: tuple[str, ...]) -> str:
    return f"the data of {', '.join(members)} was lost or replaced"


def _awaits_reports(observed: Observed) -> bool:
    """True if a comparison will be needed unless a member wins the race."""
    has_lost_leader = observed.leader is None and observed.known_state.is_initialized
    return has_lost_leader and any(is_unproven(observed, instance) for instance in observed.instances)


def _why_silent(observed: Observed, name: str) -> str:
    instance = next((one for one in observed.instances if one.name == name), None)
    if instance is None:
        return why_missing(observed) or "it has no pod yet"
    if instance.has_no_readable_data:
        return "it has no readable data; see its log"
    if instance.status is not None and instance.status.role == "uninitialized":
        return "it restores the archive, which may have later commits"
    if instance.status is not None and instance.status.state == "running":
        return "it still replays WAL, or its image is too old to report"
    return state(observed, instance)
