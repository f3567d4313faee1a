"""When a cluster is looked at again.

Invariant: what fails for good (a refused annotation, a status that may not be written) does not slow down what goes on
beside it. Its own next try comes later and later; what the plan waits for, or what was not well, is looked at as soon
as without the failure, because Patroni and PostgreSQL do not tell that they are ready. A server that asks for patience
gets it in any case.
"""

from __future__ import annotations

import logging
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime

from pgherd.api.operation import Phase
from pgherd.controllers.report import is_passing
from pgherd.errors import PgherdError
from pgherd.facts.key import Key
from pgherd.facts.temporary_clone import expiry_of
from pgherd.kube.queue import Queue
from pgherd.planning.passes import PlannedPass

logger = logging.getLogger(__name__)

SOON = 1.0
"""Seconds after which a pass that changed something is checked by the next one, whatever events arrive; and after
which Patroni has heard, too, what an event told us."""
LISTED = 60.0
"""Seconds until privileges that the manifest lists are compared again: nobody tells when somebody takes one away."""
LOOK_AGAIN = 15.0
"""Seconds until the next look at a cluster that is not well: Patroni's and PostgreSQL's answers cause no events."""

OPERATION = 5.0
"""Seconds until the next look while an operation cannot begin: a member that has caught up causes no event."""


@dataclass(frozen=True)
class PassEnd:
    """What decides when to look again, beside the plan.

    ``errors``: what failed. ``changed``: something was done. ``heard``: an event had told of a change of which Patroni
    learns by itself, maybe later than we did.
    """

    errors: Sequence[PgherdError] = ()
    changed: bool = False
    heard: bool = False


def schedule(queue: Queue[Key], planned: PlannedPass, end: PassEnd) -> None:
    """Say when the cluster is looked at again."""
    key = planned.observed.key
    pause = planned.plan.wait
    if pause is None and _operation_waits(planned):
        pause = OPERATION
    if pause is None and planned.unsettled:
        pause = LOOK_AGAIN
    if pause is None and planned.context is not None and planned.context.postgresql.spec.grants:
        pause = LISTED
    # What was done in a pass with a failure may be done and refused in each pass: that alone is no reason to hurry.
    if end.heard or (end.changed and not end.errors):
        pause = SOON if pause is None else min(pause, SOON)
    patience = max((getattr(error, "retry_after", None) or 0.0 for error in end.errors), default=0.0)
    if end.errors:
        queue.retry(key, at_least=patience)
    else:
        queue.forget(key)
    if pause is not None:
        queue.add_after(key, max(pause, patience))
    if (seconds := _time_left(planned)) is not None:
        queue.add_after(key, seconds)
    for error in end.errors:
        logger.log(logging.INFO if is_passing(error) else logging.WARNING, "%s: %s", key, error)


def _time_left(planned: PlannedPass) -> float | None:
    """Seconds until a look into the past goes; None for every other cluster, and when its time is over."""
    resource = planned.observed.resource
    until = expiry_of(resource.metadata.annotations) if resource is not None else None
    left = (until - datetime.now(UTC)).total_seconds() if until is not None else 0.0
    return left + SOON if left > 0 else None


def _operation_waits(planned: PlannedPass) -> bool:
    """For members. Approval comes with an event, and an upgrade waits for another release."""
    return any(
        operation.status.phase == Phase.PENDING
        and operation.spec.approved is not False
        and operation.spec.action != "Upgrade"
        for operation in planned.observed.operations or ()
    )
