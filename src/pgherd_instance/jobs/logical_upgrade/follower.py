"""Keeps the other version close behind the primary, from the decision to switch until clients pause.

This only shortens the pause. :mod:`handover` ensures that no row is missing.
"""

from __future__ import annotations

import contextlib
import math
import time
from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

import psycopg

from pgarchive.stall import StallLimit
from pgherd_instance.jobs.logical_upgrade import publisher, subscriber
from pgherd_instance.jobs.logical_upgrade.preparation import Say, private_conninfo
from pgherd_instance.postgres import postmaster
from pgherd_instance.postgres.programs import InstanceLayout
from pgherd_instance.system import wal_volume
from pgherd_instance.system.errors import InstanceError

STALLED_AFTER = 300.0
"""Seconds in which the subscriber applies nothing, or does not gain on the clients."""
CLOSE = 2.0
"""Seconds by which a subscriber that has caught up may be behind."""
ATTEMPTS = 3
"""Connections whose work on the same transaction counts as progress. Before 15, a failing change is retried forever."""
PAUSE = 0.2


@dataclass(frozen=True)
class Subscriber:
    """The server on ``data``, which replicates from ``source``. ``check`` raises InstanceError if it no longer can."""

    layout: InstanceLayout
    source: str
    data: Path
    check: Callable[[], None]
    stop: Callable[[], None]

    def catch_up(self, say: Say) -> None:
        """Wait until little is left to apply, and to write at the shutdown. Raises InstanceError."""
        # The previous version may be starting.
        with contextlib.suppress(OSError, psycopg.OperationalError):
            subscriber.checkpoint(self._conninfo())
        shortest = math.inf
        limit = StallLimit(STALLED_AFTER, lambda: shortest)
        while (seconds := self._apply_backlog(say)) > CLOSE:
            shortest = min(shortest, seconds)
            if limit.is_reached():
                raise InstanceError("clients write faster than the other version applies. To fix: write less")
        # The handover checks this again, but by then the clients are disconnected.
        publisher.require_complete(self.source)

    def _apply_backlog(self, say: Say) -> float:
        """Wait for the changes from before this call, and return the seconds that this took."""
        began, end = time.monotonic(), publisher.position(self.source).lsn
        attempts: defaultdict[object, set[int]] = defaultdict(set)
        limit = StallLimit(STALLED_AFTER, lambda: self._progress(end, attempts))
        while True:
            self.check()
            behind, has_arrived = publisher.behind(self.source, end)
            if has_arrived:
                return time.monotonic() - began
            if full := wal_volume.nearly_full(self.layout.root):
                raise InstanceError(f"{full} is almost full, and the subscriber is {behind >> 20} MiB behind")
            if limit.is_reached():
                raise InstanceError(f"the other version has applied no change for {STALLED_AFTER:.0f} s")
            say(f"applying the last changes: {behind >> 20} MiB left")
            time.sleep(PAUSE)

    def _progress(self, end: int, attempts: defaultdict[object, set[int]]) -> object:
        """Describe the slots that are before ``end``. ``attempts`` collects the senders of each slot and position.

        A slot does not move within a transaction, so each message that its worker has read counts too. The
        subscriber's WAL would also grow with the changes of other databases.
        """
        try:
            messages = subscriber.last_messages(self._conninfo())
        except (OSError, psycopg.OperationalError):
            return None
        found = {}
        for slot in publisher.pending(self.source, end):
            senders = attempts[slot.name, slot.confirmed]
            if slot.sender:
                senders.add(slot.sender)
            found[slot.name] = slot.confirmed, messages.get(slot.name) if len(senders) <= ATTEMPTS else None
        return found

    def _conninfo(self) -> str:
        return private_conninfo(self.layout, postmaster.socket_directory(self.data))
