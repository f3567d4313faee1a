"""Schedules a cluster's next pass.

Invariant: a permanent failure, such as a forbidden status update, does not slow down other work. The failure backs off,
but waits and unhealthy members are polled as usual, because Patroni and PostgreSQL send no events. ``Retry-After`` is
always respected.
"""

from __future__ import annotations

import logging
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime

from pgherd.api.conditions import ConditionType
from pgherd.api.operation import Phase
from pgherd.conditions.details import details_of
from pgherd.controllers.report import is_transient
from pgherd.errors import PgherdError
from pgherd.facts.key import Key
from pgherd.facts.memory_kills import REPORTED_FOR, memory_kills
from pgherd.facts.objects.postgresql import PostgresqlResource
from pgherd.facts.temporary_clone import expiry_of
from pgherd.kube.queue import Queue
from pgherd.plan.pair.observation import poll_interval
from pgherd.planning.passes import PlannedPass

logger = logging.getLogger(__name__)

SOON = 1.0
"""Seconds until the pass that verifies a change. By then Patroni has also seen the event that woke us."""
LISTED = 60.0
"""Seconds between checks of ``spec.grants`` and of other namespaces' consent, whose changes cause no event."""
UNHEALTHY_INTERVAL = 15.0
"""Seconds between passes over an unhealthy cluster."""
LAG = 5.0
"""Seconds between checks of ``spec.maxReplicaLag``, because a growing lag causes no event."""
LOADING = 2.0
"""Seconds between passes while the members load new parameters."""
OPERATION = 5.0
"""Seconds between passes while an operation is pending, because a member catching up causes no event."""


@dataclass(frozen=True)
class PassEnd:
    """The results of a pass that affect scheduling.

    ``changed`` is True if a step ran. ``heard`` is True after an event that Patroni may not have seen yet.
    ``resource`` is the cluster with the status that this pass leaves. ``has_gaps`` is True while that status keeps a
    condition whose evidence has ended.
    """

    errors: Sequence[PgherdError] = ()
    changed: bool = False
    heard: bool = False
    resource: PostgresqlResource | None = None
    has_gaps: bool = False


def schedule(queue: Queue[Key], planned: PlannedPass, end: PassEnd) -> None:
    """Queue the cluster's next pass."""
    key = planned.observed.key
    pause = planned.plan.wait
    if pause is None and _operation_waits(planned):
        pause = OPERATION
    if pause is None and planned.unsettled:
        pause = UNHEALTHY_INTERVAL
    if pause is None or pause > UNHEALTHY_INTERVAL:
        pause = (
            UNHEALTHY_INTERVAL
            if end.has_gaps or _may_stall(end.resource) or planned.observed.refusals.is_waiting
            else pause
        )
    has_grants = planned.context is not None and planned.context.postgresql.spec.grants
    if pause is None and (has_grants or planned.observed.recipients):
        pause = LISTED
    if planned.context is not None and planned.context.postgresql.spec.max_replica_lag and planned.observed.instances:
        pause = LAG if pause is None else min(pause, LAG)
    if planned.context is not None and (polled := poll_interval(planned.observed, planned.context)) is not None:
        pause = polled if pause is None else min(pause, polled)
    if _loads_parameters(end.resource):
        pause = LOADING if pause is None else min(pause, LOADING)
    # A failing pass may repeat the same steps every time, so they do not justify an early retry.
    if may_hear_late(planned, end) or (end.changed and not end.errors):
        pause = SOON if pause is None else min(pause, SOON)
    patience = max((getattr(error, "retry_after", None) or 0.0 for error in end.errors), default=0.0)
    if end.errors:
        queue.retry(key, at_least=patience)
    else:
        queue.reset_backoff(key)
    if pause is not None:
        queue.add_after(key, max(pause, patience))
    if (seconds := _time_left(planned)) is not None:
        queue.add_after(key, seconds)
    for error in end.errors:
        logger.log(logging.INFO if is_transient(error) else logging.WARNING, "%s: %s", key, error)


def may_hear_late(planned: PlannedPass, end: PassEnd) -> bool:
    """True if a running Patroni may have answered before it saw the event that caused this pass."""
    return end.heard and any(instance.address for instance in planned.observed.instances)


def _may_stall(resource: PostgresqlResource | None) -> bool:
    """True while a problem is timed. No event announces that it has lasted long enough to count as a failure."""
    problem = resource.condition(ConditionType.STALLED) if resource is not None else None
    return problem is not None and problem["status"] == "Unknown"


def _loads_parameters(resource: PostgresqlResource | None) -> bool:
    """True while ``RolledOut`` waits for Patroni's next loop, which may cause no event."""
    condition = resource.condition(ConditionType.ROLLED_OUT) if resource is not None else None
    details = details_of([condition or {}], ConditionType.ROLLED_OUT)
    return bool(details.loading or details.loading_until)


def _time_left(planned: PlannedPass) -> float | None:
    """Return the seconds until a temporary clone or the report of a killed container expires, if that lies ahead."""
    resource, now = planned.observed.resource, datetime.now(UTC)
    until = expiry_of(resource.metadata.annotations) if resource is not None else None
    ends = (until, *(at + REPORTED_FOR for at in memory_kills(planned.observed.pods).values()))
    return min(((end - now).total_seconds() + SOON for end in ends if end is not None and end > now), default=None)


def _operation_waits(planned: PlannedPass) -> bool:
    """True if an operation waits for members, or has a worker that can fall silent.

    Approvals and upgrades need no polling.
    """
    return any(
        (
            operation.status.phase == Phase.PENDING
            and operation.spec.approved is not False
            and operation.spec.action != "Upgrade"
        )
        or (operation.is_running and operation.runs_beside_queue)
        for operation in planned.observed.operations or ()
    )
