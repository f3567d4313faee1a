"""Builds the switchover step for every concern that changes the leader.

Invariant: the new leader has all acknowledged rows and will not need another switchover itself. The choice therefore
combines Patroni's view (:mod:`pgherd.plan.leadership.candidates`) with the state of pods and nodes.
"""

from __future__ import annotations

from collections.abc import Mapping
from types import MappingProxyType

from pgherd.api.manifest.checks import DATABASE_CONTAINER
from pgherd.facts.instances import Instance
from pgherd.facts.members import PatroniCluster
from pgherd.facts.minor_versions import older_members
from pgherd.facts.objects.requested_images import requested_images
from pgherd.facts.observed import Observed
from pgherd.plan.comparison.template import images
from pgherd.plan.leadership.candidates import NoCandidate, choose_candidate
from pgherd.plan.steps import Switchover
from pgjobs.older_servers import HARM


def hand_over(
    observed: Observed, patroni: PatroniCluster, reason: str, avoid: Mapping[str, str] = MappingProxyType({})
) -> Switchover | NoCandidate:
    """Return a switchover, or why none is possible. ``avoid`` maps further excluded members to a reason."""
    leader = observed.leader
    if leader is None:
        return NoCandidate("the cluster has no leader", {})
    candidate = choose_candidate(patroni, unfit(observed) | dict(avoid))
    if isinstance(candidate, NoCandidate):
        return candidate
    return Switchover(
        reason=reason,
        leader=candidate.leader,
        candidate=candidate.name,
        address=leader.address,
        candidate_address=observed.address_of(candidate.name),
    )


def unfit(observed: Observed) -> dict[str, str]:
    """Return the members that must not be promoted regardless of Patroni's view, each with a reason.

    Patroni lists a dead member with its last known state as long as the pod exists. A member on a draining node would
    need another switchover, and the leader could bounce between such nodes forever.
    """
    unfit_members = _not_updated(observed)
    for instance in observed.instances:
        if instance.terminating or instance.node in observed.leaving:
            unfit_members[instance.name] = "is about to go away"
        elif not instance.running or instance.lost:
            unfit_members[instance.name] = instance.trouble or "its container is not running"
        elif not instance.is_leader and _runs_without_streaming(instance):
            unfit_members[instance.name] = "it runs, but does not stream from the leader"
        elif instance.status is not None and instance.status.failsafe:
            unfit_members[instance.name] = "it is still in failsafe mode after an outage of Patroni's store"
    return unfit_members


def _not_updated(observed: Observed) -> dict[str, str]:
    """Return the members that would harm the leader's data, and that the rolling update has yet to replace."""
    older, leader, live = older_members(observed), observed.leader, observed.statefulset
    if not older or live is None or leader is None or leader.name in older or not leader.is_healthy:
        return {}
    desired = images({"spec": {"template": live.requested_template}}).get(DATABASE_CONTAINER)
    return {
        one.name: f"it still runs PostgreSQL {older[one.name]}, which {HARM}"
        for one in observed.instances
        if one.name in older and {**one.images, **requested_images(one.annotations)}.get(DATABASE_CONTAINER) != desired
    }


def _runs_without_streaming(instance: Instance) -> bool:
    """True if the member is not streaming yet, so a switchover would lose the writes since its base backup.

    Its lag does not show this, because the leader publishes its position only periodically.
    """
    return instance.member is not None and instance.member.state == "running" and not instance.streams
