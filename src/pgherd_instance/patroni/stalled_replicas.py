"""Finds the replicas that hold up commits because they confirm no WAL.

No setting does this. A short ``wal_sender_timeout`` would also disconnect logical consumers and base backups, and
physical replication ignores the settings of its role. ``maximum_lag_on_syncnode`` counts bytes, and waiting clients
write none.
"""

from __future__ import annotations

from collections.abc import Mapping


class Stalls:
    """Remembers since when each replica has been behind the primary without progress."""

    def __init__(self) -> None:
        self._since: dict[tuple[str, int], float] = {}

    def measure(self, flushed: Mapping[str, int], primary: int, now: float) -> dict[str, float]:
        """Return the seconds without progress of each replica that is behind. Positions are in bytes."""
        behind = [(name, position) for name, position in flushed.items() if position < primary]
        self._since = {stall: self._since.get(stall, now) for stall in behind}
        return {name: now - since for (name, _), since in self._since.items()}
