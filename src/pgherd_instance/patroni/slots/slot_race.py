"""Lets a member that has the logical slots lead, instead of a replica that has not copied them yet.

A new, rebuilt or rewound replica streams before it has its copies. If it led, Patroni would create the slots again, and
their consumers would miss the unread changes. So it stays out of the race for a while. Meanwhile, the previous primary
can return, or another replica wins.

No order of the steps avoids this gap. A copy before the data would make the primary keep all WAL while the data is
copied. Data that counted only with the slots would be thrown away when it is the last copy of the rows.

Invariant: the wait loses no commit. This member keeps its vote, so no member with less WAL is promoted in its place.
"""

from __future__ import annotations

import logging
import time
from typing import Any

from patroni.exceptions import PostgresConnectionException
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
        if not wins or _is_only_choice(ha) or time.monotonic() >= self._since + LONGEST_WAIT:
            self._missing = []
            return wins
        try:
            self._missing = missing_copies(ha)
        except (OSError, QueryError, PostgresConnectionException) as error:
            logger.warning("cannot check the logical replication slots: %s", error)
            return False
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
