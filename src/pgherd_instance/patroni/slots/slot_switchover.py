"""Refuses a switchover that would lose a logical slot, whoever has requested it.

The operator lets the candidate copy the slots first, but ``patronictl switchover`` does not. So each member lists in
``GET /patroni`` the slots with which it could take over, and the primary compares them with its own. It does so when
the request arrives, and again when it is due. A failover is never refused: it is how a user accepts the loss.
"""

from __future__ import annotations

import logging
from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Any

from pgherd_instance.patroni.slots.client_slots import SLOTS
from pgherd_instance.patroni.slots.slot_handover import HANDOVER
from pgherd_instance.postgres import logical_slots
from pgherd_instance.system.patching import Original, wrap

logger = logging.getLogger(__name__)

STATUS_KEY = "copied_slots"
"""A member without this key has an image that cannot copy slots. It is not refused, or no rollback could end."""


def add_copies(own_status: Original, handler: Any, retry: bool = False) -> Any:
    return {**own_status(handler, retry), STATUS_KEY: sorted({*SLOTS.current, *HANDOVER.followed})}


def check_request(check: Original, handler: Any, cluster: Any, *request: Any) -> Any:
    """Give the client the reason. This knows only the slots of the last cycle, so :func:`check_when_due` decides."""
    _, candidate, action = request
    refusal = check(handler, cluster, *request)
    if refusal or action != "switchover":
        return refusal
    return _refusal(handler.server.patroni.ha, cluster, candidate, SLOTS.of_primary or {}) or None


def check_when_due(process: Original, ha: Any) -> Any:
    """Check the stored request against the present slots. If they cannot be read, Patroni repeats its cycle later."""
    request = ha.cluster.failover
    # Patroni sleeps through the last loop_wait of a schedule.
    is_due = request and request.leader and seconds_until(request) <= ha.dcs.loop_wait + 1
    if is_due and ha.state_handler.is_primary():
        slots = logical_slots.by_name(ha.state_handler.query(logical_slots.QUERY, retry=False))
        if refusal := _refusal(ha, ha.cluster, request.candidate, slots):
            withdraw(ha, refusal)
            return None
    return process(ha)


def install() -> None:
    wrap("patroni.ha.Ha.process_manual_failover_from_leader", check_when_due)


def seconds_until(request: Any) -> float:
    """Return the time until a stored switchover or failover is due."""
    return (request.scheduled_at - datetime.now(UTC)).total_seconds() if request.scheduled_at else 0.0


def withdraw(ha: Any, reason: str) -> None:
    logger.warning("the switchover is cancelled: %s", reason)
    ha.dcs.manual_failover("", "", version=ha.cluster.failover.version)


def _refusal(ha: Any, cluster: Any, candidate: str | None, slots: Mapping[str, logical_slots.LogicalSlot]) -> str:
    """Say which slots the candidate lacks. If the request names none, any replica may win."""
    needed = {name for name, slot in slots.items() if slot.is_usable}
    replicas = (one for one in cluster.members if one.name != ha.state_handler.name)
    candidates = [one for one in replicas if (one.name == candidate if candidate else not one.nofailover)]
    for status in ha.fetch_nodes_statuses(candidates) if needed else ():
        if not status.reachable:
            return (
                f"{status.member.name} does not answer, so it may lack the logical replication slots. "
                "To fix: name a candidate that answers"
            )
        if lacking := sorted(needed - set(status.data.get(STATUS_KEY, needed))):
            return (
                f"{status.member.name} has no copy of the logical replication slots {', '.join(lacking)}, so their "
                "unread changes would be lost. To fix: use pgherd switchover, which copies them first. To accept the "
                f"loss: patronictl failover --force --candidate {status.member.name}"
            )
    return ""
