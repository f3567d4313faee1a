"""Checks a step that releases a pod or a volume again, because a claim may have been deleted since the observation."""

from __future__ import annotations

from dataclasses import replace

from pgherd.errors import Conflict
from pgherd.facts.observed import Observed
from pgherd.kube.claims import read_claims
from pgherd.kube.client import Kube
from pgherd.plan.releases import released_by
from pgherd.plan.steps import Step
from pgherd.plan.volumes.last_copy import CLAIM, NOTHING, why_not_release


async def confirm_release(kube: Kube, observed: Observed, step: Step) -> None:
    """Raise Conflict if the step would endanger the last copy of the data. An error of the read propagates."""
    release = released_by(observed, step)
    if release == NOTHING:
        return
    names = [name for instance in observed.instances for name in observed.claim_names_of(instance.name)]
    claims = await read_claims(kube, observed.key.namespace, names)
    current = replace(observed, children={**observed.children, CLAIM: claims}, uncached_claims={})
    if reason := why_not_release(current, release):
        raise Conflict(reason, code=409)
