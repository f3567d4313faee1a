"""Lets a member that has the logical slots lead, instead of a replica that has not copied them yet.

A new, rebuilt or rewound replica streams before it has its copies. If it led, Patroni would create the slots again, and
their consumers would miss the unread changes. So it stays out of the race until the previous primary has returned,
another replica has won, or the user accepts the loss. If all members run and none takes over, none has the slots, and
the wait ends after ``LONGEST_WAIT``. If a volume was replaced, the operator's comparison ends it.

Invariant: the wait loses no commit. This member keeps its vote, so no member with less WAL is promoted in its place.
"""

from __future__ import annotations

import logging
import re
import time
from typing import Any

from patroni.dcs import slot_name_from_member_name
from patroni.exceptions import PostgresConnectionException
from patroni.postgresql.misc import PostgresqlState
from patroni.psycopg import Error as QueryError

from pgherd_instance.patroni.slots.client_slots import missing_copies
from pgherd_instance.patroni.slots.slot_switchover import seconds_until, withdraw
from pgherd_instance.system.patching import Original
from pgjobs.slots import LONGEST_WAIT, WAITS_FOR_SLOTS

logger = logging.getLogger(__name__)


class SlotRace:
    def __init__(self) -> None:
        self._missing: list[str] = []
        """The slots for which this member leaves the lock to others."""
        self._since: float | None = None
        """When the cluster lost its leader, or was last seen without one of its members."""

    def tags(self, _ha: Any) -> dict[str, list[str]]:
        return {WAITS_FOR_SLOTS: self._missing}

    def watch(self, ha: Any) -> None:
        """Runs after each cycle of Patroni. Each time without a leader has its own wait."""
        if ha.cluster and not ha.cluster.is_unlocked():
            self._missing, self._since = [], None

    def leave_to_others(self, is_healthiest: Original, ha: Any) -> bool:
        if self._since is None:
            self._since = time.monotonic()
        wins = bool(is_healthiest(ha))
        if not wins or _is_only_choice(ha):
            self._missing = []
            return wins
        try:
            self._missing = missing_copies(ha)
        except (OSError, QueryError, PostgresConnectionException) as error:
            logger.warning("cannot check the logical replication slots: %s", error)
            return False
        if self._missing and _lacks_a_member(ha):
            self._since = time.monotonic()
        elif time.monotonic() >= self._since + LONGEST_WAIT:
            self._missing = []
        if self._missing:
            logger.info("waiting for a member that has the logical replication slots %s", ", ".join(self._missing))
            if ha.cluster.failover:
                # Any failover ends a scheduled switchover. Until then, Patroni would keep the previous primary back.
                withdraw(ha, "the cluster has lost its primary")
        return not self._missing


RACE = SlotRace()


def _is_only_choice(ha: Any) -> bool:
    """True if the others leave the lock to this member: it still runs as the primary, or a requested change is due."""
    request = ha.cluster.failover
    return bool((request and seconds_until(request) <= 0) or ha.state_handler.is_primary())


def _lacks_a_member(ha: Any) -> bool:
    """True if a member that the last primary knew does not run. It has recorded them by their physical slots."""
    own = ha.state_handler.name
    statuses = ha.fetch_nodes_statuses([one for one in ha.cluster.members if one.name != own])
    running = [one.member.name for one in statuses if one.data.get("state") == PostgresqlState.RUNNING]
    # That record leaves out a member whose slot is declared.
    of_member = rf"{slot_name_from_member_name(ha.state_handler.scope)}_\d+"
    declared = (name for name in ha.cluster.permanent_physical_slots if re.fullmatch(of_member, name))
    return bool({*ha.cluster.status.retain_slots, *declared} - set(map(slot_name_from_member_name, (own, *running))))
