"""Lets the candidate of a switchover copy the logical slots that it lacks first."""

from __future__ import annotations

from contextlib import suppress
from http import HTTPStatus

from pgherd.act.waiting import becomes_true
from pgherd.errors import PatroniError, Unreachable
from pgherd.facts.observed import Observed
from pgherd.patroni.client import Members
from pgherd.plan.leadership.candidates import obstacle_to_lead
from pgherd.plan.slots import slots_needed_by
from pgherd.plan.steps import Switchover
from pgjobs.slots import COPIED

COPIED_WITHIN = 60.0
"""Seconds. The candidate continues a longer copy, and the next pass waits again."""
READY_WITHIN = 45.0
"""Seconds in which the restarted candidate must be able to take over again."""


async def copy_before(patroni: Members, observed: Observed, step: Switchover) -> None:
    """Return once the candidate has the slots, or if its image cannot copy them.

    :raises PatroniError: the copy has failed.
    :raises Unreachable: it is not complete yet.
    """
    if not (names := slots_needed_by(observed, step.candidate)) or not step.candidate_address:
        return
    candidate = patroni.at(step.candidate_address)

    async def has_copies() -> bool:
        return await candidate.copy_slots() == COPIED

    async def is_ready() -> bool:
        # Patroni may restart the candidate once more, for a declared slot. That ends the copies, so ask again.
        if not await _can_lead(patroni, observed, step):
            return False
        return await becomes_true(READY_WITHIN, has_copies) and await _can_lead(patroni, observed, step)

    try:
        if not await becomes_true(COPIED_WITHIN, has_copies):
            raise Unreachable(f"{step.candidate} is still copying the logical replication slots {', '.join(names)}")
        if not await becomes_true(READY_WITHIN, is_ready):
            raise Unreachable(f"{step.candidate} has copied the logical replication slots, but cannot take over yet")
    except PatroniError as refusal:
        if refusal.code == HTTPStatus.NOT_IMPLEMENTED:
            return
        problem = f"{step.candidate} cannot copy the logical replication slots {', '.join(names)}: {refusal}"
        fix = "remove that cause. If a slot's consumer is gone for good, drop the slot"
        anyway = f"run patronictl failover --force --candidate {step.candidate} in a database pod"
        raise PatroniError(f"{problem}. To fix: {fix}. To accept the loss: {anyway}") from refusal


async def _can_lead(patroni: Members, observed: Observed, step: Switchover) -> bool:
    """If the restart has made another replica synchronous, that one is asked to return the role."""
    view = await patroni.at(step.address).view()
    candidate = next((member for member in view.members if member.name == step.candidate), None)
    if view.leader is None or view.leader.name != step.leader:
        return True  # Patroni refuses the request
    if candidate is None or candidate.state != "streaming" or candidate.tags.get("nosync"):
        return False
    other = next((member for member in view.members if member.is_synchronous), None)
    if other is not None and not candidate.is_synchronous:
        with suppress(PatroniError):
            await patroni.at(observed.address_of(other.name)).step_aside()
        return False
    return not obstacle_to_lead(candidate, view.leader, view.dynamic)
