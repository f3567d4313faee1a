"""Checks a step that releases a pod or a volume again, because a claim may have been deleted since the observation."""

from __future__ import annotations

from dataclasses import replace

from pgherd.errors import Conflict
from pgherd.facts.observed import Observed
from pgherd.kube.claims import read_claims
from pgherd.kube.client import Kube
from pgherd.plan.releases import obstacle_to, released_by
from pgherd.plan.steps import Step
from pgherd.plan.volumes.last_copy import CLAIM, NOTHING


async def confirm_release(kube: Kube, observed: Observed, step: Step) -> None:
    """Raise Conflict if the step would endanger the last copy or previous data. An error of the read propagates."""
    if released_by(observed, step) == NOTHING:
        return
    names = [name for instance in observed.instances for name in observed.claim_names_of(instance.name)]
    claims = await read_claims(kube, observed.key.namespace, names)
    current = replace(observed, children={**observed.children, CLAIM: claims}, uncached_claims={})
    if reason := obstacle_to(current, step):
        raise Conflict(reason, code=409)
