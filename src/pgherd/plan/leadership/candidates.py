"""Chooses the target of a switchover (spec lifecycle 3.4 and W-11).

Invariant: a candidate has every acknowledged row, and Patroni would accept it. It streams on the leader's timeline, its
lag is known and within the limit, and its tags allow promotion. In synchronous mode it is a synchronous standby. If no
member qualifies, the result has a reason for each one, and the primary stays.

Members that stream and report no fault rank first, then synchronous standbys, then the smallest lag, then the lowest
ordinal.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from pgherd.facts.members import Member, MemberRole, PatroniCluster
from pgherd.facts.reports.replication_reports import replication_fault
from pgherd.facts.unknown import Unknown
from pgherd.plan.explain.replication_faults import symptom
from pgjobs.replication import Cause

DEFAULT_MAXIMUM_LAG = 1048576
"""Bytes; Patroni's default of ``maximum_lag_on_failover``."""

_ORDINAL = re.compile(r"(.*?)(\d+)$")


@dataclass(frozen=True)
class Candidate:
    """The chosen member and the leader that it takes over from: both are preconditions of the switchover."""

    name: str
    leader: str
    lag: int


@dataclass(frozen=True)
class NoCandidate:
    """No member can be promoted. ``reason`` is the summary, and ``obstacles`` has the details per member."""

    reason: str
    obstacles: Mapping[str, str]

    def __str__(self) -> str:
        return "; ".join([self.reason, *(f"{name}: {why}" for name, why in self.obstacles.items())])


def choose_candidate(view: PatroniCluster, avoid: Mapping[str, str] = {}) -> Candidate | NoCandidate:
    """The best candidate for an immediate switchover, or why there is none. ``avoid``: never these, name → why.

    Synchronous mode and the limit of the lag are read from the dynamic configuration in ``view``; while it is unknown
    only a synchronous standby is taken.
    """
    leader = view.leader
    if leader is None:
        return NoCandidate("the cluster has no leader", {})
    obstacles = {}
    candidates = []
    for member in view.members:
        if member is leader:
            continue
        reason = avoid.get(member.name) or obstacle_to_lead(member, leader, view.dynamic)
        if reason:
            obstacles[member.name] = reason
        else:
            candidates.append(member)
    if not candidates:
        return NoCandidate("no member can take over", obstacles)
    best = min(candidates, key=_rank)
    return Candidate(best.name, leader.name, _lag(best))


def obstacle_to_lead(member: Member, leader: Member, dynamic: Mapping[str, Any] | Unknown) -> str:
    """Return why ``member`` cannot replace ``leader``; empty if it can."""
    if member.role not in (MemberRole.SYNC_STANDBY, MemberRole.QUORUM_STANDBY, MemberRole.REPLICA):
        return f"its role is {member.role.value}"
    if member.is_unproven:
        return "its new copy of the data has not caught up yet"
    if not member.is_healthy:
        return f"its state is {member.state or 'unknown'}"
    if not member.may_lead:
        return "its tags forbid it"
    if isinstance(member.timeline, Unknown) or member.timeline != leader.timeline:
        return f"its timeline is {member.timeline}, the leader's is {leader.timeline}"
    # A promotion ends a pause or a delay, but would wait for a stopped process forever.
    if (fault := replication_fault(member)) and fault.cause == Cause.SUSPENDED:
        return f"it {symptom(fault)}"
    # Patroni keeps no synchronous standbys in a standby cluster, whatever its configuration says.
    synchronous = leader.role is not MemberRole.STANDBY_LEADER and (
        isinstance(dynamic, Unknown) or is_synchronous(dynamic)
    )
    if synchronous and member.role is MemberRole.REPLICA:
        unsure = " (whether the cluster is synchronous is unknown)" if isinstance(dynamic, Unknown) else ""
        return f"it is not a synchronous standby{unsure}"
    if isinstance(member.lag, Unknown):
        return f"its lag is {member.lag}"
    if member.lag > (limit := maximum_lag(dynamic)):
        # The actual lag is omitted: this text goes into the status, which would change on every pass.
        return f"it lags by more than maximum_lag_on_failover ({limit} bytes)"
    return ""


def is_synchronous(dynamic: Mapping[str, Any]) -> bool:
    """True if ``synchronous_mode`` is on or ``quorum``."""
    return str(dynamic.get("synchronous_mode", False)).lower() in ("true", "on", "yes", "1", "quorum")


def maximum_lag(dynamic: Mapping[str, Any] | Unknown) -> int:
    """Return ``maximum_lag_on_failover`` in bytes."""
    value = DEFAULT_MAXIMUM_LAG if isinstance(dynamic, Unknown) else dynamic.get("maximum_lag_on_failover")
    try:
        return DEFAULT_MAXIMUM_LAG if value is None else int(value)
    except (TypeError, ValueError):
        return DEFAULT_MAXIMUM_LAG


def _rank(member: Member) -> tuple[bool, bool, int, str, int]:
    ordinal = _ORDINAL.fullmatch(member.name)
    stem, number = (ordinal[1], int(ordinal[2])) if ordinal else (member.name, 0)
    silent = member.state == "running"  # see plan/leadership/handover.py
    return (
        silent or replication_fault(member) is not None,
        member.role is MemberRole.REPLICA,
        _lag(member),
        stem,
        number,
    )


def _lag(member: Member) -> int:
    assert isinstance(member.lag, int), "an unknown lag is an obstacle"
    return member.lag
