"""Handing the leadership over: every plan that moves it does so here.

Invariant: whatever the reason is, the new leader has all acknowledged rows, and will not have to hand over again
itself. So the choice joins what Patroni says of the members (:mod:`pgherd.plan.leadership.candidates`) with what their
pods and nodes say.
"""

from __future__ import annotations

from collections.abc import Mapping
from types import MappingProxyType

from pgherd.facts.instances import Instance
from pgherd.facts.members import PatroniCluster
from pgherd.facts.observed import Observed
from pgherd.plan.leadership.candidates import NoCandidate, choose_candidate
from pgherd.plan.steps import Switchover


def hand_over(
    observed: Observed, patroni: PatroniCluster, reason: str, avoid: Mapping[str, str] = MappingProxyType({})
) -> Switchover | NoCandidate:
    """The switchover from the present leader, or why there is none. ``avoid``: further members, name → why not."""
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
    """Members that must not get the leadership, whatever Patroni says of them: name → why.

    It names members for as long as their pods exist, and says of a dead one what was true when it was last heard. And
    who hands over to a member on a node that is about to go has to hand over again, maybe back, and so on for ever.
    """
    unfit_members = {}
    for instance in observed.instances:
        if instance.terminating or instance.node in observed.leaving:
            unfit_members[instance.name] = "is about to go away"
        elif not instance.running or instance.lost:
            unfit_members[instance.name] = instance.trouble or "its container does not run"
        elif not instance.is_leader and _runs_without_streaming(instance):
            unfit_members[instance.name] = "it runs, but does not stream from the leader"
    return unfit_members


def _runs_without_streaming(instance: Instance) -> bool:
    """What the leader wrote since this member's base backup would be lost with a switchover. Its lag is no warning,
    because the leader tells its position only once in a while."""
    return instance.member is not None and instance.member.state == "running" and not instance.streams
