"""Moves the synchronous role away from a replica before a step destroys its data.

A replica that only stops does this by itself. But a claim cannot be saved once it is deleted, so the handover comes
first.
"""

from __future__ import annotations

from http import HTTPStatus

from pgherd.errors import PatroniError, Unreachable
from pgherd.facts.members import PatroniCluster
from pgherd.facts.observed import Observed
from pgherd.facts.unknown import Unknown
from pgherd.patroni.client import Members
from pgherd.plan.leadership.candidates import is_synchronous
from pgherd.plan.releases import released_by
from pgherd.plan.steps import Step
from pgherd.plan.volumes.last_copy import volumes_at_risk
from pgjobs.member_settings import KNOWS_TAG


async def hand_over_before(patroni: Members, observed: Observed, step: Step) -> None:
    """Return once commits no longer wait for a member whose data the step destroys.

    :raises Unreachable: the primary has not released the member, and may have failed. The next pass observes that.
    """
    view = observed.patroni
    if not isinstance(view, PatroniCluster) or isinstance(view.dynamic, Unknown) or not is_synchronous(view.dynamic):
        return
    release = released_by(observed, step)
    destroyed = release.erased | (release.recreated & volumes_at_risk(observed).keys())
    for instance in observed.instances:
        member = instance.member
        is_replica = instance.is_healthy and instance.status is not None and instance.status.streams
        if instance.name in destroyed and is_replica and member is not None and member.tags.get(KNOWS_TAG):
            await _step_aside(patroni, instance.address)


async def _step_aside(patroni: Members, address: str) -> None:
    try:
        await patroni.at(address).step_aside()
    except PatroniError as refusal:
        if refusal.code != HTTPStatus.NOT_IMPLEMENTED:  # an older image
            raise Unreachable(str(refusal)) from refusal
