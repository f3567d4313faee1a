"""Keeps the other version close behind the primary, from the decision to switch until clients pause.

This only shortens the pause. :mod:`handover` ensures that no row is missing.
"""

from __future__ import annotations

import contextlib
import math
import threading
import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

import psycopg

from pgarchive.system.stall import StallLimit
from pgherd_instance.jobs.logical_upgrade import publisher, schemas, subscriber
from pgherd_instance.jobs.logical_upgrade.preparation import Say, private_conninfo
from pgherd_instance.postgres import postmaster
from pgherd_instance.postgres.programs import InstanceLayout
from pgherd_instance.system import threads, wal_volume
from pgherd_instance.system.errors import InstanceError
from pgherd_instance.system.volume import major_of

STALLED_AFTER = 300.0
"""Seconds in which the subscriber applies nothing, or does not gain on the clients."""
CLOSE = 2.0
"""Seconds by which a subscriber that has caught up may be behind."""
ATTEMPTS = 3
"""Connections whose work on the same transaction counts as progress. Before 15, a failing change is retried forever."""
REFRESHED_WITHIN = 3600.0
"""Seconds for the refreshes of one round. It is fixed, because a refresh reports no progress."""
PAUSE = 0.2


@contextlib.contextmanager
def _reporting(say: Say, first: str) -> Iterator[Say]:
    """Repeat a message each second, so that the operator keeps waiting. Yield a function that replaces it."""
    messages = [first]

    def report(ended: threading.Event) -> None:
        while not ended.wait(1.0):
            say(messages[-1])

    with threads.beside_block(report, "progress"):
        yield messages.append


@dataclass(frozen=True)
class Subscriber:
    """The server on ``data``, which replicates from ``source``. ``check`` raises InstanceError if it no longer can."""

    layout: InstanceLayout
    source: str
    data: Path
    check: Callable[[], None]
    stop: Callable[[], None]

    def catch_up(self, say: Say) -> None:
        """Wait until little is left to compare, apply, refresh and write in the pause. Raises InstanceError."""
        # The handover checks all this again, but by then the clients are disconnected.
        self.check()
        publisher.require_complete(self.source)
        switch = schemas.Switch(self.layout, major_of(self.layout.data), major_of(self.data))
        with _reporting(say, "comparing the schemas"):
            found = switch.compare(self.source, is_serving=True)
        if any(one.refreshed for one in found.values()):
            self._apply_backlog(say)
            with _reporting(say, "refreshing materialized views") as begins:
                switch.refresh_views(self._conninfo(), found, REFRESHED_WITHIN, lambda it: begins(f"refreshing {it}"))
        # The previous version may be starting.
        with contextlib.suppress(OSError, psycopg.OperationalError):
            subscriber.checkpoint(self._conninfo())
        shortest = math.inf
        limit = StallLimit(STALLED_AFTER, lambda: shortest)
        while (seconds := self._apply_backlog(say)) > CLOSE:
            shortest = min(shortest, seconds)
            if limit.is_reached():
                raise InstanceError("clients write faster than the other version applies. To fix: write less")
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
