"""Orders the members that have a pending restart (spec lifecycle 3.7, W-14).

A hot standby cannot run with lower values of five parameters than its primary wrote to WAL. Increases must therefore
reach the replicas first, and decreases the primary first. For other parameters replicas go first, so that a bad value
breaks only a replica. Synchronous standbys are the last replicas: commits block until another member replaces one, and
that member should not need a restart afterwards.

A replica starts with the values recorded in its data if these are higher, so restarting it early for a decrease has no
effect. Decreases therefore come last: after any rolling update the primary restarts, and each replica follows
once it has replayed the new values.

Each pass computes the order from the pending changes. With both increases and decreases, it is replicas, primary,
replicas again. A standby cluster cannot go below its source's values, so a decrease alone restarts none of its members.
"""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime, timedelta

from pgherd.facts.instances import Instance
from pgherd.facts.members import Member, MemberRole, PatroniCluster, PendingChange
from pgjobs.member_settings import LIMITS, LIMITS_TAG

AFTER_PRIMARY = timedelta(minutes=1)
"""The longest wait for a replica to replay a restarted primary's values. Spilo does not report them."""


def restart_order(view: PatroniCluster) -> tuple[Member, ...]:
    """Return the members to restart, in order. Each pass restarts only the first."""
    follows = view.leader is not None and view.leader.role is MemberRole.STANDBY_LEADER
    members = sorted(view.members, key=lambda member: member.is_synchronous)
    pending = [member for member in members if member.pending_restart and not (follows and only_decreases(member))]
    leaders = [member for member in pending if member.is_leader]
    smaller = [member for member in pending if not member.is_leader and only_decreases(member)]
    others = [member for member in pending if member not in leaders and member not in smaller]
    return (*others, *leaders, *smaller)


def has_replayed_decreases(member: Member) -> bool:
    """True if the replica reports that its data permits each of its pending values."""
    limits = member.tags.get(LIMITS_TAG)
    if not isinstance(limits, Mapping):
        return False
    return all(
        one.parameter in limits and not _less(one.new, str(limits[one.parameter])) for one in member.pending_changes
    )


def take_smaller_values_at(leader: Instance, since: datetime) -> datetime:
    """Return the earliest time at which restarting a replica applies decreased values.

    ``since`` is the start of the current change. Shortly after it, the primary may report no pending restart only
    because its Patroni has not loaded the change yet.
    """
    started = datetime.fromisoformat(leader.started_at) if leader.started_at else since
    return max(since, started) + AFTER_PRIMARY


def only_decreases(member: Member) -> bool:
    """True if all pending changes decrease hot standby parameters. False if Patroni does not list them."""
    changes = member.pending_changes
    return bool(changes) and decreases(changes) == changes


def decreases(changes: tuple[PendingChange, ...]) -> tuple[PendingChange, ...]:
    """Return the decreases of hot standby parameters, which the primary must apply first."""
    return tuple(change for change in changes if change.parameter in LIMITS and _less(change.new, change.old))


def _less(new: str, old: str) -> bool:
    try:
        return int(new) < int(old)
    except ValueError:
        return False
