"""Tells the failures that are retried forever from the problems that pass by themselves."""

from __future__ import annotations

from pgherd.conditions.details import Details
from pgherd.facts.observed import Observed

REFUSED = Details(stuck=True, refused_by_kubernetes=True)


def member_failures(observed: Observed) -> Details:
    """Return the details of a condition that reports the members."""
    unhealthy = [one for one in observed.instances if not one.is_healthy]
    pods = (observed.child("Pod", one.name) for one in unhealthy)
    claims = (claim for one in unhealthy for claim in observed.claims_of(one.name).values())
    is_refused = any(map(observed.refusal_of, (observed.statefulset, *pods, *claims)))
    fails = any(one.has_container_error or (one.member is not None and one.member.start_failure) for one in unhealthy)
    return Details(stuck=is_refused or fails, refused_by_kubernetes=is_refused)


def pod_failures(observed: Observed) -> Details:
    """Return the details of a condition that reports the poolers too."""
    members = member_failures(observed)
    poolers = [one for one in observed.poolers if one.problem]
    is_refused = members.refused_by_kubernetes or any(one.is_refused for one in poolers)
    fails = members.stuck or any(one.has_container_error for one in poolers)
    return Details(stuck=is_refused or fails, refused_by_kubernetes=is_refused)
